/** A backup as a disk, and as an NBD export. */
import { randomBytes } from 'node:crypto';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { BackupDisk } from '../../../src/backup/serve/backup-disk.ts';
import { createServingCache } from '../../../src/backup/serve/chunk-cache.ts';
import { withBackupDisk } from '../../../src/backup/serve/open.ts';
import { requireManifest } from '../../../src/backup/volumes/reading.ts';
import { ArchipelagoError, Prng } from '../../../src/base/index.ts';
import { serveDisk } from '../../../src/gateway/nbd/disk-server.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { unixNbdUri } from '../../../src/nbd/uri.ts';
import { longOnly } from '../../support/long-only.ts';
import { waitFor } from '../../support/wait.ts';
import { backUp, contextOf, imageOf, sourceOf, temporaryDirectory } from '../support.ts';

const CHUNK = 64 * 1024;
const OUTAGE = new ArchipelagoError('unavailable', 'the target is down');
const distinctChunks = (length: number) => imageOf(...Array.from({ length }, (_, index) => index + 1));

async function open(image: Buffer, cacheBytes?: number) {
  const memory = new MemoryFiles();
  const target = memory.connect();
  const manifest = await requireManifest(target, await backUp(target, image));
  const cache = createServingCache(target, manifest.table.size, cacheBytes);
  const disk = new BackupDisk(manifest, cache);
  /** Returns the number of all fetches so far. */
  const touch = async (...indexes: number[]) => {
    await Promise.all(indexes.map((index) => disk.read(index * CHUNK, Buffer.alloc(512))));
    await waitFor(() => expect(disk['prefetching'].size).toBe(0));
    return cache.fetchedChunks;
  };
  return { files: memory.files, target, manifest, disk, touch };
}

async function serve(disk: BackupDisk, path = join(temporaryDirectory(), 'socket')) {
  const onReadError = vi.fn();
  const server = await serveDisk(disk, { path, name: 'backup', clock: new ManualClock(), onReadError });
  onTestFinished(() => server.close({ signal: AbortSignal.abort() }));
  const connect = (name = '') => NbdClient.connect(unixNbdUri(path, name));
  return { path, onReadError, connect, client: await connect() };
}

it('serves any range and the holes, also with a short last chunk and a small cache', async () => {
  const image = Buffer.concat([randomBytes(3 * CHUNK), imageOf(0, 0), randomBytes(CHUNK + 512)]);
  const { client } = await serve((await open(image, 2 * CHUNK)).disk);
  const prng = new Prng(1);
  for (let round = 0; round < 40; round++) {
    const start = prng.below(image.length);
    const length = round % 4 === 0 ? image.length - start : 1 + prng.below(image.length - start);
    expect(image.subarray(start, start + length).equals(await client.read(start, length))).toBe(true);
  }
  expect(await client.extents(512, image.length - 512)).toMatchObject([
    { lengthBytes: 3 * CHUNK - 512, allocated: true },
    { lengthBytes: 2 * CHUNK, allocated: false },
    { lengthBytes: CHUNK + 512, allocated: true },
  ]);
});

it('has a private socket, refuses writes and other exports, and replaces no file', async () => {
  const { disk } = await open(imageOf(1));
  const { path, client, connect } = await serve(disk);
  expect(statSync(path).mode & 0o777).toBe(0o600);
  await expect(client.write(0, Buffer.alloc(512))).rejects.toMatchObject({ code: 'read-only' });
  expect((await connect('backup')).sizeBytes).toBe(CHUNK);
  await expect(connect('other')).rejects.toMatchObject({ code: 'not-found' });
  writeFileSync(`${path}.raw`, 'data');
  await expect(serve(disk, `${path}.raw`)).rejects.toThrow('is not a socket');
  expect(readFileSync(`${path}.raw`, 'utf8')).toBe('data');
});

it.each(['swapped', 'missing', 'unavailable'])('fails the read of a chunk only while it is %s', async (fault) => {
  const { disk, files, manifest, target } = await open(imageOf(1, 2));
  const { client, onReadError } = await serve(disk);
  const keyOf = (index: number) => [...files.keys()].find((key) => key.includes(manifest.table.get(index)!))!;
  const [key, intact] = [keyOf(0), files.get(keyOf(0))!];
  if (fault === 'swapped') files.set(key, files.get(keyOf(1))!);
  else if (fault === 'missing') files.delete(key);
  else vi.spyOn(target, 'read').mockRejectedValueOnce(OUTAGE);
  await expect(client.read(0, 512)).rejects.toMatchObject({ code: 'io-error' });
  expect(onReadError).toHaveBeenCalledOnce();
  expect((await client.read(CHUNK, 512))[0]).toBe(2);
  files.set(key, intact);
  expect((await client.read(0, 512))[0]).toBe(1);
});

it('fetches a chunk once, until it is the least recently used one of a full cache', async () => {
  const { touch } = await open(distinctChunks(5), 2 * CHUNK);
  expect([await touch(0, 0, 2), await touch(0), await touch(4), await touch(0), await touch(2)]).toEqual([
    2, 2, 3, 3, 4,
  ]);
});

longOnly(it)('reads ahead only of a sequential reader, and by at most 32 chunks', async () => {
  const { touch } = await open(distinctChunks(70));
  expect([await touch(0), await touch(1), await touch(2)]).toEqual([1, 2, 5]);
  for (let index = 3; index < 24; index++) await touch(index);
  expect(await touch(24)).toBe(25 + 32);
});

it('does not wait for the listing of a bucket, and needs no lookups after it', async () => {
  const { touch, target } = await open(distinctChunks(40));
  const [{ list }, started, ended] = [target, Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const listings = vi.spyOn(target, 'list').mockImplementation(async function* (directory, prefix) {
    if (prefix === undefined) await started.promise;
    yield* list(directory, prefix);
    if (prefix === undefined) setImmediate(ended.resolve);
  });
  await touch(0);
  started.resolve();
  await ended.promise;
  await touch(10, 20, 30);
  expect(listings).toHaveBeenCalledTimes(2);
});

it('holds a lease, and warns of known damage and of a lease that it cannot write or renew', async () => {
  const [target, image] = [new MemoryFiles().connect(), imageOf(1, 2)];
  const header = { ...sourceOf(image).header, blockSize: CHUNK, sourceDamage: 'block 1', damagedBlocks: [1] };
  const id = await backUp(target, image, { header });
  const [clock, onWarning] = [new ManualClock(), vi.fn()];
  const context = { ...contextOf(target), clock, onWarning };
  await withBackupDisk('latest:disk', context, async () => {
    expect(onWarning).toHaveBeenCalledWith(expect.stringContaining('block 1'));
    await expect(removeBackups([id], contextOf(target))).rejects.toMatchObject({ code: 'in-use' });
    vi.spyOn(target, 'write').mockRejectedValue(OUTAGE);
    clock.advance(60_000);
    await waitFor(() => expect(onWarning).toHaveBeenLastCalledWith(expect.stringContaining('no lease')));
  });
  onWarning.mockClear();
  await withBackupDisk(id, context, (disk) => disk.read(0, Buffer.alloc(1)));
  expect(onWarning).toHaveBeenLastCalledWith(expect.stringContaining('no lease'));
});
