/** The cache of immutable objects: correct content, the bytes and operations fetched, and eviction. */
import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { ArchipelagoError, type Generation, Prng } from '../../src/base/index.ts';
import { type BlockObject, readEachRange, type StoreWaiter } from '../../src/blocker/index.ts';
import { ObjectCache } from '../../src/blocker/object-cache.ts';
import { done, expectBytes } from '../contract/store-support.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const CHUNK = 4 * KIB;

interface StoreRead {
  readonly index: number;
  readonly offset: number;
  readonly length: number;
  readonly into: Uint8Array;
  complete(error?: ArchipelagoError): void;
}

/** The content of every object is a window of these bytes. */
const CONTENT = Buffer.from(Uint32Array.from({ length: 2 * MIB }, (_, at) => Math.imul(at + 1, 0x9e37_79b1)).buffer);

function expected(index: number, offset: number, length: number): Uint8Array {
  return CONTENT.subarray(index * 13 + offset, index * 13 + offset + length);
}

/** A cache over a store that completes reads on demand or synchronously. */
function openCache(limitBytes: number, { atOnce = true } = {}) {
  const requests: StoreRead[] = [];
  const released: number[] = [];
  /** The number of ranges in each call of `readRanges`. */
  const gathered: number[] = [];
  const cache = new ObjectCache(limitBytes, (generation, index) => ({
    generation,
    index,
    release: () => void released.push(index),
    readRanges(ranges, waiter) {
      gathered.push(ranges.length);
      return readEachRange(this, ranges, waiter);
    },
    read(offset: number, into: Uint8Array, waiter: StoreWaiter) {
      const fill = () => into.set(expected(index, offset, into.byteLength));
      const complete = (error?: ArchipelagoError) => {
        if (error === undefined) fill();
        waiter.storeDone(error ?? null);
      };
      requests.push({ index, offset, length: into.byteLength, into, complete });
      if (atOnce) fill();
      return atOnce;
    },
  }));
  /** Returns the bytes fetched since the last call. */
  const fetched = () => requests.splice(0).reduce((sum, { length }) => sum + length, 0);
  return { cache, requests, released, gathered, fetched };
}

const generation = 7 as Generation;
const otherGeneration = 8 as Generation;

/** Reads and verifies a range. Like the NBD server, it reuses the buffer as soon as the read has completed. */
function read(object: BlockObject, offset: number, length: number, into = new Uint8Array(length)): Promise<void> {
  return new Promise((resolve, reject) => {
    const storeDone = (error: ArchipelagoError | null) => {
      const isRight = Buffer.compare(into, expected(object.index, offset, length)) === 0;
      into.fill(0xee);
      if (error === null && isRight) resolve();
      else reject(error ?? new Error(`wrong bytes in object ${object.index} at ${offset}`));
    };
    if (object.read(offset, into, { storeDone })) storeDone(null);
  });
}

async function scan(object: BlockObject, totalBytes: number, length: number): Promise<void> {
  const into = new Uint8Array(length);
  for (let offset = 0; offset < totalBytes; offset += length) await read(object, offset, length, into);
}

async function readRanges(object: BlockObject, offsets: number[], length = CHUNK): Promise<void> {
  const ranges = offsets.map((offset) => ({ offset, bytes: new Uint8Array(length) }));
  await done((waiter) => object.readRanges(ranges, waiter));
  for (const { offset, bytes } of ranges) expectBytes(bytes, expected(object.index, offset, length));
}

describe('reads of several ranges', () => {
  it('fetch only the missing chunks, each once, in one operation', async () => {
    const { cache, gathered, fetched } = openCache(MIB);
    const object = cache.object(generation, 1);
    await read(object, 8 * CHUNK, CHUNK);
    const offsets = [512, CHUNK + KIB, 8 * CHUNK, 100 * CHUNK, 200 * CHUNK];
    await Promise.all([read(object, 100 * CHUNK, CHUNK), readRanges(object, offsets), read(object, 200 * CHUNK, KIB)]);
    await readRanges(object, offsets);
    expect([gathered, fetched(), cache.bytes]).toEqual([[3], 6 * CHUNK, 6 * CHUNK]);
  });

  it('count as a scan by their total size', async () => {
    const { cache } = openCache(MIB);
    await readRanges(cache.object(generation, 1), [0, MIB, 2 * MIB], 100 * KIB);
    expect(cache.bytes).toBe(0);
  });

  it('fail only when the store has returned all buffers, and cache nothing', async () => {
    const { cache, requests } = openCache(MIB, { atOnce: false });
    const reading = readRanges(cache.object(generation, 1), [0, MIB]);
    requests[0]!.complete(new ArchipelagoError('io-error', 'injected'));
    expect(await Promise.race([reading, turn('pending')])).toBe('pending');
    requests[1]!.complete();
    await expect(reading).rejects.toThrow('injected');
    expect(cache.bytes).toBe(0);
  });
});

describe('the cache of immutable objects', () => {
  it.each(['forget', 'forgetAll'] as const)('uses no data from before %s, even of a fetch in flight', async (evict) => {
    const { cache, requests } = openCache(MIB, { atOnce: false });
    const object = cache.object(generation, 1);
    const readChunks = () => [0, 2, 4].map((chunk) => read(object, chunk * CHUNK, CHUNK));
    const early = readChunks();
    requests[0]!.complete();
    cache[evict](generation, 1);
    requests[1]!.complete();
    expect(cache.bytes).toBe(0);
    const late = readChunks();
    expect(requests).toHaveLength(6);
    for (const request of requests.slice(2)) request.complete();
    await Promise.all([...early, ...late]);
    expect(cache.bytes).toBe(3 * CHUNK);
  });

  it("returns the store's content at any offset, and fetches it once", async () => {
    const { cache, fetched } = openCache(MIB);
    const object = cache.object(generation, 1);
    for (const bytes of [21 * CHUNK, 0]) {
      for (const [offset, length] of [
        [0, 1],
        [CHUNK - 1, 2],
        [15 * CHUNK + 17, 4 * CHUNK],
        [100, 16 * CHUNK],
        [20 * CHUNK + 512, 512],
      ] as const) {
        await read(object, offset, length);
      }
      expect(fetched()).toBe(bytes);
    }
  });

  it.each([1, 2, 3])('stays correct under concurrent reads, failures and removals (seed %i)', async (seed) => {
    const prng = new Prng(seed);
    const { cache, requests } = openCache(40 * CHUNK, { atOnce: false });
    const objects = Array.from({ length: 5 }, (_, at) => cache.object(generation, at % (2 + seed)));
    const failure = new ArchipelagoError('io-error', 'injected');
    const ends = objects.map(() => 0);
    const reads: Promise<unknown>[] = [];
    for (let step = 0; step < 1500; step++) {
      const at = prng.below(objects.length);
      const unit = [1, 512, CHUNK, CHUNK][prng.below(4)]!;
      const offset = prng.chance(0.5) ? ends[at]! % MIB : unit * prng.below((30 * CHUNK) / unit);
      const length = unit * (1 + prng.below(prng.chance(0.05) ? 80 : 6));
      ends[at] = offset + length;
      reads.push(read(objects[at]!, offset, length).catch((error) => (error === failure ? undefined : error)));
      while (requests.length > 0 && prng.chance(0.45))
        requests.splice(prng.below(requests.length), 1)[0]!.complete(prng.chance(0.05) ? failure : undefined);
      if (prng.chance(0.01)) cache.forget(generation, at);
      expect(cache.bytes).toBeLessThanOrEqual(40 * CHUNK);
    }
    for (const { complete } of requests) complete();
    expect((await Promise.all(reads)).filter((error) => error !== undefined)).toEqual([]);
  });

  it('fetches no more than random reads request, also in objects that clones share', async () => {
    const prng = new Prng(1);
    const { cache, fetched } = openCache(MIB);
    const objects = Array.from({ length: 8 }, (_, at) => cache.object(generation, at % 4));
    for (let count = 0; count < 3000; count++) await read(objects[count % 8]!, CHUNK * prng.below(512), CHUNK);
    expect(fetched()).toBeLessThan(3000 * CHUNK);
  });

  it('reads ahead of small sequential reads', async () => {
    const { cache, requests } = openCache(MIB);
    await scan(cache.object(generation, 1), 4 * MIB, CHUNK);
    expect(requests.length).toBeLessThan(64);
  });

  it.each([2, 5, 16, 100])('reads at most a quarter beyond a sequential run of %i chunks', async (chunks) => {
    const { cache, fetched } = openCache(MIB);
    await scan(cache.object(generation, 1), chunks * CHUNK, CHUNK);
    expect(fetched()).toBeLessThanOrEqual(1.25 * chunks * CHUNK);
  });

  it("fetches a large read in one operation into the caller's buffer, and caches it when it is repeated", async () => {
    const { cache, requests } = openCache(8 * MIB);
    const object = cache.object(generation, 1);
    for (const chunk of [3, 50, 200]) await read(object, chunk * CHUNK, CHUNK);
    const into = new Uint8Array(MIB);
    for (const [operations, cachedBytes] of [
      [1, 3 * CHUNK],
      [1, MIB],
      [0, MIB],
    ]) {
      requests.length = 0;
      await read(object, 0, MIB, into);
      expect(requests.map((request) => request.into === into)).toEqual(operations ? [true] : []);
      expect(cache.bytes).toBe(cachedBytes);
    }
    // This hit spans two slabs of the cache's memory.
    for (let round = 0; round < 3; round++) await read(object, 2 * CHUNK, 2 * MIB);
  });

  it.each([CHUNK, 32 * KIB, MIB])('fetches an image once for clones that read %i bytes at a time', async (length) => {
    const { cache, fetched } = openCache(8 * MIB);
    const clones = Array.from({ length: 4 }, () => cache.object(generation, 0));
    // Each clone is the only one with the second object open while it reads it.
    for (const clone of clones) {
      await scan(clone, MIB, length);
      const second = cache.object(generation, 1);
      await scan(second, MIB, length);
      second.release();
    }
    expect(fetched()).toBeLessThan(1.2 * 2 * MIB);
  });

  it.each([512, 64 * KIB, MIB])('keeps an image while a backup reads %i bytes at a time', async (length) => {
    const { cache, fetched } = openCache(512 * KIB);
    const boot = () => scan(cache.object(generation, 1), 256 * KIB, 64 * KIB);
    await boot();
    await boot();
    // The running volume has the object open too.
    cache.object(otherGeneration, 1);
    await scan(cache.object(otherGeneration, 1), MIB, length);
    fetched();
    await boot();
    expect(fetched()).toBe(0);
  });

  it('replaces an old image with a new one whose clones boot one after another', async () => {
    const { cache, fetched } = openCache(MIB);
    for (const image of [generation, otherGeneration]) {
      for (let clone = 0; clone < 3; clone++) {
        fetched();
        await scan(cache.object(image, 1), 768 * KIB, 64 * KIB);
      }
      expect(fetched()).toBe(0);
    }
  });

  it('shares a fetch between concurrent reads', async () => {
    const { cache, requests } = openCache(MIB, { atOnce: false });
    const reads = Array.from({ length: 50 }, () => read(cache.object(generation, 1), 0, 4 * CHUNK));
    reads.push(read(cache.object(generation, 1), 2 * CHUNK, 4 * CHUNK));
    expect(requests.map(({ offset, length }) => [offset, length])).toEqual([
      [0, 4 * CHUNK],
      [4 * CHUNK, 2 * CHUNK],
    ]);
    for (const { complete } of requests) complete();
    await Promise.all(reads);
  });

  it('never completes a call before it has returned', async () => {
    const object = openCache(MIB).cache.object(generation, 1);
    let completions = 0;
    const into = new Uint8Array(10);
    const waiter = { storeDone: () => void completions++ };
    expect(object.read(0, into, waiter)).toBe(false);
    expect(completions).toBe(0);
    await turn();
    expect(completions).toBe(1);
    expect(object.read(0, into, waiter)).toBe(true);
    expect(completions).toBe(1);
  });

  it('fails only the reads of a bad sector, not those that read ahead or share their fetch', async () => {
    const { cache, requests } = openCache(MIB, { atOnce: false });
    const object = cache.object(generation, 1);
    const bad = 20 * CHUNK;
    const settle = async (...reads: Promise<void>[]) => {
      for (const { offset, length, complete } of requests)
        complete(offset <= bad && bad < offset + length ? new ArchipelagoError('io-error', 'injected') : undefined);
      requests.length = 0;
      return (await Promise.allSettled(reads)).map(({ status }) => status);
    };
    for (let at = 0; at < bad; at += CHUNK) expect(await settle(read(object, at, CHUNK))).toEqual(['fulfilled']);
    const sharing = [read(object, bad, 2 * CHUNK), read(object, bad + CHUNK, CHUNK)];
    expect(await settle(...sharing)).toEqual(['rejected', 'fulfilled']);
  });

  it('reports a failure once to each waiter, and retries on the next read', async () => {
    const { cache, requests } = openCache(MIB, { atOnce: false });
    const object = cache.object(generation, 1);
    const failing = [read(object, 0, 10), read(object, 5, 2 * CHUNK)];
    const missing = new ArchipelagoError('not-found', 'gone');
    requests[0]!.complete(missing);
    requests[1]!.complete();
    expect(await Promise.allSettled(failing)).toEqual([
      { status: 'rejected', reason: missing },
      { status: 'rejected', reason: missing },
    ]);
    const again = read(object, 0, 10);
    requests[2]!.complete();
    await again;
    expect(requests).toHaveLength(3);
  });

  it('stays within its limit and evicts the least recently used chunk', async () => {
    const { cache, fetched } = openCache(4 * CHUNK);
    const object = cache.object(generation, 1);
    for (const chunk of [0, 1, 2, 3, 0, 4]) await read(object, chunk * CHUNK, 1);
    expect(cache.bytes).toBe(4 * CHUNK);
    fetched();
    for (const chunk of [0, 2, 3, 4]) await read(object, chunk * CHUNK, 1);
    expect(fetched()).toBe(0);
    await read(object, CHUNK, 1);
    expect(fetched()).toBe(CHUNK);
    await read(object, 0, 16 * CHUNK);
    expect(cache.bytes).toBe(4 * CHUNK);
  });

  it('releases the handles of an object, and keeps its chunks', async () => {
    const { cache, released, requests } = openCache(MIB);
    const [first, second] = [cache.object(generation, 1), cache.object(generation, 1)];
    await read(first, 0, 1);
    first.release();
    expect(released).toEqual([1]);
    second.release();
    expect(released).toEqual([1, 1]);
    expect(cache.isShared(generation)).toBe(false);
    await read(cache.object(generation, 1), 0, 1);
    expect(requests).toHaveLength(1);
  });

  it('reads from the store again after an object was removed', async () => {
    const { cache, requests } = openCache(4 * CHUNK);
    const object = cache.object(generation, 1);
    await read(object, 0, 2 * CHUNK);
    cache.forget(generation, 1);
    expect(cache.bytes).toBe(0);
    await read(object, 0, 1);
    expect(requests).toHaveLength(2);
  });

  it('distinguishes names that differ only beyond 32 bits', async () => {
    const { cache, requests } = openCache(MIB);
    for (const name of [7, 7 + 2 ** 32]) await read(cache.object(name as Generation, 1), 0, 1);
    expect(requests).toHaveLength(2);
  });

  it('asks the store whether an object exists', async () => {
    const { cache, requests } = openCache(MIB);
    const object = cache.object(generation, 1);
    await read(object, 0, 0);
    await read(object, 0, 0);
    expect(requests).toHaveLength(2);
  });
});
