/** The content of volumes that are cloned from objects and large objects, and the blocks that a clone writes. */

import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { PageCache } from '../../../src/mapper/index.ts';
import { prefixEnd, TOMBSTONES } from '../../../src/objects/core/keys.ts';
import { readSnapshot } from '../../../src/volume/index.ts';
import type { RequestHeaders } from '../../gateway/swift/client.ts';
import { putOldObject } from '../../objects/old-objects.ts';
import { type AccountCluster, newAccountCluster } from '../accounts/account-cluster.ts';

const BLOCK_BYTES = 4 << 20;
/** Blocks that end in zeros, so their block objects are short. */
const [A, B] = [1, 2].map(() => Buffer.concat([randomBytes(1000)], BLOCK_BYTES)) as [Buffer, Buffer];
const TAIL = randomBytes(1024);
const DYNAMIC = { 'x-object-manifest': 'segments/part' };

let cluster: AccountCluster;
let anna: RequestHeaders;

async function start(): Promise<void> {
  cluster = await newAccountCluster();
  anna = await cluster.addUser('demo:anna');
  await cluster.store(anna, { method: 'PUT', path: 'demo/images' }, { method: 'PUT', path: 'demo/segments' });
}

const put = (path: string, body: Uint8Array | string, headers: RequestHeaders = {}, user = anna) =>
  cluster.store(user, { method: 'PUT', path: `demo/${path}`, body, headers });
const post = (path: string, headers: RequestHeaders, user = anna) =>
  cluster.store(user, { method: 'POST', path: `demo/${path}`, headers });
const putStatic = (entries: readonly object[], path = 'images/disk', user = anna) =>
  cluster.store(user, { method: 'PUT', path: `demo/${path}?multipart-manifest=put`, body: JSON.stringify(entries) });
const unpackedBytes = async () => (await cluster.admin.request('listAccounts'))[0]?.unpackedBytes;

async function putSegments(...segments: Uint8Array[]) {
  for (const [place, segment] of segments.entries()) await put(`segments/part${place}`, segment);
  return segments.map((_, place) => ({ path: `/segments/part${place}` }));
}

const clone = (name = randomBytes(4).toString('hex')) =>
  cluster.admin.request('cloneFile', { body: { file: '/demo/images/disk', name } });

/** Clones `images/disk`, compares the volume with `expected`, and returns the number of blocks that were written. */
async function cloneAndCompare(...expected: Uint8Array[]): Promise<number> {
  const writes = vi.spyOn(cluster.blockStore, 'writeBlock').mockClear();
  const record = cluster.registry.byName((await clone()).name)!;
  const chunks = readSnapshot(
    record,
    { blockStore: cluster.blockStore, pageCache: new PageCache() },
    0,
    record.sizeBytes,
  );
  expect((await buffer(chunks)).equals(Buffer.concat(expected))).toBe(true);
  return writes.mock.calls.length;
}

it('a small object of version 0.3.0 is copied if its blocks do not begin at index 0', async () => {
  await start();
  await putOldObject(cluster, { account: 'demo', container: 'images', name: 'disk' }, TAIL, { first: 1 });
  expect([await cloneAndCompare(TAIL), cluster.calls.count('mapPieces')]).toEqual([1, 0]);
});

describe('with pieces', () => {
  beforeEach(() => start());

  it('a clone shares the blocks of a deduplicated, sparse object', async () => {
    await put('images/first', B);
    const image = [A, Buffer.alloc(BLOCK_BYTES), B, A, TAIL];
    await put('images/disk', Buffer.concat(image));
    expect([await cloneAndCompare(...image), await unpackedBytes()]).toEqual([0, 0]);
  });

  it('a clone shares whole blocks of the segments of a dynamic, static or nested manifest', async () => {
    const [ab, tail] = await putSegments(Buffer.concat([A, B]), TAIL);
    await put('images/disk', 'the bytes of the manifest', DYNAMIC);
    expect(await cloneAndCompare(A, B, TAIL)).toBe(0);
    await putStatic([{ ...ab, range: `${BLOCK_BYTES}-` }], 'images/nested');
    await putStatic([{ path: '/images/nested' }, { ...ab, range: `0-${BLOCK_BYTES - 1}` }, tail!]);
    expect([await cloneAndCompare(B, A, TAIL), await unpackedBytes()]).toEqual([0, 0]);
  });

  it('uneven segments, partial blocks, inline data and packed images are copied once', async () => {
    const packed = gzipSync(TAIL);
    const [tail, first, second] = await putSegments(TAIL, packed.subarray(0, 500), packed.subarray(500));
    const cases: [object[], Uint8Array[]][] = [
      [
        [tail!, tail!],
        [TAIL, TAIL],
      ],
      [[{ ...tail, range: '0-511' }], [TAIL.subarray(0, 512)]],
      [
        [{ data: TAIL.toString('base64') }, { ...tail, range: '512-' }],
        [TAIL, TAIL.subarray(512)],
      ],
      [[first!, second!], [TAIL]],
    ];
    for (const [entries, expected] of cases) {
      await putStatic(entries);
      expect([await cloneAndCompare(...expected), await cloneAndCompare(...expected)]).toEqual([1, 0]);
      expect(await unpackedBytes()).toBe(Buffer.concat(expected).byteLength);
    }
  });

  it('an unpacked image stays with an old version, and serves clones when that is current again', async () => {
    const remove = (version: unknown) =>
      cluster.store(anna, { method: 'DELETE', path: `demo/images/disk?version-id=${version}` });
    const currentVersion = async () =>
      (await cluster.request({ method: 'HEAD', path: 'demo/images/disk' }, anna)).headers['x-object-version-id'];
    await post('images', { 'x-versions-enabled': 'true' });
    await put('images/disk', gzipSync(TAIL));
    expect(await cloneAndCompare(TAIL)).toBe(1);
    const first = await currentVersion();
    await put('images/disk', A);
    expect([await cloneAndCompare(A), await unpackedBytes()]).toEqual([0, 1024]);
    await remove(await currentVersion());
    expect([await cloneAndCompare(TAIL), await unpackedBytes()]).toEqual([0, 1024]);
    await cluster.store(anna, { method: 'DELETE', path: 'demo/images/disk' });
    await expect(clone()).rejects.toMatchObject({ code: 'not-found' });
    await remove(first);
    expect(await unpackedBytes()).toBe(0);
  });

  it('a segment that is a snapshot is copied', async () => {
    await put('images/disk', '', { 'x-object-manifest': 'snapshots/monday' });
    expect(await cloneAndCompare(Buffer.concat([Buffer.from('of monday')], 512))).toBe(1);
  });

  it('the copy of a dynamic large object is replaced when its segments change, and leaves through a tombstone', async () => {
    const other = randomBytes(1024);
    await putSegments(TAIL, TAIL);
    await put('images/disk', '', DYNAMIC);
    expect(await cloneAndCompare(TAIL, TAIL)).toBe(1);
    await put('segments/part1', other);
    expect([await cloneAndCompare(TAIL, other), await unpackedBytes()]).toEqual([1, 2048]);
    await put('segments/part0', A);
    expect([await cloneAndCompare(A, other), await unpackedBytes()]).toEqual([0, 0]);
    const tombstones = (await cluster.table.scan({ from: TOMBSTONES, to: prefixEnd(TOMBSTONES), limit: 100 })).entries;
    const retired = tombstones.filter(({ key }) => Buffer.from(key).includes('images\0disk'));
    expect(retired.map(({ blocks }) => blocks.length)).toEqual([1, 1]);
  });

  it('an object that becomes a manifest, and the reverse, is never cloned from its earlier layout', async () => {
    const other = randomBytes(512);
    await putSegments(TAIL, TAIL);
    await put('images/disk', gzipSync(other));
    await cloneAndCompare(other);
    await post('images/disk', DYNAMIC);
    await cloneAndCompare(TAIL, TAIL);
    await post('images/disk', {});
    await cloneAndCompare(other);
  });

  it('a missing or changed segment, or none at all, fails the clone even after a copy', async () => {
    await put('images/disk', 'the bytes of the manifest', DYNAMIC);
    await expect(clone()).rejects.toMatchObject({ message: '/demo/images/disk is empty' });
    await putStatic(await putSegments(TAIL, TAIL));
    await clone();
    await put('segments/part1', 'other');
    await expect(clone()).rejects.toMatchObject({ code: 'conflict', message: expect.stringContaining('has changed') });
    await cluster.store(anna, { method: 'DELETE', path: 'demo/segments/part0' });
    await expect(clone()).rejects.toMatchObject({ code: 'conflict', message: expect.stringContaining('is missing') });
  });

  it('a segment that is replaced while the map is built makes the clone start again', async () => {
    await putSegments(A, TAIL);
    await put('images/disk', '', DYNAMIC);
    const resume = cluster.calls.hold('mapPieces');
    const cloned = cloneAndCompare(B, TAIL);
    await vi.waitUntil(() => cluster.calls.count('mapPieces') === 1, { interval: 1 });
    await put('segments/part0', B);
    resume();
    await cloned;
  });

  it.each(['dynamic', 'static'])('each clone of a %s manifest needs the rights of its writer', async (kind) => {
    const bob = await cluster.addUser('other:bob');
    const entries = await putSegments(TAIL, TAIL);
    await post('images', { 'x-container-write': 'other' });
    await post('segments', { 'x-container-read': 'other' });
    await (kind === 'static' ? putStatic(entries, 'images/disk', bob) : put('images/disk', '', DYNAMIC, bob));
    await cloneAndCompare(TAIL, TAIL);
    await post('segments', { 'x-container-read': '' });
    await expect(clone()).rejects.toMatchObject({ message: expect.stringContaining('must not') });
  });

  it('a share of the segments gives the writer of a manifest the right to have it cloned, until it ends', async () => {
    const bob = await cluster.addUser('other:bob');
    const entries = await putSegments(TAIL);
    await post('images', { 'x-container-write': 'other' });
    await post('segments/part0?update', { 'x-object-sharing': 'read=other' });
    await putStatic(entries, 'images/disk', bob);
    await cloneAndCompare(TAIL);
    expect(await clone()).toMatchObject({ account: null });
    await post('segments/part0?update', { 'x-object-sharing': '' });
    await expect(clone()).rejects.toMatchObject({ message: expect.stringContaining('must not') });
  });

  it('a copy of a large object with uneven segments is copied by its first clone', async () => {
    const segment = Buffer.concat([TAIL], 1 << 20);
    await putStatic(await putSegments(segment, segment), 'images/large');
    await put('images/disk', '', { 'x-copy-from': 'images/large' });
    expect([await cloneAndCompare(segment, segment), await cloneAndCompare(segment, segment)]).toEqual([1, 0]);
  });

  it("a user who redirects another user's manifest does not get that user's rights", async () => {
    const bob = await cluster.addUser('other:bob');
    await putSegments(TAIL);
    await post('images', { 'x-container-write': 'other' });
    await put('images/disk', '');
    await post('segments', { 'x-container-read': 'other' });
    await post('images/disk', DYNAMIC, bob);
    await post('segments', { 'x-container-read': '' });
    await expect(clone()).rejects.toMatchObject({ message: expect.stringContaining('must not') });
  });
});
