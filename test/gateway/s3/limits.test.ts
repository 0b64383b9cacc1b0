/** The limits on what a tenant creates, and on what a gateway reads. */

import { describe, expect, it, vi } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { ROUTES } from '../../../src/gateway/s3/routes.ts';
import { S3 } from '../../../src/gateway/s3/s3.ts';
import { bareEntry } from '../../../src/objects/codec.ts';
import { snapshotKey } from '../../../src/objects/core/keys.ts';
import { DEFAULT_ACCOUNT_LIMITS } from '../../../src/objects/core/limits.ts';
import { addToCount } from '../../../src/objects/index/account-counts.ts';
import { countUploads, uploadKeys } from '../../../src/objects/index/multipart/upload-steps.ts';
import { type AccountLimits, quotaStatus } from '../../../src/objects/index.ts';
import { uploadEntry, uploadKey } from '../../../src/objects/multipart/records.ts';
import { SnapshotsInMemory } from '../../objects/kept-snapshots.ts';
import { settle, TestClock } from '../../objects/support.ts';
import { openEncryptedMemoryStore } from '../../support/encrypted-store.ts';
import { allow, raw, setPolicy, statusOf, USERS } from './access.ts';
import { type S3World, s3World } from './world.ts';

const DAY_MS = 24 * 3_600_000;
const DELETE = '<Delete><Object><Key>in/a</Key></Object></Delete>';

async function prepare(limits: Partial<AccountLimits> = {}) {
  const [clock, snapshots] = [new TestClock(), new SnapshotsInMemory()];
  // Requests are signed with the real time.
  clock.advance(Date.now() - clock.wallMs());
  const parts = { limits: { ...DEFAULT_ACCOUNT_LIMITS, ...limits }, snapshots: snapshots.of(1) };
  const world = await s3World(clock, parts);
  const record = async () => (await world.objects.look({ account: 'demo', container: null, name: null })).account;
  return {
    ...world,
    snapshots,
    record,
    used: async () => quotaStatus(await record()).usedBytes,
    /** Returns the URL of a new multipart upload, or the error code. */
    async start(path: string, headers = {}) {
      const { text } = await raw(world, 'anna', `POST ${path}?uploads`, { headers });
      return /<Code>(\w+)/.exec(text)?.[1] ?? `${path}?uploadId=${/<UploadId>(\w+)/.exec(text)![1]}`;
    },
    async maintain(ms: number) {
      clock.advance(ms);
      while (await world.objects.sweep(100, clock.nowMs()));
    },
  };
}

describe('open multipart uploads', () => {
  it('count towards the quota with their metadata and their empty parts', async () => {
    const world = await prepare();
    await world.objects.changeAccount({ account: 'demo', headers: {}, quota: { bytes: 3000 } });
    const headers = { 'x-amz-meta-note': 'n'.repeat(2000) };
    const upload = await world.start('/bucket/a', headers);
    expect(await world.start('/bucket/b', headers)).toBe('QuotaExceeded');
    const putPart = (number: number, body = '') =>
      statusOf(world, 'anna', `PUT ${upload}&partNumber=${number}`, { body });
    const statuses = await Promise.all(Array.from({ length: 10 }, (_, at) => putPart(at + 1)));
    expect(new Set(statuses)).toEqual(new Set([200, 403]));
    expect([await statusOf(world, 'anna', `DELETE ${upload}`), await world.used()]).toEqual([204, 0]);
  });

  it('can still fill the quota exactly', async () => {
    const world = await prepare();
    await world.objects.changeAccount({ account: 'demo', headers: {}, quota: { bytes: 3000 } });
    const request = `PUT ${await world.start('/bucket/a')}&partNumber=1`;
    expect([await statusOf(world, 'anna', request, { body: 'a'.repeat(3000) }), await world.used()]).toEqual([
      200, 3000,
    ]);
  });

  it('have a limit, whose count ignores the end of an old, uncounted upload', async () => {
    const world = await prepare({ openUploads: 1 });
    await raw(world, 'anna', 'PUT /second');
    vi.spyOn(world.objects, 'createUpload').mockImplementationOnce(({ settings, ...key }) =>
      world.objects.steps.run(null, uploadKeys(key), (step) => {
        const { clock } = world.objects;
        const record = { settings, createdAtMs: clock.wallMs(), touchedAtMs: clock.wallMs(), bytes: 0, revision: 0 };
        step.put(uploadEntry(uploadKey(key), record));
        countUploads(step, clock, key, null, record);
        return null;
      }),
    );
    const old = await world.start('/bucket/old');
    expect([await world.start('/bucket/b'), await world.used()]).toEqual(['QuotaExceeded', 0]);
    const upload = await world.start('/second/a');
    const used = await world.used();
    await raw(world, 'anna', `DELETE ${old}`);
    expect([await world.start('/bucket/b'), await world.used()]).toEqual(['QuotaExceeded', used]);
    await raw(world, 'anna', `DELETE ${upload}`);
    expect(await world.start('/bucket/b')).toContain('uploadId');
  });

  it('stay idle for as long as the setting or a lifecycle rule allows', async () => {
    const world = await prepare({ idleUploadDays: 10 });
    const action =
      '<AbortIncompleteMultipartUpload><DaysAfterInitiation>30</DaysAfterInitiation></AbortIncompleteMultipartUpload>';
    const rule = (prefix: string, status: string) =>
      `<Rule><Prefix>${prefix}</Prefix><Status>${status}</Status>${action}</Rule>`;
    const body = `<LifecycleConfiguration>${rule('a', 'Enabled')}${rule('b', 'Disabled')}</LifecycleConfiguration>`;
    expect(await statusOf(world, 'anna', 'PUT /bucket?lifecycle', { body })).toBe(200);
    for (const name of 'abc') await world.start(`/bucket/${name}`);
    await world.maintain(9 * DAY_MS);
    expect(await world.record()).toMatchObject({ openUploads: 3 });
    await world.maintain(DAY_MS);
    expect(await world.record()).toMatchObject({ openUploads: 1 });
  });
});

it('limits the containers of an account in both protocols', async () => {
  const world = await prepare({ containers: 1 });
  expect((await raw(world, 'anna', 'PUT /second')).text).toMatch(/TooManyBuckets.*objects.accountContainers/);
  expect((await world.viaSwift({ method: 'PUT', path: 'demo/second' })).status).toBe(403);
  expect((await world.viaSwift({ method: 'PUT', path: 'demo/bucket' })).status).toBe(202);
  expect(await statusOf(world, 'bob', 'PUT /second')).toBe(200);
  await raw(world, 'anna', 'DELETE /bucket');
  expect(await statusOf(world, 'anna', 'PUT /third')).toBe(200);
});

it('limits the hidden snapshots, including those of overwritten copies', async () => {
  const { objects, snapshots, maintain, record } = await prepare({ hiddenSnapshots: 2 });
  const target = { account: 'demo', container: 'bucket', name: 'a', generation: 1 as Generation };
  const fields = { conditions: {}, headers: {}, deleteAt: null, contentType: 'a/b', snapshotId: snapshots.add(1) };
  const copy = (upload: string) => objects.copySnapshot({ ...target, ...fields, upload });
  await copy('old');
  // An old reference names no account, and is not counted.
  await objects.steps.run(null, [], (step) => {
    step.put(bareEntry(snapshotKey([...snapshots.present.keys()].at(-1)!)));
    addToCount(step, 'demo', 'hiddenSnapshots', -1);
  });
  for (const upload of 'ab') expect(await copy(upload)).toHaveProperty('etag');
  expect([await copy('c'), snapshots.present.size]).toEqual([{ refused: 'snapshot-limit' }, 4]);
  await maintain(DAY_MS);
  expect(await record()).toMatchObject({ hiddenSnapshots: 1 });
  expect(await copy('d')).toHaveProperty('etag');
});

describe('the body of a request', () => {
  async function unsigned(world: S3World, method: string, url: string, content: string, arrival?: Promise<void>) {
    let wasBodyRead = false;
    async function* body() {
      wasBodyRead = true;
      await arrival;
      yield Buffer.from(content);
    }
    const request = { method, url, origin: world.endpoint, headers: { 'content-length': String(content.length) } };
    const { status } = await new S3(world.core, { domain: null }).handle({ ...request, body: body() });
    return { status, wasBodyRead };
  }

  it('is not read for a client without rights, in any protocol', async () => {
    const world = await s3World(systemClock, { blockStore: openEncryptedMemoryStore() });
    await raw(world, 'anna', 'PUT /bucket');
    const refused = { status: 403, wasBodyRead: false };
    for (const { method, level, subresource = '', action, operation } of ROUTES) {
      // The start of an upload has no body, and a form has its credentials there.
      if (!['PUT', 'POST'].includes(method) || action === null || subresource === 'uploads') continue;
      const url = `${level === 'object' ? '/bucket/a' : '/bucket'}?${subresource}`;
      expect(await unsigned(world, method, url, DELETE), operation).toEqual(refused);
    }
    const headers = { 'content-type': 'application/octet-stream' };
    for (const line of [
      'POST ?bulk-delete',
      'POST /bucket?update',
      'PUT /bucket/a?hashmap',
      'PUT /bucket/a?multipart-manifest=put',
    ]) {
      const [method = '', path] = line.split(' ');
      expect(await world.viaSwift({ method, path: `demo${path}`, headers, body: '[]' }, 'carl'), line).toMatchObject(
        refused,
      );
    }
  });

  it('to DeleteObjects is parsed only if a grant could apply', async () => {
    const world = await s3World();
    const attempt = () => statusOf(world, 'bob', 'POST /bucket?delete', { body: DELETE });
    for (const [statement, status] of [
      [allow(USERS.bob, 'DeleteObject', 'bucket/in/*'), 200],
      [allow(USERS.bob, 'DeleteObjectVersion', 'bucket/in/*'), 200],
      [allow('*', 'DeleteObject', 'bucket/*', { IpAddress: { 'aws:SourceIp': '10.0.0.0/8' } }), 403],
      [allow(USERS.carl, 'DeleteObject'), 403],
      [allow('*', ['GetObject', 'PutObject']), 403],
    ] as const) {
      await setPolicy(world, statement);
      expect(await attempt(), JSON.stringify(statement)).toBe(status);
    }
    await world.viaSwift({
      method: 'PUT',
      path: 'demo/bucket/in/a',
      headers: { 'x-object-sharing': 'write=other' },
      body: '',
    });
    expect(await attempt()).toBe(200);
  });

  it("is refused while the client's share of the memory is in use", async () => {
    const world = await s3World();
    await setPolicy(world, allow('*', 'DeleteObject'));
    world.core.data.manifests.limitBytes = 200_000;
    const body = DELETE.padEnd(40_000);
    const { promise, resolve } = Promise.withResolvers<void>();
    const send = () => unsigned(world, 'POST', '/bucket?delete', body, promise);
    const admitted = [send(), send()];
    await settle();
    expect(await send()).toEqual({ status: 503, wasBodyRead: false });
    expect(await statusOf(world, 'anna', 'POST /bucket?delete', { body })).toBe(200);
    resolve();
    expect([...(await Promise.all(admitted)), await send()].map(({ status }) => status)).toEqual([200, 200, 200]);
  });
});
