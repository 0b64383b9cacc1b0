/** Objects and snapshots of version 0.3.0 in a mixed cluster, and with the features of level 4 after the upgrade. */
import { createHash, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import { type FileService, indexOwner, requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { earlierVersion } from '../../../chaos/process/released.ts';
import { md5 } from '../../../chaos/process/s3-requests.ts';
import { failure } from '../../gateway/s3/world.ts';
import { hashmapOf } from '../../gateway/swift/pithos.ts';
import { requireTools } from '../../support/tools.ts';
import { checksum, qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { type CreatedUser, s3Clients } from '../support/s3.ts';
import { damageFiles, flipBit, scrub } from '../support/scrub.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;
const DISK = Buffer.concat([Buffer.alloc(MIB, 0x11), Buffer.alloc(7 * MIB)]);
/** It has more blocks than a record, and one block of zeros. */
const IMAGE = Buffer.concat([randomBytes(4 * MIB), Buffer.alloc(4 * MIB), randomBytes(29 * MIB)]);
const SMALL = randomBytes(100_000);

/** Repeats a request while the object gateway or the owner of the index restarts. */
function requester(service: FileService, node: number) {
  return (method: string, path: string, body?: Buffer, headers: Record<string, string> = {}) =>
    eventually(`node ${node + 1} responds to ${method} ${path}`, async () => {
      const request = { method, headers, ...(body && { body }), timeoutMs: 60_000 };
      const response = await requestObject(service, node, path, request);
      return typeof response !== 'string' && response.status !== 503 && response;
    });
}

/** A new owner of the index refuses this for a minute. */
const collectGarbage = (cluster: Cluster) =>
  eventually('garbage collection succeeds', async () => (await cluster.cli(['gc', 'run', '--now'])).status === 0);

async function startPrevious(nodes: number) {
  const previous = join(await earlierVersion(3), 'bin/archipelago.js');
  const cluster = await startCluster({ nodes, launcher: previous, store: 'file' });
  const service = await serveObjects(cluster, 'box');
  await cluster.createVolume('disk', '8M');
  await qemuIo(cluster.uri('disk', 'n1'), 'write -P 0x11 0 1M');
  await cluster.json('volume', 'snapshot', 'disk', 'monday');
  return { cluster, service, previous };
}

async function useAfterUpgrade(stop: (cluster: Cluster) => Promise<void>): Promise<void> {
  const { cluster, service } = await startPrevious(1);
  const request = requester(service, 0);
  const contents = { image: IMAGE, small: SMALL, empty: Buffer.alloc(0), versioned: randomBytes(MIB) };
  for (const [name, content] of Object.entries(contents)) await request('PUT', `box/${name}`, content);
  await cluster.json('volume', 'clone', 'object:/demo/box/image', 'before');
  await stop(cluster);
  cluster.launcher = LAUNCHER;
  await cluster.up();
  await cluster.json('cluster', 'upgrade', '--finish');
  expect(await scrub(cluster)).toMatchObject({ ok: true, objects: 4, unhashedSnapshots: 1 });

  expect((await request('POST', 'box', undefined, { 'x-versions-enabled': 'true' })).status).toBe(204);
  await request('PUT', 'box/versioned', Buffer.from('newer'));
  const paths = { ...contents, 'versioned?version-id=null': contents.versioned, versioned: Buffer.from('newer') };
  for (const [path, content] of Object.entries(paths)) {
    const before = await request('GET', `box/${path}`);
    const hashmap = await request('GET', `box/${path}${path.includes('?') ? '&' : '?'}hashmap&format=json`);
    expect(JSON.parse(hashmap.body.toString()), path).toMatchObject(hashmapOf(content));
    const after = await request('GET', `box/${path}`);
    expect([before.body.equals(content), after.body.equals(content)], path).toEqual([true, true]);
    for (const name of ['etag', 'x-timestamp']) expect(after.headers.get(name)).toBe(before.headers.get(name));
  }
  await cluster.json('volume', 'hash', 'monday');
  await cluster.json('volume', 'clone', 'object:/demo/box/image', 'after');
  await collectGarbage(cluster);
  expect(await cluster.json('account', 'ls')).toMatchObject([{ unpackedBytes: 0 }]);
  expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
  expect(await scrub(cluster)).toMatchObject({ ok: true, objects: 5, snapshots: 1, unhashedSnapshots: 0 });
  const expected = createHash('sha256').update(IMAGE).digest('hex');
  for (const clone of ['before', 'after']) expect(await checksum(cluster.uri(clone, 'n1')), clone).toBe(expected);

  for (const content of [SMALL, contents.versioned]) await damageFiles(cluster)(content, flipBit);
  expect((await scrub(cluster)).damaged).toMatchObject([
    { kind: 'object', name: '/demo/box/small' },
    { kind: 'version', name: '/demo/box/versioned', version: 'null' },
  ]);
}

async function useOverS3(): Promise<void> {
  const { cluster, service } = await startPrevious(1);
  const request = requester(service, 0);
  const contents = { empty: Buffer.alloc(0), image: IMAGE, small: SMALL };
  const metadata = { 'x-object-meta-colour': 'blue' };
  for (const [name, content] of Object.entries(contents)) await request('PUT', `box/${name}`, content, metadata);
  await cluster.killAll();
  cluster.launcher = LAUNCHER;
  // `up` would finish the upgrade.
  await cluster.start('n1');
  await cluster.ready('n1');
  const Bucket = 'box';
  const oldUser = { account: 'demo', user: 'admin', key: service.key, authUrl: service.authUrls[0]! };
  const early = await s3Clients(cluster, { ...oldUser, s3: { accessKey: 'demo~admin', secretKey: 'none yet' } });
  await request('HEAD', 'box');
  expect(await failure(early.sdk.listObjectsV2({ Bucket }))).toBe('501 NotImplemented');
  expect((await cluster.cli(['account', 's3', 'demo'])).error?.hint).toContain('cluster upgrade --finish');
  expect(await cluster.json('account', 'create', 'early')).not.toHaveProperty('s3.secretKey');

  await cluster.json('cluster', 'upgrade', '--finish');
  const { s3 } = await cluster.json<CreatedUser>('account', 's3', 'demo');
  const { sdk } = await s3Clients(cluster, { ...oldUser, s3 });
  const read = async (object: { Bucket: string; Key: string }) =>
    Buffer.from(await (await sdk.getObject(object)).Body!.transformToByteArray());
  expect((await sdk.listBuckets()).Buckets).toContainEqual(expect.objectContaining({ Name: Bucket }));
  expect((await sdk.listObjectsV2({ Bucket })).Contents).toMatchObject(
    Object.entries(contents).map(([Key, content]) => ({ Key, Size: content.length, ETag: `"${md5(content)}"` })),
  );
  await sdk.createBucket({ Bucket: 'copies' });
  for (const [Key, content] of Object.entries(contents)) {
    const TagSet = [{ Key: 'name', Value: Key }];
    await sdk.putObjectTagging({ Bucket, Key, Tagging: { TagSet } });
    expect((await read({ Bucket, Key })).equals(content), Key).toBe(true);
    const copy = { Bucket: 'copies', Key };
    await sdk.copyObject({ ...copy, CopySource: `${Bucket}/${Key}` });
    expect((await read(copy)).equals(content), Key).toBe(true);
    expect((await sdk.getObjectTagging(copy)).TagSet).toEqual(TagSet);
    expect((await sdk.headObject(copy)).Metadata).toEqual({ colour: 'blue' });
  }
  expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
}

requireTools(['qemu-io', 'nbdcopy'])('data of version 0.3.0', () => {
  // Both clusters wait a minute for their garbage collection.
  daemonTest('is read, hashed, scrubbed, versioned and cloned after a clean stop, and after a kill', async () => {
    await Promise.all([useAfterUpgrade((cluster) => cluster.down()), useAfterUpgrade((cluster) => cluster.killAll())]);
  });

  daemonTest('is listed, read, tagged and copied over S3, which gets 501 before the upgrade is finished', useOverS3);

  daemonTest('stays readable for it while the index moves between the versions', async () => {
    const { cluster, service, previous } = await startPrevious(3);
    const start = async (node: string) => {
      cluster.launcher = node === 'n1' ? LAUNCHER : previous;
      await cluster.start(node);
      cluster.launcher = LAUNCHER;
      await cluster.ready(node);
    };
    const [atNew, atOld] = [requester(service, 0), requester(service, 1)];
    await cluster.terminate('n1');
    await atOld('HEAD', 'box');
    await start('n1');
    for (const [round, wantsNew] of [true, false, true].entries()) {
      // The node that gets the next request acquires an index without an owner.
      const owner = indexOwner(cluster)!;
      await cluster.terminate(owner);
      await (wantsNew ? atNew : atOld)('HEAD', 'box');
      await start(owner);
      expect(indexOwner(cluster) === 'n1', 'a node of the other version owns the index').toBe(wantsNew);
      expect((await atNew('PUT', `box/image${round}`, IMAGE)).status).toBe(201);
      expect((await atOld('POST', `box/image${round}`, undefined, { 'x-object-meta-a': 'b' })).status).toBe(202);
      expect((await atNew('GET', 'box/image0?hashmap&format=json')).status).toBe(501);
      const [left, right] = hashmapOf(DISK).hashes;
      const hash = createHash('sha256').update(`${left}${right}`, 'hex').digest('hex');
      expect(await cluster.jsonVia('n1', 'volume', 'hash', 'monday')).toMatchObject({ hash, stored: false });
      const { error } = await cluster.cli(['scrub', 'run'], { via: 'n1' });
      expect(error?.hint).toContain('cluster upgrade --finish');
    }
    // Version 0.3.0 refuses records of a newer format.
    await cluster.down();
    cluster.launcher = previous;
    await cluster.up();
    await collectGarbage(cluster);
    for (const round of [0, 1, 2]) expect((await atNew('GET', `box/image${round}`)).body.equals(IMAGE)).toBe(true);
    await cluster.down();
    cluster.launcher = LAUNCHER;
    await cluster.up();
    await cluster.json('cluster', 'upgrade', '--finish');
    expect(await scrub(cluster), 'no hash was stored').toMatchObject({ ok: true, objects: 3, unhashedSnapshots: 1 });
    expect((await atNew('HEAD', 'box/image0')).headers.get('x-object-hash')).toBeNull();
  });
});
