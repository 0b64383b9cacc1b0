/** The file driver's descriptor cache and its synchronous I/O. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Clock } from '../../../src/base/index.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { Residency } from '../../../src/blocker/file/system/residency.ts';
import { StallDetector } from '../../../src/blocker/file/system/stall-backoff.ts';
import type {
  BlockObject,
  BlockStore,
  FileStoreOptions,
  StoreWaiter,
  VolumeStore,
  WritableBlockObject,
} from '../../../src/blocker/index.ts';
import { done, expectBytes, generationOf, owner, pattern, readOf } from '../../contract/store-support.ts';
import { freshDirectory, openFiles, openPaths, realClock, removeDirectory } from '../support.ts';

const KIB = 1024;
const generation = generationOf(1);

let directory: string;
let store: BlockStore;
let volume: VolumeStore;

beforeEach(() => {
  directory = freshDirectory();
});

afterEach(async () => {
  await store.close();
  removeDirectory(directory);
});

async function open(options: Partial<FileStoreOptions> = {}): Promise<void> {
  store = await openFiles(directory, options);
  volume = await owner(store);
}

/** Returns this process's descriptors that refer to objects of the store. */
function openObjects(): string[] {
  return openPaths().filter((link) => link.startsWith(`${directory}/blocks/`));
}

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

async function openObjectsAre(count: number): Promise<void> {
  for (let i = 0; i < 1000 && openObjects().length !== count; i++) await turns(1);
  expect(openObjects()).toHaveLength(count);
}

async function created(index: number, length = 4 * KIB): Promise<WritableBlockObject> {
  const object = volume.object(generation, index);
  await done((waiter) => object.create(0, pattern(index, length), waiter));
  return object;
}

/** Runs a call to completion. Returns true if it completed synchronously. */
async function atOnce(start: (waiter: StoreWaiter) => boolean): Promise<boolean> {
  let result = false;
  await done((waiter) => {
    result = start(waiter);
    return result;
  });
  return result;
}

const reads = (object: BlockObject, offset: number, length: number) =>
  atOnce((waiter) => object.read(offset, new Uint8Array(length), waiter));
const writes = (object: WritableBlockObject, offset: number, length: number) =>
  atOnce((waiter) => object.write(offset, pattern(1, length), waiter));

describe('descriptors', () => {
  it('are bounded, and objects keep working after eviction', async () => {
    await open({ maxDescriptors: 8 });
    const objects: WritableBlockObject[] = [];
    for (let index = 0; index < 50; index++) objects.push(await created(index));
    await openObjectsAre(8);
    for (const [index, object] of objects.entries())
      expectBytes(await readOf(object, 0, 4 * KIB), pattern(index, 4 * KIB));
    for (const object of objects) await done((waiter) => object.write(4 * KIB, pattern(7, 512), waiter));
    await openObjectsAre(8);
    await volume.sync();
    for (const object of objects) expectBytes(await readOf(object, 4 * KIB, 512), pattern(7, 512));
  });

  it('of busy objects stay open above the limit, and are evicted later', async () => {
    await open({ maxDescriptors: 4 });
    const objects: WritableBlockObject[] = [];
    for (let index = 0; index < 12; index++) objects.push(await created(index));
    await Promise.all(objects.map((object) => done((waiter) => object.write(0, pattern(1, 512 * KIB), waiter))));
    for (const object of objects) expectBytes(await readOf(object, 0, 512 * KIB), pattern(1, 512 * KIB));
    for (let index = 20; index < 30; index++) await created(index);
    await openObjectsAre(4);
  });

  it('that are evicted leave an unsynced directory entry, which is reported to the next owner', async () => {
    await open({ maxDescriptors: 4 });
    const early = generationOf(9);
    await done((waiter) => volume.object(early, 3).create(0, pattern(1, 512), waiter));
    for (let index = 0; index < 12; index++) await created(index);
    await openObjectsAre(4);
    expect(volume.unsynced().map((name) => name.generation)).toContain(early);
    await volume.sync();
    expect(volume.unsynced()).toEqual([]);
  });

  it('are kept for objects in use and evicted for the others', async () => {
    // With the real clock, a read that the scheduler has delayed would send the next ones to the thread pool.
    await open({ maxDescriptors: 16, clock: slowClock().clock });
    const used = await created(0);
    for (let index = 1; index < 60; index++) {
      expect(await reads(used, 0, 512)).toBe(true);
      await created(index);
    }
  });

  it('are closed when an object is removed, including those of readers', async () => {
    await open();
    const object = await created(1);
    await readOf(store.immutableObject(generation, 1), 0, 512);
    await openObjectsAre(2);
    await done((waiter) => object.remove(waiter));
    await openObjectsAre(0);
  });

  it('are closed with the volume store', async () => {
    await open();
    for (let index = 0; index < 5; index++) (await created(index)).release();
    await openObjectsAre(5);
    await volume.close();
    await openObjectsAre(0);
  });
});

describe('small transfers', () => {
  it('are synchronous when the pages are cached', async () => {
    await open({ clock: slowClock().clock, files: systemFiles });
    const object = await created(1, 256 * KIB);
    expect(await reads(object, 0, 4 * KIB)).toBe(true);
    expect(await reads(object, 100 * KIB + 7, 60 * KIB)).toBe(true);
    expect(await reads(object, 0, 65 * KIB)).toBe(false);
    expect(await writes(object, 4 * KIB, 64 * KIB)).toBe(true);
    expect(await writes(object, 4 * KIB, 65 * KIB)).toBe(false);
    // Holes and bytes beyond the end need no disk access.
    expect(await writes(object, 1024 * KIB, 512)).toBe(true);
    expect(await reads(object, 700 * KIB, 4 * KIB)).toBe(true);
    expect(await reads(object, 2048 * KIB, 1024 * KIB)).toBe(true);
    expect(await atOnce((waiter) => object.zero(2048 * KIB, 1024 * KIB, waiter))).toBe(true);
  });

  it('use the thread pool if they may block, and then count as cached', async () => {
    await open({ clock: slowClock().clock, files: systemFiles });
    (await created(1, 256 * KIB)).release();
    const object = store.immutableObject(generation, 1);
    await reads(object, 0, 4 * KIB);
    // The first read of a page is synchronous too, as after a snapshot.
    expect(await reads(object, 100 * KIB, 4 * KIB)).toBe(true);
    await volume.close();
    volume = await owner(store, 1, 2);
    const again = volume.object(generation, 1);
    expect(await writes(again, 0, 4 * KIB)).toBe(false);
    // A partial page is read before it is written; a whole page is not.
    expect(await writes(again, 8 * KIB, 4 * KIB)).toBe(true);
    // Writes of whole pages skip the bookkeeping.
    expect(await writes(again, 8 * KIB, 512)).toBe(false);
    expect(await writes(again, 16 * KIB, 512)).toBe(false);
    expect(await writes(again, 16 * KIB, 512)).toBe(true);
    expect(await writes(again, 256 * KIB, 512)).toBe(true);
  });

  it('use the thread pool for a while once reads are slow', async () => {
    const slow = slowClock();
    await open({ clock: slow.clock, files: systemFiles });
    const object = await created(1, 256 * KIB);
    slow.stepMs = 2;
    expect(await reads(object, 0, 4 * KIB)).toBe(true);
    slow.stepMs = 0;
    expect(await reads(object, 8 * KIB, 4 * KIB)).toBe(false);
    slow.nowMs += 100;
    expect(await reads(object, 8 * KIB, 4 * KIB)).toBe(true);
  });

  it('use the thread pool for a while once writes are slow', async () => {
    const slow = slowClock();
    await open({ clock: slow.clock });
    const object = await created(1, 256 * KIB);
    slow.stepMs = 5;
    expect(await writes(object, 0, 4 * KIB)).toBe(true);
    expect(await writes(object, 0, 4 * KIB)).toBe(true);
    slow.stepMs = 0;
    expect(await writes(object, 0, 4 * KIB)).toBe(false);
    expect(await atOnce((waiter) => volume.appendJournal(1, 0, pattern(1, 10), waiter))).toBe(false);
    slow.nowMs += 50;
    expect(await writes(object, 0, 4 * KIB)).toBe(true);
  });
});

describe('a large write', () => {
  let lengths: number[];
  const files: FileSystem = {
    ...systemFiles,
    write(fd, data, offset, length, position, end) {
      lengths.push(length / KIB);
      systemFiles.write(fd, data, offset, length, position, end);
    },
  };

  async function calls(object: WritableBlockObject, offsetKiB: number, lengthKiB: number): Promise<number[]> {
    lengths = [];
    const data = pattern(offsetKiB, lengthKiB * KIB);
    await done((waiter) => object.write(offsetKiB * KIB, data, waiter));
    expectBytes(await readOf(object, offsetKiB * KIB, data.byteLength), data);
    return lengths;
  }

  it('fills the page cache in aligned pieces, and overwrites it with one call', async () => {
    lengths = [];
    await open({ files });
    const object = await created(1);
    expect(await calls(object, 544, 192)).toEqual([32, 64, 64, 32]);
    expect(await calls(object, 544, 192)).toEqual([192]);
    expect(await calls(object, 128, 128)).toEqual([64, 64]);
    await done((waiter) => object.zero(0, 1024 * KIB, waiter));
    expect(await calls(object, 128, 128)).toEqual([64, 64]);
  });

  it('is one call in a shared directory', async () => {
    lengths = [];
    await open({ files, sharedDirectory: true });
    expect(await calls(await created(1), 0, 256)).toEqual([256]);
  });
});

/** A clock that advances by `stepMs` on every reading. */
function slowClock(): { clock: Clock; stepMs: number; nowMs: number } {
  const state = {
    stepMs: 0,
    nowMs: 1000,
    clock: {
      ...realClock,
      nowMs() {
        state.nowMs += state.stepMs;
        return state.nowMs;
      },
    },
  };
  return state;
}

describe('residency', () => {
  it('matches a reference set of pages', () => {
    const [residency, pages] = [new Residency(), new Set<number>()];
    let state = 1;
    const next = (bound: number) => {
      state = (state * 48_271) % 0x7fff_ffff;
      return state % bound;
    };
    for (let step = 0; step < 20_000; step++) {
      const [offset, length] = [next(1 << 20), 1 + next(step % 10 === 0 ? 300_000 : 9000)];
      const [first, last] = [Math.floor(offset / 4096), Math.floor((offset + length - 1) / 4096)];
      let expected = true;
      for (let page = first; page <= last; page++) if (!pages.has(page)) expected = false;
      expect(residency.covers(offset, length)).toBe(expected);
      if (next(3) === 0) {
        residency.mark(offset, length);
        for (let page = first; page <= last; page++) pages.add(page);
      }
      if (next(500) === 0) {
        residency.clear();
        pages.clear();
      }
    }
  });

  it('counts a hole from the first whole page on', () => {
    const residency = new Residency();
    residency.markHole(100, 10_000);
    expect([residency.covers(0, 1), residency.covers(4096, 4096), residency.covers(8192, 1808)]).toEqual([
      false,
      true,
      true,
    ]);
    residency.clear();
    residency.markHole(100, 200);
    expect(residency.covers(100, 100)).toBe(false);
  });

  it('tolerates an occasional slow call', () => {
    const slowness = new StallDetector(1, 3);
    const verdicts = [5, 0, 0, 0, 5, 0, 5, 5, 0].map((tookMs) => slowness.detectsStall(tookMs));
    expect(verdicts).toEqual([false, false, false, false, false, false, true, false, false]);
  });
});
