/** The disk cache on a real file system. */
import {
  closeSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { withDiskCache } from '../../../chaos/fixtures/disk-cache.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { silentLog } from '../../../src/base/index.ts';
import { pinOf } from '../../../src/base/pinned-path.ts';
import { CacheDirectory, DiskCache, openMemoryStore } from '../../../src/blocker/index.ts';
import { expectBytes, generationOf, pattern, readOf } from '../../contract/store-support.ts';
import { memoryLog } from '../../support/memory-log.ts';
import { CHUNK, GUEST, MIB } from './support.ts';

function temporaryDirectory(root = tmpdir()): string {
  const parent = mkdtempSync(join(root, 'disk-cache-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  return parent;
}

const digestsOf = (directory: string) => join(dirname(directory), 'cache-digests');

function openDirectory(directory: string, home = dirname(directory), log = silentLog): CacheDirectory {
  return new CacheDirectory(directory, { name: home, path: home }, null, log);
}

function openCache(directory: string, stamp: string, home?: string): DiskCache {
  const disk = openDirectory(directory, home);
  const cache = new DiskCache({ disk, sizeBytes: 16 * MIB, clock: new ManualClock(), log: silentLog });
  cache.setStamp(stamp);
  return cache;
}

it('keeps private files across a restart, and touches no others', async () => {
  const directory = join(temporaryDirectory(), 'n1');
  const store = openMemoryStore();
  const bytes = pattern(1, 32 * CHUNK);
  await store.writeBlock(generationOf(1), 0, bytes);
  const readAll = async (cache: DiskCache) => {
    const object = withDiskCache(store, cache).immutableObject(generationOf(1), 0, GUEST);
    const chunks = Array.from({ length: 32 }, (_, at) => (31 - at) * CHUNK);
    await Promise.all(
      chunks.map(async (at) => expectBytes(await readOf(object, at, CHUNK), bytes.subarray(at, at + CHUNK))),
    );
    return cache.status();
  };
  const first = openCache(directory, 'stamp');
  await vi.waitUntil(async () => (await readAll(first)).usedBytes === bytes.length, { timeout: 60_000 });
  await first.close();
  expect(statSync(directory).mode & 0o777).toBe(0o700);
  expect(readdirSync(directory).map((name) => [name, statSync(join(directory, name)).mode & 0o777])).toEqual([
    ['0000000000000001.chunks', 0o600],
    ['0000000000000001.index', 0o600],
  ]);
  writeFileSync(join(directory, 'notes.index'), 'of another program');

  const second = openCache(directory, 'stamp');
  await vi.waitUntil(() => second.status().usedBytes > 0, { timeout: 60_000 });
  expect(await readAll(second)).toMatchObject({ hits: 32, misses: 0, errors: 0 });
  await second.close();

  await openCache(directory, 'other').close();
  expect(readdirSync(directory)).toEqual(['notes.index']);
  expect(readdirSync(digestsOf(directory)).filter((name) => name !== 'mount')).toEqual([]);
});

it('drops what it has cached since the point to which the store and the node were rolled back', async () => {
  const parent = temporaryDirectory();
  const [directory, backup] = [join(parent, 'n1'), join(parent, 'backup')];
  const store = openMemoryStore();
  let starts = 0;
  /** Starts a process that reads one object. Returns true for a hit. */
  const isCached = async (index: number, expected: Uint8Array) => {
    const cache = openCache(directory, 'stamp');
    const read = async (generation: number, at: number) => {
      const { hits } = cache.status();
      const object = withDiskCache(store, cache).immutableObject(generationOf(generation), at, GUEST);
      return { bytes: await readOf(object, 0, CHUNK), isHit: cache.status().hits > hits };
    };
    // The cache accepts a new object only after it has loaded its indexes.
    await store.writeBlock(generationOf(9), ++starts, pattern(9, CHUNK));
    await vi.waitUntil(async () => (await read(9, starts)).isHit, { timeout: 60_000 });
    const { bytes, isHit } = await read(1, index);
    await cache.close();
    expectBytes(bytes, expected);
    return isHit;
  };
  const [kept, abandoned, rewritten] = [pattern(1, CHUNK), pattern(2, CHUNK), pattern(3, CHUNK)];
  await store.writeBlock(generationOf(1), 0, kept);
  await isCached(0, kept);
  cpSync(digestsOf(directory), backup, { recursive: true });
  await store.writeBlock(generationOf(1), 1, abandoned);
  await isCached(1, abandoned);
  expect(await isCached(1, abandoned)).toBe(true);

  rmSync(digestsOf(directory), { recursive: true });
  cpSync(backup, digestsOf(directory), { recursive: true });
  await store.restoreBlock({ generation: generationOf(1), index: 1 }, rewritten);
  expect(await isCached(1, rewritten)).toBe(false);
  expect(await isCached(0, kept)).toBe(true);
});

it('ignores an index that has replaced the one of its digest', async () => {
  const directory = join(temporaryDirectory(), 'n1');
  const disk = openDirectory(directory);
  await disk.list();
  const file = await disk.create(1);
  await file.saveIndex(pattern(1, 100));
  cpSync(digestsOf(directory), `${directory}-backup`, { recursive: true });
  await file.saveIndex(pattern(2, 100));
  await file.close();
  expectBytes((await disk.readIndex(1))!, pattern(2, 100));
  cpSync(`${directory}-backup`, digestsOf(directory), { recursive: true });
  expect(await disk.readIndex(1)).toBeNull();
});

it("writes its digests into the node's directory, not into a copy that has taken its place", async () => {
  const parent = temporaryDirectory();
  const [home, moved] = [join(parent, 'raft'), join(parent, 'moved')];
  mkdirSync(home);
  const fd = openSync(home, 'r');
  onTestFinished(() => closeSync(fd));
  const disk = new CacheDirectory(join(parent, 'n1'), pinOf(home, fd), null, silentLog);
  renameSync(home, moved);
  mkdirSync(home);
  await disk.list();
  const file = await disk.create(1);
  await file.saveIndex(pattern(1, 100));
  await file.close();
  expect(readdirSync(home)).toEqual([]);
  expect(readdirSync(join(moved, 'cache-digests'))).toContain('0000000000000001.digest');
});

it('saves and removes segments although their digests fail, and warns once', async () => {
  const directory = join(temporaryDirectory(), 'n1');
  const { log, lines } = memoryLog();
  const disk = openDirectory(directory, undefined, log);
  await disk.list();
  mkdirSync(join(digestsOf(directory), '0000000000000001.digest'));
  const file = await disk.create(1);
  await file.saveIndex(pattern(1, 100));
  await file.close();
  await disk.remove(1);
  expect(readdirSync(directory)).toEqual([]);
  expect(lines).toHaveLength(1);
  expect(JSON.stringify(lines)).toContain("the node's directory is faulty");
});

it('creates no missing parent, which is probably a mount', async () => {
  const parent = temporaryDirectory();
  const cache = openCache(join(parent, 'ssd/n1'), 'stamp', temporaryDirectory());
  await cache.close();
  expect(cache.status().problem).toMatch('ENOENT');
  expect(readdirSync(parent)).toEqual([]);
});

it('writes nothing below the mount point of a disk that it has used before', async () => {
  const parent = temporaryDirectory();
  const mount = join(parent, 'ssd');
  const disk = openDirectory(join(mount, 'n1'), parent);
  // A link to another file system looks like a mount point, and needs no privileges.
  symlinkSync(temporaryDirectory(statSync(parent).dev === statSync('/dev/shm').dev ? '/var/tmp' : '/dev/shm'), mount);
  await disk.list();
  rmSync(mount);
  mkdirSync(mount);
  await expect(disk.list()).rejects.toThrow(`${mount} is not mounted`);
  expect(readdirSync(mount)).toEqual([]);
  rmSync(join(parent, 'cache-digests/mount'));
  expect(await disk.list()).toEqual([]);
});
