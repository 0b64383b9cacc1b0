/** The objects and snapshots of version 0.3.0 have no hashes or versions. They work with the later features. */
import { createHash } from 'node:crypto';
import { expect } from 'vitest';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import { type FileService, requestObject } from '../../../chaos/process/file-service.ts';
import { md5 } from '../../../chaos/process/s3-requests.ts';
import { hashmapOf } from '../../gateway/swift/pithos.ts';
import { requireTools } from '../../support/tools.ts';
import { checksum } from '../support/clients.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { logIn, recordedObjects, unpackRecording } from '../support/recorded.ts';
import { type CreatedUser, s3Clients } from '../support/s3.ts';
import { damageFiles, flipBit, scrub } from '../support/scrub.ts';
import { eventually } from '../support/wait.ts';

const OBJECTS = recordedObjects();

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

async function startRecorded() {
  const cluster = await unpackRecording('0.3.0', 'unhashed');
  await cluster.up();
  const service = await logIn(cluster);
  return { cluster, service, request: requester(service, 0) };
}

async function useOverSwift(): Promise<void> {
  const { cluster, request } = await startRecorded();
  expect(await scrub(cluster)).toMatchObject({ ok: true, objects: 4, unhashedSnapshots: 1 });

  expect((await request('POST', 'box', undefined, { 'x-versions-enabled': 'true' })).status).toBe(204);
  await request('PUT', 'box/versioned', Buffer.from('newer'));
  const paths = { ...OBJECTS, 'versioned?version-id=null': OBJECTS.versioned, versioned: Buffer.from('newer') };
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
  const expected = createHash('sha256').update(OBJECTS.image).digest('hex');
  for (const clone of ['before', 'after']) expect(await checksum(cluster.uri(clone, 'n1')), clone).toBe(expected);

  for (const content of [OBJECTS.small, OBJECTS.versioned]) await damageFiles(cluster)(content, flipBit);
  expect((await scrub(cluster)).damaged).toMatchObject([
    { kind: 'object', name: '/demo/box/small' },
    { kind: 'version', name: '/demo/box/versioned', version: 'null' },
  ]);
}

async function useOverS3(): Promise<void> {
  const { cluster, service, request } = await startRecorded();
  const Bucket = 'box';
  const oldUser = { account: 'demo', user: 'admin', key: service.key, authUrl: service.authUrls[0]! };
  await request('HEAD', 'box');
  const { s3 } = await cluster.json<CreatedUser>('account', 's3', 'demo');
  const { sdk } = await s3Clients(cluster, { ...oldUser, s3 });
  const read = async (object: { Bucket: string; Key: string }) =>
    Buffer.from(await (await sdk.getObject(object)).Body!.transformToByteArray());
  expect((await sdk.listBuckets()).Buckets).toContainEqual(expect.objectContaining({ Name: Bucket }));
  expect((await sdk.listObjectsV2({ Bucket })).Contents).toMatchObject(
    Object.entries(OBJECTS).map(([Key, content]) => ({ Key, Size: content.length, ETag: `"${md5(content)}"` })),
  );
  await sdk.createBucket({ Bucket: 'copies' });
  for (const [Key, content] of Object.entries(OBJECTS)) {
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
  daemonTest('is read, hashed, scrubbed, versioned and cloned', useOverSwift);
  daemonTest('is listed, read, tagged and copied over S3', useOverS3);
});
