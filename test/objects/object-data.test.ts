/** Writing object data to the store, and reading it back. */

import { createHash } from 'node:crypto';
import fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, type Generation, isZero } from '../../src/base/index.ts';
import { type NodeStore, openMemoryStore, storeCall } from '../../src/blocker/index.ts';
import { PageCache } from '../../src/mapper/index.ts';
import { BLOCK_BYTES } from '../../src/objects/core/pieces.ts';
import { DiskBlocks } from '../../src/objects/data/disk-blocks.ts';
import { ObjectData, type WrittenObject } from '../../src/objects/data/object-data.ts';
import { NO_INDEX, runsOfUpload, TARGET } from './support.ts';

const MIB = 1 << 20;

let store: NodeStore;
let clock: ManualClock;
let open: Set<number>;
let given: number;
let data: ObjectData;

beforeEach(() => {
  store = openMemoryStore();
  clock = new ManualClock();
  open = new Set();
  given = 0;
  data = dataOf(64 * MIB);
});

function dataOf(uploadBytes: number): ObjectData {
  const names = {
    take: async () => {
      open.add(++given);
      return given as Generation;
    },
    release: (generation: Generation) => void open.delete(generation),
  };
  return new ObjectData({ index: NO_INDEX, blockStore: store, names, clock, uploadBytes, pageCache: new PageCache() });
}

/** All blocks differ, because the block size is not a multiple of the pattern's length. */
const bytes = (length: number, seed = 1) =>
  Buffer.alloc(
    length,
    Uint8Array.from({ length: 1009 }, (_, at) => (at * 7 + seed) % 251),
  );
async function* inPieces(content: Uint8Array, pieceBytes = 100_000): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < content.byteLength; at += pieceBytes) yield content.subarray(at, at + pieceBytes);
}
const put = (content: Uint8Array, length: number | null = content.byteLength) =>
  data.write(inPieces(content), length, async (written) => written, TARGET) as Promise<WrittenObject>;
async function readOf(written: WrittenObject, start = 0, end = written.size): Promise<Buffer> {
  const pieces: Uint8Array[] = [];
  for await (const piece of data.read(written, start, end)) pieces.push(Buffer.from(piece));
  return Buffer.concat(pieces);
}

/** Runs all operations that are ready to continue. */
const settled = async () => {
  for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
};

describe('an upload', () => {
  it('is split into blocks, and any range of it can be read', async () => {
    const content = bytes(2 * BLOCK_BYTES + 12_345);
    const written = await put(content);
    expect(written).toMatchObject({
      size: content.byteLength,
      blockBytes: BLOCK_BYTES,
      etag: createHash('md5').update(content).digest('hex'),
    });
    expect(runsOfUpload(written)).toEqual([{ generation: written.generation, first: 0, count: 3 }]);
    await fc.assert(
      fc.asyncProperty(fc.nat(content.byteLength), fc.nat(3 * MIB), async (start, length) => {
        const end = Math.min(start + length, content.byteLength);
        expect((await readOf(written, start, end)).equals(content.subarray(start, end))).toBe(true);
      }),
      { numRuns: 30 },
    );
  });

  it('shares a generation if it is small, and otherwise has its own from block 0', async () => {
    const [small, , next] = [await put(bytes(10)), await put(bytes(0)), await put(bytes(BLOCK_BYTES + 1))];
    expect(runsOfUpload(next)).toEqual([{ generation: small.generation, first: 1, count: 2 }]);
    const unknown = await put(bytes(BLOCK_BYTES + 1), null);
    expect(unknown.generation).not.toBe(small.generation);
    expect(runsOfUpload(unknown)).toEqual([{ generation: unknown.generation, first: 0, count: 2 }]);
    expect(runsOfUpload(await put(bytes(7), null))).toEqual([{ generation: small.generation, first: 3, count: 1 }]);
    const empty = await put(bytes(0), null);
    expect(empty).toMatchObject({ pieces: [], size: 0, generation: small.generation });
    expect([...open]).toEqual([small.generation]);
    clock.advance(60_000);
    expect([...open]).toEqual([]);
    expect((await put(bytes(1))).generation).toBeGreaterThan(small.generation);
  });

  it('holds its generation open until it is committed', async () => {
    let commit: () => void = () => undefined;
    const under = data.write(
      inPieces(bytes(5)),
      5,
      () => new Promise<object>((resolve) => (commit = () => resolve({}))),
      TARGET,
    );
    await settled();
    clock.advance(120_000);
    expect(open.size).toBe(1);
    commit();
    await under;
    expect(open.size).toBe(0);
  });

  it('gets a new generation after the owner has closed the previous one', async () => {
    const generations: number[] = [];
    const refused = () =>
      data.write(
        inPieces(bytes(5)),
        5,
        async ({ generation }) => {
          generations.push(generation);
          return { refused: 'closed' as const };
        },
        TARGET,
      );
    expect(await refused()).toEqual({ refused: 'closed' });
    await refused();
    expect(generations).toEqual([1, 2]);
  });

  it('is not committed if its body differs from the declared length', async () => {
    let commits = 0;
    for (const said of [9, 11, BLOCK_BYTES + 5]) {
      const written = data.write(inPieces(bytes(10)), said, async () => ({ commits: ++commits }), TARGET);
      await expect(written, String(said)).rejects.toMatchObject({ code: 'invalid-argument' });
    }
    expect(commits).toBe(0);
    expect((await put(bytes(10))).size, 'the memory was released').toBe(10);
  });

  it('fails if the store fails, and releases its resources', async () => {
    data = dataOf(2 * BLOCK_BYTES);
    const writeBlock = store.writeBlock.bind(store);
    store.writeBlock = () => Promise.reject(new ArchipelagoError('no-space', 'planted'));
    for (let again = 0; again < 3; again++)
      await expect(put(bytes(3 * BLOCK_BYTES))).rejects.toMatchObject({ code: 'no-space' });
    store.writeBlock = writeBlock;
    expect((await put(bytes(3 * BLOCK_BYTES))).size).toBe(3 * BLOCK_BYTES);
  });
});

describe('concurrent uploads', () => {
  it('wait for memory in order, and all complete', async () => {
    data = dataOf(3 * BLOCK_BYTES);
    let [inFlight, most] = [0, 0];
    const writeBlock = store.writeBlock.bind(store);
    store.writeBlock = async (generation, index, block) => {
      inFlight += block.byteLength;
      most = Math.max(most, inFlight);
      await new Promise(setImmediate);
      await writeBlock(generation, index, block);
      inFlight -= block.byteLength;
    };
    const contents = [1, 2, 3, 4, 5, 6].map((seed) => bytes(2 * BLOCK_BYTES + seed, seed));
    const written = await Promise.all(contents.map((content) => put(content)));
    for (const [place, content] of contents.entries())
      expect((await readOf(written[place]!)).equals(content)).toBe(true);
    expect(most).toBeLessThanOrEqual(3 * BLOCK_BYTES);
  });

  it('do not wait indefinitely for a very slow client', async () => {
    data = dataOf(BLOCK_BYTES);
    let send: (result: IteratorResult<Uint8Array>) => void = () => undefined;
    const body = {
      [Symbol.asyncIterator]: () => ({
        next: () => new Promise<IteratorResult<Uint8Array>>((resolve) => (send = resolve)),
      }),
    };
    const slow = data.write(body, null, async (written) => written, TARGET);
    const outcome = expect(slow).rejects.toMatchObject({ code: 'unavailable' });
    for (let piece = 0; piece < 4; piece++) {
      await settled();
      send({ value: bytes(100), done: false });
      if (piece === 1) void put(bytes(BLOCK_BYTES)).then(({ size }) => expect(size).toBe(BLOCK_BYTES));
      clock.advance(20_000);
    }
    await outcome;
  });
});

describe('an unpacked disk', () => {
  it('stores each block at its index, and no blocks for zeros', async () => {
    const pieces = fc.array(fc.tuple(fc.boolean(), fc.integer({ min: 1, max: 6 * MIB })), {
      minLength: 1,
      maxLength: 6,
    });
    await fc.assert(
      fc.asyncProperty(pieces, async (steps) => {
        const generation = ++given as Generation;
        const disk = new DiskBlocks(store, generation);
        const expected: Buffer[] = [];
        for (const [isData, length] of steps) {
          const content = isData ? bytes(length) : Buffer.alloc(length);
          expected.push(content);
          await (isData ? disk.write(content) : disk.zero(length));
        }
        const { size, blocks } = await disk.finish();
        const whole = Buffer.concat(expected);
        expect(size).toBe(whole.byteLength);
        const there = new Set(
          blocks.flatMap(({ first, count }) => Array.from({ length: count }, (_, place) => first + place)),
        );
        for (let index = 0; index * BLOCK_BYTES < size; index++) {
          const wanted = whole.subarray(index * BLOCK_BYTES, (index + 1) * BLOCK_BYTES);
          expect(there.has(index), `block ${index}`).toBe(!isZero(wanted));
          if (there.has(index)) expect(wanted.equals(await blockOf(generation, index, wanted.byteLength))).toBe(true);
        }
      }),
      { numRuns: 20 },
    );
  });
});

async function blockOf(generation: Generation, index: number, length: number): Promise<Buffer> {
  const object = store.immutableObject(generation, index);
  const found = Buffer.alloc(length, 1);
  await storeCall((waiter) => object.read(0, found, waiter));
  object.release();
  return found;
}
