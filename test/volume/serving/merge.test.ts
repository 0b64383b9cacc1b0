/**
 * The merge of partial blocks, step by step: what it copies, when, and its order relative to syncs, records, snapshot
 * points and guest I/O.
 */
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import {
  ArchipelagoError,
  type Epoch,
  type Generation,
  type PageRef,
  silentLog,
  type VolumeId,
} from '../../../src/base/index.ts';
import { openMemoryStore, type WritableBlockObject } from '../../../src/blocker/index.ts';
import { OpenMap, PARTIAL, PageCache } from '../../../src/mapper/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type IoKind, VolumeIo } from '../../../src/volume/device.ts';
import { Lease } from '../../../src/volume/lease.ts';
import { createSuccessorPolicy } from '../../../src/volume/merge/policy.ts';
import { ClockedMergeRateLimiter } from '../../../src/volume/serving/merge-rate-limiter.ts';
import { ServedVolume } from '../../../src/volume/serving/served-volume.ts';

const BLOCK = 4 << 20;
const SUB = 64 << 10;
const BLOCKS = 4;
const STEP = 4 * SUB;

class Io extends VolumeIo {
  private readonly ended: (error: unknown) => void;

  constructor(ended: (error: unknown) => void) {
    super();
    this.ended = ended;
  }

  override done(error: unknown): void {
    this.ended(error);
  }
}

/** A clone of a full volume, whose merge steps the test controls. */
class Clone {
  readonly store = openMemoryStore();
  readonly log: string[] = [];
  private waits: (() => void)[] = [];
  map!: OpenMap;
  served!: ServedVolume;

  static async make(): Promise<Clone> {
    const clone = new Clone();
    await clone.open(1, null);
    for (let index = 0; index < BLOCKS; index++) await clone.write(index * BLOCK, BLOCK, 1);
    const root = await clone.cut(2);
    await clone.open(3, root);
    return clone;
  }

  private async open(id: number, initialRoot: PageRef | null): Promise<void> {
    const [volume, epoch, blockStore] = [id as VolumeId, 1 as Epoch, this.store];
    const takeover = await blockStore.takeOver(volume, epoch, false);
    const naming = { generation: id as Generation };
    this.map = await OpenMap.open({
      blockStore,
      takeover,
      volume,
      epoch,
      initialRoot,
      naming,
      bootId: 'b',
      cache: new PageCache(),
      log: silentLog,
    });
    const lease = new Lease(new ManualClock());
    lease.extend(Number.POSITIVE_INFINITY);
    const turn = () => new Promise<void>((resolve) => this.waits.push(resolve));
    this.served = new ServedVolume({
      blockStore,
      pages: this.map.pages,
      owned: { map: this.map, epoch, lease },
      sizeBytes: BLOCKS * BLOCK,
      blockSizeBytes: BLOCK,
      recordsContentRoots: () => true,
      mergePolicy: {
        rateLimiter: { take: turn, pause: turn },
        select: async (candidates) => candidates,
        forgetUser: () => false,
        hasSpaceFor: async () => true,
        releaseBases: async () => undefined,
      },
    });
  }

  async cut(generation: number): Promise<PageRef | null> {
    await this.served.stopAdmitting();
    const { root, durable } = await this.map.createSnapshotPoint(generation as Generation);
    this.served.forgetBlocks();
    this.served.resumeAdmitting();
    await durable;
    return root;
  }

  /** Runs some steps of the merge. Returns false if the merge is not waiting for one. */
  async turns(count: number): Promise<boolean> {
    for (let i = 0; i < count; i++) {
      if (this.waits.length === 0) return false;
      this.waits.shift()?.();
      for (let j = 0; j < 5; j++) await new Promise((resolve) => setImmediate(resolve));
    }
    return this.waits.length > 0;
  }

  private submit(kind: IoKind, offset: number, data: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      const io = new Io((error) => (error ? reject(error) : resolve()));
      Object.assign(io, { kind, offset, length: data.byteLength, data });
      this.served.submit(io);
    });
  }

  write(offset: number, length: number, value: number): Promise<void> {
    return this.submit(IO_WRITE, offset, new Uint8Array(length).fill(value));
  }

  zero(offset: number, length: number): Promise<void> {
    return this.submit(IO_ZERO, offset, new Uint8Array(length));
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const data = new Uint8Array(length).fill(0xee);
    await this.submit(IO_READ, offset, data);
    return data;
  }

  get partial(): number[] {
    return Array.from({ length: BLOCKS }, (_, index) => index).filter(
      (index) => this.map.pages.generationOf(index) === PARTIAL,
    );
  }

  /** The content of the clone's block, where it differs from the base. */
  async differs(index: number): Promise<number[]> {
    const data = await this.read(index * BLOCK, BLOCK);
    return Array.from({ length: BLOCK / SUB }, (_, sub) => sub).filter((sub) =>
      data.subarray(sub * SUB, (sub + 1) * SUB).some((byte) => byte !== 1),
    );
  }
}

test('a change stays dirty against the base during a merge, which then widens it to its block', async () => {
  const clone = await Clone.make();
  const base = await clone.cut(4);
  await clone.write(BLOCK + SUB, 512, 2);
  const lengths = async () => (await clone.served.extents(0, 3 * BLOCK, 9, base)).map(({ lengthBytes }) => lengthBytes);
  await clone.turns(5);
  expect(await lengths()).toEqual([BLOCK + SUB, SUB, 2 * BLOCK - 2 * SUB]);
  await clone.turns(100);
  expect(await lengths()).toEqual([BLOCK, BLOCK, BLOCK]);
});

test('the first change after a merge waits until the end of the content roots is durable', async () => {
  const clone = await Clone.make();
  await clone.write(BLOCK, 512, 2);
  const root = await clone.cut(4);
  while (await clone.turns(1));
  expect([clone.partial, clone.map.contentRoots]).toEqual([[], [root]]);
  const synced = Promise.withResolvers<void>();
  const flush = vi.spyOn(clone.map, 'flush').mockRejectedValueOnce(new ArchipelagoError('io-error', 'no sync'));
  await expect(clone.write(BLOCK + SUB, 512, 3)).rejects.toThrow('no sync');
  flush.mockReturnValueOnce(synced.promise);
  const writes = [2, 3].map((sub) => clone.write(BLOCK + sub * SUB, 512, 3));
  await vi.waitFor(() => expect(flush).toHaveBeenCalledTimes(2));
  expect([await clone.differs(1), clone.map.contentRoots]).toEqual([[0], []]);
  synced.resolve();
  await Promise.all(writes);
  await clone.write(BLOCK + 4 * SUB, 512, 3);
  expect([await clone.differs(1), flush.mock.calls.length]).toEqual([[0, 2, 3, 4], 2]);
});

test('a block is merged once it is idle, not while it gains sub-blocks', async () => {
  const clone = await Clone.make();
  await clone.write(BLOCK, 512, 2);
  // The first scan only notes that the block is new, as does each later scan that finds it changed.
  for (let walk = 0; walk < 3; walk++) {
    await clone.turns(1);
    await clone.write(BLOCK + (walk + 2) * SUB, 512, 2);
    expect(clone.partial).toEqual([1]);
  }
  await clone.turns(2);
  expect(clone.partial).toEqual([1]);
  while (await clone.turns(1));
  expect(clone.partial).toEqual([]);
  expect(clone.served.mergedBlocks).toBe(1);
  expect(await clone.differs(1)).toEqual([0, 2, 3, 4]);
  expect(await clone.differs(0)).toEqual([]);
  // It is independent now: overwriting in place changes no entry.
  const blocks = clone.map.pages.generationOf(1);
  await clone.write(BLOCK + 50 * SUB, 512, 3);
  expect(clone.map.pages.generationOf(1)).toBe(blocks);
});

test('guest writes during a merge are kept, before and after their sub-block is copied', async () => {
  const clone = await Clone.make();
  await clone.write(0, 512, 2);
  await clone.turns(1 + 1 + 4);
  for (const sub of [3, 10, 30, 63]) await clone.write(sub * SUB + 100, 512, 3);
  await clone.turns(2);
  await clone.write(4 * SUB, 3 * SUB, 4);
  while (await clone.turns(1));
  expect(clone.partial).toEqual([]);
  expect(await clone.differs(0)).toEqual([0, 3, 4, 5, 6, 10, 30, 63]);
  expect((await clone.read(63 * SUB + 99, 2)).join()).toBe('1,3');
});

/** Merges as a standby does before the snapshot of a replica. */
const mergeNow = (clone: Clone, blocks: number[], context: Partial<Parameters<typeof createSuccessorPolicy>[0]> = {}) =>
  clone.served.merger!.mergeNow(blocks, createSuccessorPolicy({ blockStore: clone.store, ...context }, 'default'));

test('a replica merges only the named blocks, and only their mostly dead sources', async () => {
  const clone = await Clone.make();
  for (const [index, subs] of [40, 20, 40].entries()) await clone.write(index * BLOCK, subs * SUB, 2);
  expect(await mergeNow(clone, [0, 0, 1, 3])).toBe(1);
  expect(clone.partial).toEqual([1, 2]);
  expect(await clone.differs(0)).toEqual([...Array(40).keys()]);
});

test('a replica keeps a damaged source, and merges nothing in a full store', async () => {
  const clone = await Clone.make();
  await clone.write(0, 40 * SUB, 2);
  const status = async () => ({ ...(await clone.store.status()), availableBytes: BLOCK });
  expect(await mergeNow(clone, [0], { isOnDamageRecord: () => true })).toBe(0);
  expect(await mergeNow(clone, [0], { blockStore: Object.create(clone.store, { status: { value: status } }) })).toBe(0);
  expect(await mergeNow(clone, [0])).toBe(1);
});

test('a replica keeps a source that has lost only holes', async () => {
  const clone = await Clone.make();
  await clone.zero(0, BLOCK);
  await clone.write(40 * SUB, 24 * SUB, 1);
  await clone.cut(4);
  await clone.write(0, 40 * SUB, 2);
  expect([clone.partial, await mergeNow(clone, [0])]).toEqual([[0], 0]);
});

test('a replica leaves a block to the scan that is merging it', async () => {
  const clone = await Clone.make();
  await clone.write(0, 40 * SUB, 2);
  await clone.turns(4);
  expect([await mergeNow(clone, [0]), clone.partial]).toEqual([0, [0]]);
  while (await clone.turns(1));
  expect(clone.partial).toEqual([]);
  expect(await clone.differs(0)).toEqual([...Array(40).keys()]);
});

/** Returns the prototype of all block objects. Other files share it, so `write` is restored after the test. */
function patchableWrites(clone: Clone) {
  const objects = Object.getPrototypeOf(clone.map.store.object(3 as Generation, 0)) as WritableBlockObject;
  const { write } = objects;
  onTestFinished(() => {
    objects.write = write;
  });
  return { objects, write };
}

test('copies are synced before the entry is recorded as plain', async () => {
  const clone = await Clone.make();
  await clone.write(0, 512, 2);
  const { store } = clone.map;
  const log: string[] = [];
  const [sync, append] = [store.sync.bind(store), store.appendJournal.bind(store)];
  const { objects, write } = patchableWrites(clone);
  objects.write = function (...call) {
    log.push('copy');
    return write.apply(this, call);
  };
  store.sync = async () => {
    await sync();
    log.push('synced');
  };
  store.appendJournal = (...call) => {
    // A record of a plain entry makes the frame longer than a sync marker alone.
    if (call[2].byteLength > 50) log.push('record');
    return append(...call);
  };
  while (await clone.turns(1));
  expect(clone.partial).toEqual([]);
  const copies = log.lastIndexOf('copy');
  expect(copies).toBeGreaterThan(10);
  expect(log.slice(copies + 1)).toEqual(['synced', 'record']);
});

// Counterexample: a write fails halfway, over data that the merge has copied. Its client reads the old data; then the
// block is merged, and the write appears.
test('sub-blocks that a failed change may have overwritten are copied again', async () => {
  const clone = await Clone.make();
  await clone.write(0, 512, 2);
  await clone.turns(1 + 1 + 4);
  const { objects, write } = patchableWrites(clone);
  objects.write = function (offset, data, waiter) {
    objects.write = write;
    write.call(this, offset, data, { storeDone: () => undefined });
    queueMicrotask(() => waiter.storeDone(new ArchipelagoError('no-space', 'told too late')));
    return false;
  };
  await expect(clone.write(SUB, 512, 3)).rejects.toMatchObject({ code: 'no-space' });
  expect(await clone.differs(0)).toEqual([0]);
  while (await clone.turns(1));
  expect(clone.partial).toEqual([]);
  expect(await clone.differs(0)).toEqual([0]);
});

test('a snapshot ends the merge into an object that it shares', async () => {
  const clone = await Clone.make();
  await clone.write(0, 512, 2);
  await clone.turns(1 + 1 + 5);
  await clone.cut(9);
  const { usedBytes } = await clone.store.status();
  await clone.turns(1);
  expect((await clone.store.status()).usedBytes).toBe(usedBytes);
  expect(clone.partial).toEqual([0]);
  // The policy selects the block again, and the merge starts over in a new object.
  while (await clone.turns(1));
  expect(clone.map.pages.generationOf(0)).toBe(9);
  expect(await clone.differs(0)).toEqual([0]);
});

test('a first write discards the merge of a block that is shared again, because both use one object', async () => {
  const clone = await Clone.make();
  await clone.write(0, 512, 2);
  await clone.cut(9);
  await clone.turns(1 + 1 + 5);
  await clone.write(BLOCK / 2, 512, 3);
  while (await clone.turns(1));
  expect(clone.partial).toEqual([]);
  expect(await clone.differs(0)).toEqual([0, 32]);
});

test('a read within the base of a partial block completes synchronously', async () => {
  const clone = await Clone.make();
  await clone.write(SUB, 512, 2);
  let completed = 0;
  const io = Object.assign(new Io(() => completed++), { kind: IO_READ, offset: 2 * SUB, length: 2 * SUB });
  io.data = new Uint8Array(io.length);
  clone.served.submit(io);
  expect([completed, io.data[0], io.data.at(-1)]).toEqual([1, 1, 1]);
  expect((await clone.read(SUB - 1, 2)).join()).toBe('1,2');
});

test('a failed write to a partial block that is shared again changes nothing, and can be retried', async () => {
  const clone = await Clone.make();
  for (const sub of [0, 5]) await clone.write(sub * SUB, 512, 2);
  await clone.cut(9);
  vi.spyOn(clone.map, 'recordChange').mockRejectedValueOnce(new ArchipelagoError('no-space', 'full'));
  await expect(clone.write(9 * SUB, 512, 3)).rejects.toMatchObject({ code: 'no-space' });
  expect(await clone.differs(0)).toEqual([0, 5]);
  await clone.write(7 * SUB - 256, 512, 3);
  expect(clone.map.pages.entryOf(0)!.sources.map(({ generation }) => generation)).toEqual([9, 3, 1]);
  while (await clone.turns(1));
  expect(await clone.differs(0)).toEqual([0, 5, 6, 7]);
});

test('a write that joins a copy-on-write survives the zeroing of the rest of its block', async () => {
  const clone = await Clone.make();
  await clone.zero(2 * SUB, SUB);
  // The second write continues the first, and ends in the zeroed sub-block.
  await Promise.all([clone.write(SUB, 512, 2), clone.write(SUB + 512, SUB, 3)]);
  await clone.zero(0, 2 * SUB);
  await clone.zero(3 * SUB, BLOCK - 3 * SUB);
  expect((await clone.read(2 * SUB + 511, 2)).join()).toBe('3,0');
});

test('an object that was never written causes no scan', async () => {
  const clone = await Clone.make();
  await clone.read(0, 512);
  expect(await clone.turns(1)).toBe(false);
});

test('the rate limit is per process, and unused time does not accumulate', async () => {
  const clock = new ManualClock();
  const pace = new ClockedMergeRateLimiter(clock, 1000 * STEP);
  const done: number[] = [];
  const take = (name: number) => pace.take(STEP).then(() => done.push(name));
  clock.advance(60_000);
  for (let i = 0; i < 4; i++) void take(i);
  const settle = () => new Promise((resolve) => setImmediate(resolve));
  await settle();
  expect(done).toEqual([0]);
  clock.advance(2);
  await settle();
  expect(done).toEqual([0, 1, 2]);
  clock.advance(2);
  await settle();
  expect(done).toEqual([0, 1, 2, 3]);
});
