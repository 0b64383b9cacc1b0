/** The object traffic of real requests, as the admin API reports it. */
import * as sdk from '@aws-sdk/client-s3';
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { Role } from '../../../src/api/roles.ts';
import { ArchipelagoError, nextTurn } from '../../../src/base/index.ts';
import { RequestMonitor, RequestRecord } from '../../../src/gateway/object-http/monitor.ts';
import type { TrafficOrder } from '../../../src/gateway/object-http/traffic.ts';
import { objectLoadHandlers } from '../../../src/services/object-gateway/load.ts';
import { failure, s3World } from '../../gateway/s3/world.ts';

const Bucket = 'bucket';

/** n1 and n2 report the same gateway, so each figure is doubled. n3 has no gateway, and n4 is down. */
async function setUp() {
  const clock = new ManualClock();
  const monitor = new RequestMonitor(clock);
  const world = await s3World(undefined, {}, monitor);
  const files = vi.fn((name: 'look', request: never) => world.core.index[name](request));
  const cluster = {
    clock,
    log: { warn: vi.fn() },
    registry: { tokenSecret: 'secret' },
    now: () => '',
    members: () => ['n1', 'n2', 'n3', 'n4'],
    async atNodes(_nodes: unknown, _method: string, parameters: () => { order: TrafficOrder }) {
      const value = monitor.traffic.report(parameters().order);
      return [{ value }, { value }, { value: null }, { error: {} }];
    },
  };
  const { objectLoad } = objectLoadHandlers(cluster as never, files as never);
  const load = (role: Role = 'admin', sort: TrafficOrder = 'iops') =>
    objectLoad({ query: { limit: 50, sort } }, { principal: { role } } as never);
  const ended = (count: number) =>
    vi.waitUntil(() => monitor.ended.requests === count, { interval: 1, timeout: 10_000 });
  const get = async (path: string) => (await fetch(world.endpoint + path)).text();
  return { ...world, log: cluster.log, clock, monitor, files, load, ended, get };
}

it('counts a request for its user or for the account that admits it, and shows buckets only to admins', async () => {
  const { anna, bob, viaSwift, get, ended, load } = await setUp();
  await viaSwift({ method: 'PUT', path: 'other/site', headers: { 'x-container-read': '.r:*' } }, 'bob');
  await viaSwift({ method: 'PUT', path: 'other/site/page', body: 'hello' }, 'bob');
  await anna.send(new sdk.PutObjectCommand({ Bucket, Key: 'key', Body: 'x'.repeat(5000) }));
  await failure(bob.send(new sdk.HeadObjectCommand({ Bucket, Key: 'key' })));
  for (const path of ['other/site/page', 'other/site/page', 'demo/bucket/key', 'invented/a/b'])
    await get(`/v1/AUTH_${path}`);
  await get('/healthcheck');
  await ended(6);
  expect(await load()).toMatchObject({
    total: { requestsPerSecond: 12, errorsPerSecond: 0 },
    nodes: [{ name: 'n1', requestsPerSecond: 6 }, { name: 'n2' }],
    accounts: [
      { name: 'other', requestsPerSecond: 6, readBytesPerSecond: 20 },
      { name: 'demo', requestsPerSecond: 2, writeBytesPerSecond: 10_000 },
    ],
    buckets: [
      { account: 'other', name: 'site', requestsPerSecond: 4, public: true },
      { account: 'demo', name: 'bucket', requestsPerSecond: 2, public: false },
    ],
    missing: ['n4'],
  });
  const forOperator = await load('operator', 'throughput');
  expect(forOperator.accounts.map(({ name }) => name)).toEqual(['demo', 'other']);
  expect(forOperator).not.toHaveProperty('buckets');
});

it('marks a bucket with a public policy, and does not wait for a stalled index', async () => {
  const { anna, clock, files, ended, load } = await setUp();
  const Statement = [{ Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::bucket/*' }];
  await anna.send(
    new sdk.PutBucketPolicyCommand({ Bucket, Policy: JSON.stringify({ Version: '2012-10-17', Statement }) }),
  );
  await ended(1);
  expect((await load()).buckets).toMatchObject([{ public: true }]);
  files.mockReturnValue(new Promise(() => undefined));
  clock.advance(250);
  const stalled = load();
  await nextTurn();
  clock.advance(500);
  expect((await stalled).buckets).toMatchObject([{ public: null }]);
});

it('logs the cause of a failed lookup, but not at each refresh', async () => {
  const { anna, clock, files, log, ended, load } = await setUp();
  await anna.send(new sdk.HeadBucketCommand({ Bucket }));
  await ended(1);
  files.mockRejectedValue(new ArchipelagoError('corrupt', 'a damaged page'));
  for (let count = 0; count < 2; count++, clock.advance(1000)) await load();
  expect(files).toHaveBeenCalledTimes(2);
  expect(log.warn.mock.calls).toMatchObject([[{ bucket: 'demo/bucket', error: 'a damaged page' }, expect.any(String)]]);
});

it('counts no failure that a tenant can provoke', async () => {
  const { anna, monitor, table, ended, load } = await setUp();
  const put = new sdk.PutObjectCommand({ Bucket, Key: 'key', Body: 'x', ServerSideEncryption: 'aws:kms' });
  expect(await failure(anna.send(put))).toMatch(/^501/);
  vi.spyOn(table, 'get').mockRejectedValue(new ArchipelagoError('io-error', 'the disk has failed'));
  expect(await failure(anna.send(new sdk.GetObjectCommand({ Bucket, Key: 'key' })))).toMatch(/^500/);
  await ended(2);
  expect(monitor.ended).toEqual({ requests: 2, errors: 2, failures: 1 });
  expect((await load()).accounts).toMatchObject([{ name: 'demo', errorsPerSecond: 2 }]);
});

it('shows a long transfer as a steady rate, and forgets it', () => {
  const clock = new ManualClock();
  const monitor = new RequestMonitor(clock);
  const record = Object.assign(new RequestRecord('get_object', 'GET', '/', ''), { account: 'demo' });
  const after = (samples: number, bytes: number) => {
    for (let count = 0; count < samples; count++) {
      clock.advance(2000);
      record.sentBytes += bytes;
      monitor.traffic.sample();
    }
    return monitor.traffic.report('iops').accounts;
  };
  monitor.start(record);
  expect(after(20, 2000)).toMatchObject([['demo', { sentBytes: 1000, requests: 0 }]]);
  monitor.finish(record);
  expect(after(0, 0)).toMatchObject([['demo', { sentBytes: 1000 }]]);
  expect(after(5, 0)).toEqual([]);
});
