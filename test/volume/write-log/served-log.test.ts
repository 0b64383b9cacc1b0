import { describe, expect, it, vi } from 'vitest';
import {
  BLOCK,
  Io,
  nextTurn,
  openMap,
  SECTOR,
  SUB_BLOCK,
  serve,
  share,
} from '../../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { type Generation, silentLog } from '../../../src/base/index.ts';
import type { LogSpace } from '../../../src/blocker/index.ts';
import { openMemoryStore } from '../../../src/blocker/memory.ts';
import { MAX_SOURCES } from '../../../src/mapper/index.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO, LogBudget } from '../../../src/volume/index.ts';
import { mapTurns } from '../../../src/volume/map-turns.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { takeSnapshotPoint } from '../../../src/volume/snapshots/snapshot.ts';

const SPACE = { slotBytes: 2 ** 40, slots: Infinity, blockBytes: 2 ** 40, isErasureCoded: false };
const SIZE = 8 * BLOCK;

/** A volume, and the content that it must have. */
class Disk {
  readonly store = openMemoryStore({ defer: setImmediate });
  readonly clock = new ManualClock();
  readonly content = new Uint8Array(SIZE);
  readonly damaged = new Set<number>();
  readonly budget = new LogBudget({
    memoryBytes: () => 64 << 20,
    countNodes: () => 1,
    measure: async () => this.space,
    clock: this.clock,
    log: silentLog,
  });
  space: LogSpace = SPACE;
  served!: ServedVolume;
  private epoch = 0;
  private value = 0;

  static async start(): Promise<Disk> {
    const disk = new Disk();
    await disk.takeOver();
    // The first small write starts the measurement of the store's space.
    await disk.write(SIZE - SECTOR, SECTOR);
    return disk;
  }

  get log() {
    return this.served.writeLog!;
  }

  async takeOver(logEnd?: VolumeRecord['logEnd']): Promise<void> {
    const { store, budget, clock } = this;
    await this.served?.revoke(() => undefined);
    this.served = serve(store, await openMap(store, ++this.epoch), {
      sizeBytes: SIZE,
      damage: { has: ({ index }) => this.damaged.has(index) },
      fencing: { clock, log: silentLog },
      logging: { budget, clock, log: silentLog },
    });
    await this.served.stopAdmitting();
    await this.log.takeOver(logEnd);
    this.served.resumeAdmitting();
  }

  run(io: Io): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      io.onDone = () => (io.result ? reject(io.result) : resolve(io.data));
      this.served.submit(io);
    });
  }

  async write(offset: number, length: number): Promise<void> {
    const value = 1 + (this.value++ % 255);
    this.content.fill(value, offset, offset + length);
    await this.run(new Io(IO_WRITE, offset, length, value));
  }

  /** Writes, and checks that the log has taken the write. */
  async writeLogged(offset: number, length: number): Promise<void> {
    const before = this.budget.counters.loggedWrites;
    await this.write(offset, length);
    expect(this.budget.counters.loggedWrites).toBe(before + 1);
  }

  async zero(offset: number, length: number): Promise<void> {
    this.content.fill(0, offset, offset + length);
    await this.run(new Io(IO_ZERO, offset, length));
  }

  async snapshot(): Promise<void> {
    await this.log.suspend();
    await share(this.served);
  }

  async expectContent(): Promise<void> {
    const data = await this.run(new Io(IO_READ, 0, SIZE, 0xff));
    expect(data.findIndex((value, at) => value !== this.content[at])).toBe(-1);
  }

  /** Checks the content from the overlay, after a replay, and from the blocks alone. */
  async expectDurableContent(): Promise<void> {
    await this.expectContent();
    await this.takeOver();
    await this.expectContent();
    await this.log.drain();
    await this.takeOver();
    expect(this.log.isDrained).toBe(true);
    await this.expectContent();
  }
}

describe('a write-home', () => {
  const scatter = async (disk: Disk, shift = 0) => {
    for (let piece = 0; piece < 20; piece++) await disk.writeLogged((piece * 11 + shift) * SECTOR, SECTOR);
  };

  it.each([
    ['an empty block', async () => undefined],
    ['a shared block', (disk: Disk) => disk.write(0, BLOCK).then(() => disk.snapshot())],
  ])('records %s once', async (_, prepare) => {
    const disk = await Disk.start();
    await prepare(disk);
    await scatter(disk);
    const record = vi.spyOn(disk.served.map, 'record');
    await disk.log.drain();
    expect(record.mock.calls.filter(([{ kind }]) => kind === 'plain' || kind === 'partial')).toHaveLength(1);
    await disk.expectDurableContent();
  });

  it('folds a block that has no place for another source', async () => {
    const disk = await Disk.start();
    await disk.write(0, BLOCK);
    for (let round = 0; round < 2 * MAX_SOURCES; round++) {
      await disk.snapshot();
      await disk.writeLogged((round * 9 + 1) * SECTOR, SECTOR);
      await disk.writeLogged((round * 5 + 2) * SECTOR, 2 * SECTOR);
    }
    await disk.expectDurableContent();
  });

  it('allocates no block for zeros', async () => {
    const disk = await Disk.start();
    await disk.run(new Io(IO_WRITE, 0, SECTOR));
    await disk.log.drain();
    expect([disk.budget.counters.writeHomes, disk.served.pages.entryOf(0)]).toEqual([1, null]);
  });

  it('keeps a block whose other parts are zeroed afterwards', async () => {
    const disk = await Disk.start();
    await disk.write(0, BLOCK);
    await disk.snapshot();
    await disk.zero(0, SUB_BLOCK);
    // A write that continues into a shared sub-block is logged.
    await disk.writeLogged(SUB_BLOCK - SECTOR, 2 * SECTOR);
    await disk.log.drain();
    await disk.zero(SUB_BLOCK, BLOCK - SUB_BLOCK);
    await disk.expectDurableContent();
  });

  it('follows a large zeroing that has not started yet', async () => {
    const disk = await Disk.start();
    const turn = Promise.withResolvers<void>();
    vi.spyOn(mapTurns, 'next').mockReturnValueOnce(turn.promise);
    const zeroed = disk.zero(0, 7 * BLOCK);
    await disk.writeLogged(BLOCK, SECTOR);
    const drained = disk.log.drain();
    for (let turns = 0; turns < 50; turns++) await nextTurn();
    turn.resolve();
    await Promise.all([zeroed, drained]);
    await disk.expectDurableContent();
  });
});

it.each([
  [3, 5],
  [SECTOR - 1, 2],
  [7, 3 * SECTOR],
  [SECTOR, 1],
])('a change of the bytes from %i on, %i long, keeps the rest of its logged sectors', async (offset, length) => {
  const disk = await Disk.start();
  await disk.writeLogged(0, 4 * SECTOR);
  await disk.write(offset, length);
  await disk.writeLogged(BLOCK, 4 * SECTOR);
  await disk.zero(BLOCK + offset, length);
  await disk.expectDurableContent();
});

it('sends a repeated burst of writes as one frame, unless it takes too long', async () => {
  const disk = await Disk.start();
  const countFrames = async (writes: number, gapMs = 0) => {
    const before = disk.budget.counters.frames;
    const acknowledged: Promise<void>[] = [];
    for (let place = 0; place < writes; place++) {
      acknowledged.push(disk.write(place * SUB_BLOCK, SECTOR));
      disk.clock.advance(gapMs);
      if (place === 0 || gapMs > 0) await nextTurn();
    }
    await Promise.all(acknowledged);
    return disk.budget.counters.frames - before;
  };
  expect([await countFrames(8), await countFrames(8), await countFrames(7)]).toEqual([2, 1, 1]);
  expect(await countFrames(7, 0.15)).toBeGreaterThan(1);
  await disk.expectDurableContent();
});

it('logs no write to a block with recorded damage', async () => {
  const disk = await Disk.start();
  await disk.write(0, BLOCK);
  await disk.snapshot();
  disk.damaged.add(0);
  await expect(disk.write(0, SECTOR)).rejects.toThrow('on record as damaged');
  expect(disk.log.isDrained).toBe(true);
});

it('reports logged data as allocated, and as changed since a snapshot', async () => {
  const disk = await Disk.start();
  await disk.log.drain();
  const base = await disk.served.map.checkpoint();
  await disk.writeLogged(2 * BLOCK + SUB_BLOCK + SECTOR, SECTOR);
  const hole = (lengthBytes: number) => ({ lengthBytes, allocated: false });
  const data = (lengthBytes: number) => ({ lengthBytes, allocated: true });
  expect(await disk.served.extents(1, SIZE, 9)).toEqual([
    hole(2 * BLOCK - 1),
    data(BLOCK),
    hole(4 * BLOCK),
    data(BLOCK),
  ]);
  expect(await disk.served.extents(0, SIZE, 1)).toEqual([hole(2 * BLOCK)]);
  const changes = [hole(SUB_BLOCK), data(SUB_BLOCK), hole(BLOCK - 2 * SUB_BLOCK)];
  expect(await disk.served.extents(2 * BLOCK, BLOCK, 9, base)).toEqual(changes);
});

it('records no content root for a map that lacks logged writes', async () => {
  const disk = await Disk.start();
  await disk.snapshot();
  const { store, served, clock, budget } = disk;
  const logging = { budget, clock, log: silentLog };
  disk.served = serve(store, served.map, { sizeBytes: SIZE, logging, recordsContentRoots: () => true });
  await disk.log.takeOver(undefined);
  expect(disk.served.contentRoots!.isDue).toBe(true);
  await disk.writeLogged(0, SECTOR);
  expect(disk.served.contentRoots!.isDue).toBe(false);
});

it('keeps data that cannot go home, and refuses snapshots until its block is overwritten', async () => {
  const disk = await Disk.start();
  await disk.write(0, BLOCK);
  await disk.snapshot();
  await disk.store.remove('object', [{ generation: 100 as Generation, index: 0 }]);
  await disk.writeLogged(0, SECTOR);
  await disk.log.suspend();
  await disk.served.stopAdmitting();
  await expect(takeSnapshotPoint(disk.served, 150 as Generation)).rejects.toThrow(/write log.*block 0.*missing/);
  await disk.takeOver();
  expect(await disk.run(new Io(IO_READ, 0, SECTOR))).toEqual(disk.content.subarray(0, SECTOR));
  await expect(disk.log.drain()).rejects.toMatchObject({ code: 'io-error' });
  await disk.write(0, BLOCK);
  await disk.expectDurableContent();
});

it('drains an idle volume, and takes its share back', async () => {
  const disk = await Disk.start();
  await disk.writeLogged(0, SECTOR);
  expect(disk.budget.statistics).toMatchObject({ writers: 1, heldBytes: 4096 });
  disk.clock.advance(7000);
  await expect.poll(() => disk.log.isDrained, { interval: 1 }).toBe(true);
  expect(disk.budget.statistics).toMatchObject({ writers: 0, heldBytes: 0 });
});

it('refuses a damaged log until its loss is accepted, and then serves the rest', async () => {
  const disk = await Disk.start();
  await disk.writeLogged(0, SECTOR);
  await disk.writeLogged(BLOCK, SECTOR);
  const slots = disk.served.map.store.slots!;
  await slots.write(0, (await slots.sealAndRead(0))!.byteLength, new Uint8Array(100), false);
  await expect(disk.takeOver()).rejects.toMatchObject({ code: 'corrupt' });
  await disk.takeOver(null);
  await disk.expectDurableContent();
});

it('finds the slots beyond a count that is too low, once the loss is accepted', async () => {
  const disk = await Disk.start();
  await disk.writeLogged(0, SECTOR);
  const slots = disk.served.map.store.slots!;
  await slots.create(1);
  await slots.write(1, 0, (await slots.sealAndRead(0))!, false);
  await slots.write(0, 0, new Uint8Array(), false);
  await disk.takeOver(null);
  await disk.expectDurableContent();
});

it('writes in place while a stalled write-home keeps the log full', async () => {
  const disk = await Disk.start();
  await disk.writeLogged(0, SECTOR);
  const stall = Promise.withResolvers<void>();
  const start = disk.served.start.bind(disk.served);
  vi.spyOn(disk.served, 'start').mockImplementationOnce((lock) => void stall.promise.then(() => start(lock)));
  disk.log.setLimit(8192);
  await disk.writeLogged(4096, SECTOR);
  const waiting = disk.write(BLOCK, SECTOR);
  await nextTurn();
  disk.clock.advance(500);
  await waiting;
  expect(disk.log.heldBytes).toBe(8192);
  stall.resolve();
  await disk.expectDurableContent();
});

it('is blocked while a write-home is stalled', async () => {
  const disk = await Disk.start();
  await disk.log.drain();
  await disk.writeLogged(0, SECTOR);
  const stall = Promise.withResolvers<void>();
  const start = disk.served.start.bind(disk.served);
  vi.spyOn(disk.served, 'start').mockImplementationOnce((lock) => void stall.promise.then(() => start(lock)));
  const drained = disk.log.drain();
  const isBlockedAt = (nowMs: number) => {
    disk.log.poll(nowMs);
    return disk.log.isBlocked;
  };
  expect([1000, 5000, 6000].map(isBlockedAt)).toEqual([false, false, true]);
  stall.resolve();
  await drained;
  expect(isBlockedAt(7000)).toBe(false);
});

it('ends a drain only after the cancel of a change in flight', async () => {
  const disk = await Disk.start();
  for (let turns = 0; turns < 40; turns++) {
    await disk.zero(0, BLOCK);
    await disk.writeLogged(0, SECTOR);
    const drained = disk.log.drain().then(() => disk.budget.counters.frames);
    for (let turn = 0; turn < turns; turn++) await nextTurn();
    await disk.write(0, 2 * BLOCK);
    expect(await drained).toBe(disk.budget.counters.frames);
  }
});

it.each([
  { bytes: 4 * BLOCK, objects: Infinity },
  { bytes: Infinity, objects: 4 },
])('logs writes to no more blocks than half of a quota with %o left can take', async (blockQuota) => {
  const disk = await Disk.start();
  disk.space = { ...SPACE, blockQuota };
  disk.clock.advance(5000);
  await nextTurn();
  for (let block = 1; block <= 6; block++) await disk.write(block * BLOCK - SECTOR, SECTOR);
  expect(disk.budget.counters.loggedWrites).toBe(2);
  await disk.writeLogged(0, SECTOR);
  await disk.expectDurableContent();
});
