/** The order of an upload's steps, its generations, and the reads of a download. */
import { beforeEach, describe, expect, it } from 'vitest';
import { ArchipelagoError, AssertionFailure, type Generation, type VolumeId } from '../../../src/base/index.ts';
import { type BlockStore, type NodeStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { DigestThreads } from '../../../src/objects/data/digest-threads.ts';
import { ObjectData, type WrittenObject } from '../../../src/objects/data/object-data.ts';
import { Interceptor, NO_INDEX, runsOfUpload, settle, stateOf, TARGET, TestClock } from '../support.ts';

const KIB = 1 << 10;
const MIB = 1 << 20;
const BLOCK = Buffer.alloc(BLOCK_BYTES, 1);

let store: NodeStore;
let calls: Interceptor;
let released: number[];
let openHandles: number;
let data: ObjectData;

beforeEach(() => start('memory', 2));

function start(kind: BlockStore['kind'], uploadBlocks: number, threads?: DigestThreads): void {
  let last = 0;
  [store, calls, released, openHandles] = [openMemoryStore(), new Interceptor(), [], 0];
  const blockStore: BlockStore = Object.assign(Object.create(store), {
    kind,
    // The uploads of this file are never read, so their bytes need not be stored.
    writeBlock: (_: Generation, index: number) => calls.run(`write ${index}`, () => undefined),
    immutableObject: (generation: Generation, index: number) => {
      openHandles++;
      return Object.assign(store.immutableObject(generation, index), { release: () => void openHandles-- });
    },
  });
  const names = {
    take: () => calls.run('take', () => ++last as Generation),
    release: (each: Generation) => void released.push(each),
  };
  data = new ObjectData({
    index: NO_INDEX,
    blockStore,
    names,
    ...(threads && { threads }),
    clock: new TestClock(),
    uploadBytes: uploadBlocks * BLOCK_BYTES,
    pageCache: new PageCache(),
  });
}

/** A body of that many ones, which ends with `error` if there is one. */
async function* ones(length: number, error?: Error): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < length; at += BLOCK_BYTES) yield BLOCK.subarray(0, Math.min(BLOCK_BYTES, length - at));
  if (error) throw error;
}
const commit = (written: WrittenObject) => calls.run('commit', () => written);
const put = (size: number, length: number | null = size) =>
  data.write(ones(size), length, commit, TARGET) as Promise<WrittenObject>;

const threads = Object.assign(new DigestThreads(), {
  openBody: () => ({ add: async () => '', close: () => undefined }),
});

describe.each([
  ['to RADOS', 'rados', undefined],
  ['to files with hashing threads', 'file', threads],
] as const)('an upload %s', (_, kind, used) => {
  it.each([
    [3, 32],
    [1, 3],
  ])('has %i writes in flight with memory for %i blocks, and commits after all', async (writes, blocks) => {
    start(kind, blocks, used);
    const resume = calls.hold('write 0');
    const upload = put(5 * BLOCK_BYTES);
    await settle();
    expect(calls.started).toEqual(['take', 'write 0', 'write 1', 'write 2'].slice(0, 1 + writes));
    resume();
    expect(runsOfUpload(await upload)).toMatchObject([{ count: 5 }]);
  });
});

describe('an upload', () => {
  it('writes one block at a time, and commits only after the last write', async () => {
    const [first, second] = [calls.hold('write 0'), calls.hold('write 1')];
    const upload = put(BLOCK_BYTES + 1);
    await settle();
    expect(calls.started).toEqual(['take', 'write 0']);
    first();
    await settle();
    expect(calls.started).toEqual(['take', 'write 0', 'write 1']);
    second();
    expect(await upload).toMatchObject({ size: 4 * MIB + 1, blockBytes: 4 * MIB });
    expect(calls.count('commit')).toBe(1);
  });

  it.each(['take', 'write 0', 'write 1', 'commit'])(
    'fails with %s, and returns its generation and memory',
    async (call) => {
      calls.fail(call);
      await expect(put(BLOCK_BYTES + 1, null)).rejects.toMatchObject({ code: 'io-error' });
      expect(calls.started.at(-1)).toBe(call);
      expect(released).toEqual(call === 'take' ? [] : [1]);
      const resume = calls.hold('take');
      const others = [put(BLOCK_BYTES, null), put(BLOCK_BYTES, null)];
      await settle();
      expect(calls.count('take'), 'two more uploads get a block of memory each').toBe(3);
      resume();
      await Promise.all(others);
    },
  );

  it('keeps its buffer and generation until a write in flight has ended, when the client disconnects', async () => {
    const resume = calls.hold('write 0');
    const upload = data.write(
      ones(BLOCK_BYTES, new ArchipelagoError('unavailable', 'the client has disconnected')),
      null,
      commit,
      TARGET,
    );
    expect([await stateOf(upload), released]).toEqual(['pending', []]);
    resume();
    expect([await stateOf(upload), released, calls.count('commit')]).toEqual(['unavailable', [1], 0]);
  });

  it('has cancelled its body when it reports a failure', async () => {
    async function* body() {
      try {
        yield* ones(2 * BLOCK_BYTES);
      } finally {
        await calls.run('cancel', () => undefined);
      }
    }
    calls.fail('take');
    const resume = calls.hold('cancel');
    const upload = data.write(body(), null, commit, TARGET);
    expect([await stateOf(upload), calls.count('cancel')]).toEqual(['pending', 1]);
    resume();
    expect(await stateOf(upload)).toBe('io-error');
  });

  it('causes no unhandled rejection when a write fails while the client is slow', async () => {
    const unhandled: unknown[] = [];
    const record = (error: unknown) => unhandled.push(error);
    async function* slow() {
      yield BLOCK;
      await settle();
    }
    calls.fail('write 0');
    process.on('unhandledRejection', record);
    try {
      await expect(data.write(slow(), null, commit, TARGET)).rejects.toMatchObject({ code: 'io-error' });
    } finally {
      process.off('unhandledRejection', record);
    }
    expect(unhandled).toEqual([]);
  });

  it('shares a generation up to four blocks, and gets its own above that', async () => {
    const [small, large, next] = [await put(4 * BLOCK_BYTES), await put(4 * BLOCK_BYTES + 1), await put(1)];
    expect([small, large, next].flatMap(runsOfUpload)).toEqual([
      { generation: 1, first: 0, count: 4 },
      { generation: 2, first: 0, count: 5 },
      { generation: 1, first: 4, count: 1 },
    ]);
    expect(released).toEqual([2]);
  });

  it('keeps the shared generation after a failure or a refusal for another reason', async () => {
    await data.write(ones(1), 1, async () => ({ refused: 'unmet' as const }), TARGET);
    calls.fail('commit');
    await expect(put(1)).rejects.toMatchObject({ code: 'io-error' });
    expect(runsOfUpload(await put(1))).toEqual([{ generation: 1, first: 2, count: 1 }]);
  });

  it('has a unique id, as has a copy, which uses no block ids', async () => {
    const copy = () => data.copy(async (names) => names) as Promise<WrittenObject>;
    const all = [await put(1), await copy(), await copy(), await put(1)];
    expect(new Set(all.map(({ upload }) => upload)).size).toBe(4);
    for (const names of all)
      expect(names).toMatchObject({ generation: 1, upload: expect.stringMatching(/^[\w-]{16}$/) });
    expect(runsOfUpload(all[3]!)).toEqual([{ generation: 1, first: 1, count: 1 }]);
  });
});

describe('the generation of an unpacked image', () => {
  it('is exclusive, and is released when the work has succeeded or failed', async () => {
    await put(1);
    const work = (generation: Generation) => calls.run('work', () => generation);
    const resume = calls.hold('work');
    const owned = data.withGeneration(work);
    expect([await stateOf(owned), released]).toEqual(['pending', []]);
    resume();
    expect([await owned, released]).toEqual([2, [2]]);
    calls.fail('work');
    expect([await stateOf(data.withGeneration(work)), released]).toEqual(['io-error', [2, 3]]);
  });
});

describe('a download', () => {
  const run = (generation: number, first: number, count: number) => ({
    generation: generation as Generation,
    first,
    count,
  });
  const text = { size: 14, blockBytes: 4, blocks: [run(5, 7, 2), run(3, 1, 1), run(9, 0, 1)] };
  const large = { size: BLOCK_BYTES, blockBytes: BLOCK_BYTES, blocks: [run(3, 1, 1)] };

  beforeEach(async () => {
    for (const [generation, index, content] of [
      [5, 7, 'abcd'],
      [5, 8, 'efgh'],
      [3, 1, 'ijkl'],
      [9, 0, 'mn'],
    ] as const)
      await store.writeBlock(generation as Generation, index, Buffer.from(content));
  });

  /** Looks at each piece only when the read of the next one has finished, as a slow client does. */
  async function piecesOf(...request: Parameters<ObjectData['read']>): Promise<string[]> {
    const pieces: string[] = [];
    for await (const piece of data.read(...request)) {
      await settle();
      pieces.push(Buffer.from(piece).toString());
    }
    return pieces;
  }

  it('follows the runs of blocks, and releases each handle', async () => {
    expect(await piecesOf(text, 0, 14)).toEqual(['abcd', 'efgh', 'ijkl', 'mn']);
    expect(await piecesOf(text, 3, 13)).toEqual(['d', 'efgh', 'ijkl', 'm']);
    expect(await piecesOf(text, 8, 8)).toEqual([]);
    expect(openHandles).toBe(0);
  });

  it('fails on a missing block', async () => {
    await store.remove('object', [{ generation: 5 as Generation, index: 8 }]);
    await expect(piecesOf(text, 0, 14)).rejects.toBeInstanceOf(ArchipelagoError);
    expect(openHandles).toBe(0);
    await expect(piecesOf({ ...text, size: 20 }, 16, 20)).rejects.toThrow(AssertionFailure);
  });

  it('of a snapshot copy reads the snapshot', async () => {
    const copy = { size: MIB, blockBytes: MIB, blocks: [], snapshot: { id: 1 as VolumeId, root: null } };
    expect(await piecesOf(copy, 2, 5)).toEqual(['\0\0\0']);
  });

  it('reads aligned pieces of 1 MiB into two buffers', async () => {
    const buffers = new Set<ArrayBufferLike>();
    for await (const { buffer } of data.read(large, 0, BLOCK_BYTES)) buffers.add(buffer);
    expect(buffers.size).toBe(2);
    const lengths: number[] = [];
    for await (const { byteLength } of data.read(large, MIB - 5, 2 * MIB + 7)) lengths.push(byteLength);
    expect(lengths).toEqual([5, MIB, 7]);
  });

  it.each(['rados', 'file'] as const)('has several reads in flight on a %s store', async (kind) => {
    start(kind, 2);
    await store.writeBlock(large.blocks[0]!.generation, large.blocks[0]!.first, BLOCK);
    const buffers = new Set<ArrayBufferLike>();
    for await (const { buffer } of data.read(large, 0, BLOCK_BYTES)) buffers.add(buffer);
    expect(buffers.size).toBe(4);
  });

  it('uses smaller pieces while there are many downloads, to bound their memory', async () => {
    const others: AsyncGenerator<Uint8Array>[] = [];
    const pieceBytesAmong = async (downloads: number) => {
      while (others.length < downloads - 1) {
        others.push(data.read(text, 0, 1));
        await others.at(-1)?.next();
      }
      while (others.length > downloads - 1) await others.pop()?.return(undefined);
      for await (const piece of data.read(large, 0, MIB)) return piece.byteLength;
      return 0;
    };
    expect(await pieceBytesAmong(128)).toBe(MIB);
    expect(await pieceBytesAmong(129)).toBe(512 * KIB);
    expect(await pieceBytesAmong(2049)).toBe(128 * KIB);
    expect(await pieceBytesAmong(1)).toBe(MIB);
  });
});
