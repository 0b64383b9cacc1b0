/** Changes on a full store that rejects them atomically. */
import { expect, test } from 'vitest';
import { share } from '../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { SimDisk } from '../../chaos/sim/volume/disk.ts';
import { SimStore } from '../../chaos/sim/volume/store.ts';
import { type ArchipelagoError, type Epoch, type Generation, silentLog, type VolumeId } from '../../src/base/index.ts';
import { type MapChange, OpenMap, PageCache } from '../../src/mapper/index.ts';
import { IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO, type IoKind, VolumeIo } from '../../src/volume/device.ts';
import { Lease } from '../../src/volume/lease.ts';
import { ServedVolume } from '../../src/volume/serving/served-volume.ts';

const BLOCK_BYTES = 64 * 1024;
const SECTOR = 512;
const WAIT_MS = 10_000;
const VOLUME = 1 as VolumeId;

class Io extends VolumeIo {
  /** `undefined` until there is a response. */
  result: ArchipelagoError | null | undefined = undefined;
  isGone = false;

  override done(error: ArchipelagoError | null): void {
    this.result = error;
  }

  override isAbandoned(): boolean {
    return this.isGone;
  }
}

class Guest {
  readonly disk: SimDisk;
  readonly clock = new ManualClock();
  readonly served: ServedVolume;
  readonly map: OpenMap;
  private readonly store: SimStore;

  private constructor(disk: SimDisk, map: OpenMap, blockStore: SimStore) {
    this.disk = disk;
    this.map = map;
    this.store = blockStore;
    const lease = new Lease(this.clock);
    lease.extend(Number.POSITIVE_INFINITY);
    const owned = { map, epoch: map.store.epoch, lease };
    const fencing = { clock: this.clock, log: silentLog };
    this.served = new ServedVolume({
      blockStore,
      pages: map.pages,
      owned,
      sizeBytes: 8 * BLOCK_BYTES,
      blockSizeBytes: BLOCK_BYTES,
      fencing,
    });
  }

  /** A takeover, if there was a previous owner. */
  static async start(disk = new SimDisk('guard', true), number = 1): Promise<Guest> {
    const store = new SimStore(disk, number);
    store.atOnce = 1;
    const epoch = number as Epoch;
    const takeover = await store.takeOver(VOLUME, epoch, true);
    const naming = { generation: number as Generation };
    const cache = new PageCache();
    const map = await OpenMap.open({
      blockStore: store,
      takeover,
      volume: VOLUME,
      epoch,
      initialRoot: null,
      naming,
      bootId: 'b',
      cache,
      log: silentLog,
    });
    return new Guest(disk, map, store);
  }

  submit(kind: IoKind, offset: number, length = 0, value = 0): Io {
    const io = new Io();
    Object.assign(io, { kind, offset, length, data: new Uint8Array(length).fill(value) });
    this.served.submit(io);
    return io;
  }

  discard(offset: number, length: number): Io {
    const io = Object.assign(new Io(), { kind: IO_ZERO, offset, length, isDiscard: true });
    this.served.submit(io);
    return io;
  }

  async snapshot(): Promise<void> {
    const taken = share(this.served).then(() => true);
    while (!(await Promise.race([taken, this.turn()])));
  }

  async ended(io: Io): Promise<string> {
    for (let turn = 0; io.result === undefined; turn++) {
      if (turn > 100) return 'waits';
      await this.turn();
    }
    return io.result?.code ?? 'done';
  }

  private turn(): Promise<void> {
    this.store.step();
    return new Promise((resolve) => setImmediate(resolve));
  }

  /** Returns the outcomes of changes recorded in one event loop iteration. */
  async record(...changes: MapChange[]): Promise<string[]> {
    const ends: string[] = [];
    changes.forEach((change, place) => {
      const recorded = (error: ArchipelagoError | null): void => {
        ends[place] = error?.code ?? 'done';
      };
      this.map.record(change, { recorded });
    });
    while (Object.keys(ends).length < changes.length) await this.turn();
    return ends;
  }

  /** The first byte. */
  async read(offset: number): Promise<number | undefined> {
    const io = this.submit(IO_READ, offset, SECTOR);
    expect(await this.ended(io)).toBe('done');
    return io.data[0];
  }

  write(offset: number, value: number, length = SECTOR): Io {
    return this.submit(IO_WRITE, offset, length, value);
  }

  /** The lengths of its segments. */
  get journal(): number[] {
    return [...(this.disk.logs.get(VOLUME)?.get(this.map.store.epoch)?.segments.values() ?? [])].map(
      ({ length }) => length,
    );
  }

  pass(milliseconds: number): void {
    this.clock.advance(milliseconds);
  }
}

test('a write waits for free space while I/O that needs none continues, and then completes', async () => {
  const guest = await Guest.start();
  for (const offset of [0, 4 * BLOCK_BYTES]) expect(await guest.ended(guest.write(offset, 1))).toBe('done');
  guest.disk.isFull = true;
  const waiting = [
    guest.write(SECTOR, 2),
    guest.write(BLOCK_BYTES, 3),
    guest.write(2 * BLOCK_BYTES - SECTOR, 4, 2 * SECTOR),
  ];
  for (const io of waiting) expect(await guest.ended(io)).toBe('waits');
  expect(await guest.read(BLOCK_BYTES)).toBe(0);
  expect(await guest.ended(guest.write(0, 5))).toBe('done');
  const { journal } = guest;
  expect(await guest.ended(guest.submit(IO_FLUSH, 0))).toBe('done');
  expect(guest.journal, 'what was answered is durable without a mark').toEqual(journal);
  expect(await guest.ended(guest.submit(IO_ZERO, 4 * BLOCK_BYTES, BLOCK_BYTES))).toBe('done');
  guest.pass(WAIT_MS - 2000);
  for (const io of waiting) expect(await guest.ended(io)).toBe('waits');
  guest.disk.isFull = false;
  guest.pass(1000);
  for (const io of waiting) expect(await guest.ended(io)).toBe('done');
  const found = await Promise.all(
    [4 * BLOCK_BYTES, SECTOR, BLOCK_BYTES, 2 * BLOCK_BYTES - SECTOR, 2 * BLOCK_BYTES].map((offset) =>
      guest.read(offset),
    ),
  );
  expect(found).toEqual([0, 2, 3, 4, 4]);
});

test.each([
  ['a write', IO_WRITE, 9],
  ['zeroing', IO_ZERO, 0],
] as const)('a waiting write does not undo %s that arrives later', async (_, kind, value) => {
  const guest = await Guest.start();
  guest.disk.isFull = true;
  const inTwoBlocks = guest.write(BLOCK_BYTES - SECTOR, 1, 2 * SECTOR);
  const [inside, adjacent] = [guest.write(BLOCK_BYTES + SECTOR, 2), guest.write(2 * BLOCK_BYTES, 3)];
  expect(await guest.ended(adjacent)).toBe('waits');
  guest.disk.isFull = false;
  expect(await guest.ended(guest.submit(kind, BLOCK_BYTES, BLOCK_BYTES, value))).toBe('done');
  guest.pass(1000);
  expect(await guest.ended(adjacent)).toBe('done');
  expect([await guest.read(BLOCK_BYTES), await guest.read(BLOCK_BYTES + SECTOR)]).toEqual([value, value]);
  for (const io of [inTwoBlocks, inside]) expect(await guest.ended(io)).toBe('no-space');
});

test('a write that is overwritten during its retry does not wait again', async () => {
  const guest = await Guest.start();
  guest.disk.isFull = true;
  const older = guest.write(0, 1);
  expect(await guest.ended(older)).toBe('waits');
  guest.pass(500);
  guest.submit(IO_ZERO, 0, BLOCK_BYTES);
  expect(await guest.ended(older)).toBe('no-space');
});

// Counterexample: the store keeps the write and executes it once there is free space, over the client's later data.
test('a write that failed with no-space is never executed', async () => {
  const guest = await Guest.start();
  guest.disk.isFull = true;
  const [first, later] = [guest.write(0, 1), guest.write(BLOCK_BYTES, 2)];
  expect(await guest.ended(first)).toBe('waits');
  guest.pass(WAIT_MS);
  for (const io of [first, later]) expect(await guest.ended(io)).toBe('no-space');
  guest.disk.isFull = false;
  expect(await guest.ended(guest.write(0, 3))).toBe('done');
  guest.pass(WAIT_MS);
  expect([await guest.read(0), await guest.read(BLOCK_BYTES)]).toEqual([3, 0]);
});

test('a write waiting for free space does not block a drain, and resumes or moves with the volume', async () => {
  const guest = await Guest.start();
  guest.disk.isFull = true;
  const whole = guest.write(0, 1);
  const inTwoBlocks = guest.write(2 * BLOCK_BYTES - SECTOR, 2, 2 * SECTOR);
  for (const io of [whole, inTwoBlocks]) expect(await guest.ended(io)).toBe('waits');
  await guest.served.stopAdmitting();
  expect(await guest.ended(inTwoBlocks)).toBe('no-space');
  guest.disk.isFull = false;
  guest.pass(1000);
  expect(await guest.ended(whole)).toBe('waits');
  guest.served.resumeAdmitting();
  guest.pass(1000);
  expect(await guest.ended(whole)).toBe('done');

  guest.disk.isFull = true;
  const moving = guest.write(BLOCK_BYTES, 3);
  expect(await guest.ended(moving)).toBe('waits');
  const takenBack: VolumeIo[] = [];
  await guest.served.revoke((io) => takenBack.push(io));
  expect(takenBack).toEqual([moving]);
  expect(moving.result).toBeUndefined();
});

test('a write waiting for free space is not executed if abandoned or beyond a shrunk end', async () => {
  const guest = await Guest.start();
  guest.disk.isFull = true;
  const [gone, beyond] = [guest.write(0, 1), guest.write(4 * BLOCK_BYTES, 2)];
  for (const io of [gone, beyond]) expect(await guest.ended(io)).toBe('waits');
  gone.isGone = true;
  guest.served.sizeBytes = 2 * BLOCK_BYTES;
  guest.disk.isFull = false;
  guest.pass(1000);
  expect([await guest.ended(gone), await guest.ended(beyond)]).toEqual(['unavailable', 'invalid-argument']);
  expect(await guest.read(0)).toBe(0);
});

// Counterexample: each rejected record leaves a segment behind, until the journal has too many.
test('successive owners on a full store each find all acknowledged writes', async () => {
  const first = await Guest.start();
  for (let block = 0; block < 4; block++)
    expect(await first.ended(first.write(block * BLOCK_BYTES, 1 + block))).toBe('done');
  const { disk } = first;
  disk.isFull = true;
  let guest = first;
  for (let number = 2; number < 30; number++) {
    guest = await Guest.start(disk, number);
    const plain = { kind: 'plain', index: 7, generation: guest.map.naming } as const;
    // In one frame both fail. From then on, only the change that needs free space fails.
    expect(await guest.record(plain, { kind: 'absent', index: 6 })).toEqual(['no-space', 'no-space']);
    expect(await guest.record(plain, { kind: 'absent', index: 3 })).toEqual(['no-space', 'done']);
    expect(await guest.ended(guest.submit(IO_FLUSH, 0))).toBe('done');
    await guest.map.close();
  }
  guest = await Guest.start(disk, 30);
  const { length } = guest.journal;
  for (let time = 0; time < 20; time++)
    expect(await guest.record({ kind: 'plain', index: 7, generation: guest.map.naming })).toEqual(['no-space']);
  expect(guest.journal).toHaveLength(length);
  expect(await Promise.all([0, 1, 2, 3, 7].map((block) => guest.map.pages.generationOf(block)))).toEqual([
    1, 1, 1, 0, 0,
  ]);
});

async function withSharedBlocks(): Promise<Guest> {
  const guest = await Guest.start();
  expect(await guest.ended(guest.write(0, 1, 8 * BLOCK_BYTES))).toBe('done');
  await guest.snapshot();
  return guest;
}

test.each([2, 7])(
  'a discard of %i shared blocks drops the whole ones, and does not wait for its ends',
  async (blocks) => {
    const guest = await withSharedBlocks();
    guest.disk.isFull = true;
    expect(await guest.ended(guest.discard(SECTOR, blocks * BLOCK_BYTES))).toBe('done');
    expect(guest.map.pages.blocks).toBe(9 - blocks);
    expect([await guest.read(0), await guest.read(blocks * BLOCK_BYTES + SECTOR)]).toEqual([1, 1]);
    for (const kind of [IO_ZERO, IO_WRITE] as const) {
      const zeroing = guest.submit(kind, SECTOR, blocks * BLOCK_BYTES);
      expect(await guest.ended(zeroing)).toBe('waits');
      guest.pass(WAIT_MS);
      expect(await guest.ended(zeroing)).toBe('no-space');
    }
  },
);

test('a discard drops its block although its record shares a frame with new data', async () => {
  const guest = await withSharedBlocks();
  guest.disk.isFull = true;
  guest.map.record({ kind: 'plain', index: 7, generation: guest.map.naming }, null);
  expect(await guest.ended(guest.discard(0, BLOCK_BYTES))).toBe('done');
  expect(await guest.read(0)).toBe(0);
});

test('a full store records zeros in a partial block', async () => {
  const guest = await withSharedBlocks();
  expect(await guest.ended(guest.write(0, 2))).toBe('done');
  guest.disk.isFull = true;
  expect(await guest.ended(guest.submit(IO_ZERO, 8 * SECTOR, 8 * SECTOR))).toBe('done');
  expect([await guest.read(0), await guest.read(8 * SECTOR), await guest.read(16 * SECTOR)]).toEqual([2, 0, 1]);
});
