/** The gateway as its process assembles it, over the real index owner. Calls and errors pass as on the wire. */
import { DeleteObjectsCommand, GetObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ArchipelagoError, FairTurns, silentLog } from '../../src/base/index.ts';
import { retrying } from '../../src/cluster/index-client.ts';
import type { ChargedCall } from '../../src/cluster/index-methods.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { TrafficMeter } from '../../src/gateway/object-http/traffic.ts';
import { PageCache } from '../../src/mapper/index.ts';
import { startGateway } from '../../src/node/objects/services.ts';
import { WINDOWS } from '../../src/objects/account-scheduler.ts';
import { ManifestMemory } from '../../src/objects/data/manifest-memory.ts';
import { Steps } from '../../src/objects/index/step.ts';
import { AccountScheduler, DamageRecord } from '../../src/objects/index.ts';
import { LATEST_LEVEL } from '../../src/registry/index.ts';
import { Users } from '../gateway/swift/users.ts';
import { CONTAINER, OwnerCluster } from '../objects/owner-cluster.ts';

const until = (condition: () => boolean) => vi.waitUntil(condition, { interval: 1, timeout: 60_000 });

/** The accounts `demo` and `other` are both active. Time stands still, except for the timers. */
async function start() {
  const cluster = new OwnerCluster();
  const world = { node: cluster.start('a'), nowMs: 0, before: (_call: ChargedCall): unknown => undefined };
  const clock = { ...systemClock, nowMs: () => world.nowMs };
  const calls: ChargedCall[] = [];
  const files = retrying(async (call) => {
    calls.push(call);
    try {
      await world.before(call);
      return await world.node.owner.handle(call.name, call.request as never);
    } catch (error) {
      throw ArchipelagoError.fromBody(ArchipelagoError.from(error, call.name).toResponse());
    }
  }, clock);
  const users = new Users(clock);
  const tokens = { demo: await users.add('demo:anna', 'owner'), other: await users.add('other:bob', 'owner'), '/': {} };
  const control = {
    userChanges: { revision: 0, accounts: null },
    hasUsers: true,
    tokenSecret: await users.tokenSecret(),
    level: LATEST_LEVEL,
    readiness: null,
  };
  const send = async (method: keyof typeof control | 'user', { account, name }: Record<'account' | 'name', string>) =>
    method === 'user' ? users.user(account, name) : control[method];
  const objects = {
    host: '127.0.0.1',
    port: 0,
    tls: null,
    domain: null,
    accessLog: null,
    accountRequestsPerSecond: null,
  };
  const damage = new DamageRecord(() => Promise.reject(new Error('no block is damaged')));
  const environment = { blockStore: cluster.store, files, send: send as never, damage, clock, log: silentLog };
  const { server, monitor } = await startGateway({ objects, clusterId: 'test' } as never, environment);
  onTestFinished(() => server.close());
  onTestFinished(() => void vi.restoreAllMocks());
  const endpoint = `http://127.0.0.1:${server.port}`;
  const request = async (sender: keyof typeof tokens, method: string, path: string, init: RequestInit = {}) => {
    const headers = { ...tokens[sender], ...init.headers, connection: 'close' } as Record<string, string>;
    const response = await fetch(`${endpoint}/v1/AUTH_${path}`, { ...init, method, headers });
    return { status: response.status, body: await response.text() };
  };
  for (const path of ['demo/box', 'demo/box/a', 'demo/box/b'])
    await request('demo', 'PUT', path, path === 'demo/box' ? {} : { body: path });
  await request('other', 'PUT', 'other/own');
  await until(() => server.countConnections() === 0);
  calls.length = 0;
  const inFlight = () => monitor.statistics().reduce((sum, each) => sum + each.inFlight, 0);
  return { cluster, world, calls, users, server, monitor, endpoint, request, inFlight };
}

const CHANGES: [method: string, path: string, init: RequestInit][] = [
  ['PUT', 'demo/box/a', { body: 'late' }],
  ['DELETE', 'demo/box/a', {}],
  ['COPY', 'demo/box/b', { headers: { destination: 'box/a' } }],
];

test.each(CHANGES)('a queued %s has no effect after its client has disconnected', async (method, path, init) => {
  const { world, calls, server, request, inFlight } = await start();
  const gate = Promise.withResolvers<void>();
  world.before = ({ name }) => name === 'once' && gate.promise;
  const earlier = Array.from({ length: WINDOWS.change.contended }, (_, at) => request('demo', 'PUT', `demo/box${at}`));
  await until(() => calls.filter(({ name }) => name === 'once').length === earlier.length);
  const queued = vi.spyOn(AccountScheduler.prototype as unknown as { call(ask: never, name: string): void }, 'call');
  const client = new AbortController();
  const late = request('demo', method, path, { ...init, signal: client.signal });
  await until(() => queued.mock.calls.some(([, name]) => ['commit', 'remove', 'copy'].includes(name)));
  client.abort();
  await expect(late).rejects.toThrow();
  await until(() => server.countConnections() === earlier.length);
  gate.resolve();
  for (const { status } of await Promise.all(earlier)) expect(status).toBe(201);
  await until(() => inFlight() === 0);
  expect((await request('demo', 'GET', 'demo/box/a')).body).toBe('demo/box/a');
});

test.each(CHANGES)('a %s is not retried after its client has disconnected', async (method, path, init) => {
  const { world, server, monitor, request, inFlight } = await start();
  const [attempt, client] = [Promise.withResolvers<void>(), new AbortController()];
  world.before = async ({ name }) => {
    if (name !== 'once' || client.signal.aborted) return;
    client.abort();
    await attempt.promise;
  };
  await expect(request('demo', method, path, { ...init, signal: client.signal })).rejects.toThrow();
  await until(() => server.countConnections() === 0);
  await request('demo', 'PUT', 'demo/box/a', { body: 'new' });
  attempt.reject(new ArchipelagoError('unavailable', 'no owner'));
  await until(() => inFlight() === 0);
  expect([(await request('demo', 'GET', 'demo/box/a')).body, monitor.ended.failures]).toEqual(['new', 0]);
});

test.each(['other', '/'] as const)('refused requests of %s use no window of the named account', async (sender) => {
  const { world, calls, request, inFlight } = await start();
  const gate = Promise.withResolvers<void>();
  world.before = ({ payer }) => payer === sender && gate.promise;
  const turns = vi.spyOn(FairTurns.prototype, 'next');
  const refused = Array.from({ length: 40 }, () => request(sender, 'GET', 'demo/box/a'));
  await until(() => inFlight() === refused.length);
  expect((await request('demo', 'GET', 'demo/box/a')).status).toBe(200);
  expect(calls.filter(({ payer }) => payer === sender)).toHaveLength(WINDOWS.lookup.contended);
  // The server's own queue sees only the busy account, and must still use short turns.
  expect([...new Set(turns.mock.contexts)]).toMatchObject([{ isContended: true }, { isContended: true }]);
  gate.resolve();
  for (const { status } of await Promise.all(refused)) expect(status).toBe(sender === '/' ? 401 : 403);
});

test.each([
  ['v1/AUTH_demo/box/a', 'v1/AUTH_other/own/a'],
  ['box/a', 'own/a'],
])('anonymous requests for %s do not all precede one for %s', async (busy, quiet) => {
  const { world, calls, endpoint } = await start();
  const gate = Promise.withResolvers<void>();
  world.before = () => gate.promise;
  const queued = vi.spyOn(AccountScheduler.prototype, 'runLong');
  const reads = Array.from({ length: 30 }, () => fetch(`${endpoint}/${busy}`));
  await until(() => queued.mock.calls.length === reads.length);
  reads.push(fetch(`${endpoint}/${quiet}`));
  await until(() => queued.mock.calls.length === reads.length);
  gate.resolve();
  await Promise.all(reads);
  expect(calls.findIndex(({ request }) => JSON.stringify(request).includes('"own"'))).toBe(WINDOWS.lookup.contended);
});

test('a user pays for S3 requests, copy sources and CORS rules, and an account for public listings', async () => {
  const { world, calls, users, endpoint, request } = await start();
  await world.node.owner.handle('changeContainer', { ...CONTAINER, headers: {}, mayCreate: true, isBucket: true });
  const payers = () => [...new Set(calls.splice(0).map(({ payer }) => payer))];
  const credentials = users.s3Keys('other:bob');
  const s3 = new S3Client({ endpoint, region: 'us-east-1', defaultsMode: 'standard', credentials });
  await expect(s3.send(new GetObjectCommand({ Bucket: 'box', Key: 'a' }))).rejects.toThrow(/denied/i);
  await request('other', 'GET', 'demo/box/a', { headers: { origin: 'http://site.test' } });
  const headers = { 'x-copy-from': 'box/a', 'x-copy-from-account': 'AUTH_demo' };
  expect((await request('other', 'PUT', 'other/own/a', { headers })).status).toBe(403);
  expect(payers()).toEqual(['other']);
  await request('demo', 'POST', 'demo/box', { headers: { 'x-container-read': '.r:*,.rlistings' } });
  calls.length = 0;
  await request('/', 'GET', 'demo/box');
  expect(payers()).toEqual(['/', 'demo']);
});

test("a reader from another account uses none of the owner's hashmap computations", async () => {
  const { world, calls, request } = await start();
  await request('demo', 'POST', 'demo/box', { headers: { 'x-container-read': '.r:*' } });
  const body = '[{"path":"/box/a","range":"1-"}]';
  for (let at = 0; at <= 32; at++) await request('demo', 'PUT', `demo/box/${at}?multipart-manifest=put`, { body });
  const gate = Promise.withResolvers<void>();
  const isHeld = ({ name, request }: ChargedCall) =>
    name === 'storeHashmapPage' && !JSON.stringify(request).includes('"name":"32"');
  world.before = (call) => isHeld(call) && gate.promise;
  const reads = Array.from({ length: 32 }, (_, at) => request('other', 'GET', `demo/box/${at}?hashmap`));
  await until(() => calls.filter(({ name }) => name === 'hashmapPage').length === reads.length);
  const own = await request('demo', 'GET', 'demo/box/32?hashmap');
  gate.resolve();
  for (const { status } of [...(await Promise.all(reads)), own]) expect(status).toBe(200);
});

test('the manifest of a download uses the document memory of its reader', async () => {
  const { request } = await start();
  await request('demo', 'POST', 'demo/box', { headers: { 'x-container-read': '.r:*' } });
  await request('demo', 'PUT', 'demo/box/large?multipart-manifest=put', { body: '[{"path":"/box/a"}]' });
  const reserve = vi.spyOn(ManifestMemory.prototype, 'reserve');
  for (const sender of ['other', '/'] as const) await request(sender, 'GET', 'demo/box/large');
  expect(reserve.mock.calls.map(([account]) => account)).toEqual(['other', 'demo']);
});

test('a refused bulk delete is no traffic of the account that it names', async () => {
  const { world, users, endpoint, inFlight } = await start();
  await world.node.owner.handle('changeContainer', { ...CONTAINER, headers: {}, mayCreate: true, isBucket: true });
  const count = vi.spyOn(TrafficMeter.prototype, 'count');
  const body = '<Delete><Object><Key>a</Key></Object></Delete>';
  const { status } = await fetch(`${endpoint}/box?delete`, { method: 'POST', body });
  await until(() => inFlight() === 0);
  expect([status, count.mock.lastCall![0]]).toMatchObject([403, { account: null, resource: null }]);
  const credentials = users.s3Keys('demo:anna');
  const s3 = new S3Client({ endpoint, region: 'us-east-1', defaultsMode: 'standard', credentials });
  await s3.send(new DeleteObjectsCommand({ Bucket: 'box', Delete: { Objects: [{ Key: 'a' }] } }));
  await until(() => inFlight() === 0);
  expect(count.mock.lastCall![0]).toMatchObject({ account: 'demo', resource: { container: 'box' } });
});

test('a gateway is ready although the first page of the index is lost, but not without an owner', async () => {
  const { cluster, world, endpoint, request } = await start();
  for (const name of 'cde') await world.node.put(name, { contentType: 'x'.repeat(40_000) });
  const { table } = world.node.owner['present']!;
  await table.checkpoint();
  const { generation, sequence } = (await table.tree.page(table.tree.root!)).child(0);
  await world.node.owner.release();
  await cluster.store.remove('page', [{ generation, index: sequence }]);
  world.node = cluster.start('b', Infinity, { pageCache: new PageCache() });
  const check = async () => (await fetch(`${endpoint}/healthcheck?ready`)).status;
  expect((await request('demo', 'HEAD', 'demo')).status).toBe(500);
  expect(await check()).toBe(200);
  world.before = () => Promise.reject(new ArchipelagoError('corrupt', 'the index cannot be opened'));
  await expect.poll(check, { timeout: 60_000 }).toBe(503);
});

test('contention in the index is no failure of the gateway, unlike an outage', async () => {
  const { world, monitor, request, inFlight } = await start();
  const receipts = { change: async (_attempt: null, _keys: unknown, decide: (found: []) => unknown) => decide([]) };
  const steps = new Steps(receipts as never, { isOpen: () => true, epoch: 1 });
  let runs = 0;
  const contend = () => steps.run(null, [], (step) => step.get(Uint8Array.of(runs++)));
  const outage = () => Promise.reject(new ArchipelagoError('unavailable', 'no owner'));
  for (const [failures, fail] of [contend, outage].entries()) {
    world.before = () => {
      world.nowMs += 30_000;
      return fail();
    };
    expect((await request('demo', 'GET', 'demo/box/a')).status).toBe(503);
    await until(() => inFlight() === 0);
    expect(monitor.ended.failures).toBe(failures);
  }
});
