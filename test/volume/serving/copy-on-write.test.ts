/** The store operations and round trips of concurrent first writes to shared blocks, and their failures. */
import { expect, test } from 'vitest';
import {
  BLOCK,
  Io,
  nextTurn,
  openMap,
  SECTOR,
  SIZE,
  SUB_BLOCK,
  serve,
  share,
} from '../../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, silentLog } from '../../../src/base/index.ts';
import { type BlockObject, openMemoryStore, type StoreWaiter } from '../../../src/blocker/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type IoKind } from '../../../src/volume/device.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';

const OLD = 9;
const FULL = new ArchipelagoError('no-space', 'the store is full');

interface HeldOperation {
  /** The method and, for a block object, the range in sub-blocks: `write 2+1`. */
  readonly name: string;
  end(error: ArchipelagoError | null): void;
}

/** A volume of shared blocks that are filled with `OLD`. No store operation ends until the test ends it. */
class Clone {
  readonly clock = new ManualClock();
  /** The memory of all block object operations. */
  readonly buffers = new Set<ArrayBufferLike>();
  private served!: ServedVolume;
  private readonly held: HeldOperation[] = [];

  static async start(): Promise<Clone> {
    const clone = new Clone();
    const store = openMemoryStore();
    const map = await openMap(store, 1);
    Object.assign(map.store, { isExact: true });
    const [object, immutableObject] = [map.store.object.bind(map.store), store.immutableObject.bind(store)];
    map.store.object = (...name) => clone.holdAll(object(...name));
    store.immutableObject = (...name) => clone.holdAll(immutableObject(...name));
    clone.served = serve(store, map, { fencing: { clock: clone.clock, log: silentLog } });
    clone.write(0, SIZE, OLD);
    await clone.roundTrips();
    await share(clone.served);
    const append = map.store.appendJournal.bind(map.store);
    map.store.appendJournal = (segment, position, bytes, waiter) =>
      clone.hold('journal', waiter, () => append(segment, position, bytes, waiter));
    return clone;
  }

  private holdAll<Handle extends BlockObject>(handle: Handle): Handle {
    type Method = (offset: number, extent: Uint8Array | number, waiter: StoreWaiter) => boolean;
    const methods = handle as unknown as Record<string, Method | undefined>;
    for (const name of ['read', 'create', 'write', 'zero']) {
      const method = methods[name]?.bind(handle) as Method;
      methods[name] = (offset, extent, waiter) => {
        if (typeof extent !== 'number') this.buffers.add(extent.buffer);
        const length = typeof extent === 'number' ? extent : extent.byteLength;
        return this.hold(`${name} ${offset / SUB_BLOCK}+${length / SUB_BLOCK}`, waiter, () =>
          method(offset, extent, waiter),
        );
      };
    }
    return handle;
  }

  private hold(name: string, waiter: StoreWaiter, run: () => boolean): false {
    this.held.push({ name, end: (error) => (error !== null || run()) && waiter.storeDone(error) });
    return false;
  }

  submit(kind: IoKind, offset: number, length: number, value = 0): Io {
    const io = new Io(kind, offset, length, value);
    this.served.submit(io);
    return io;
  }

  write(offset: number, length: number, value = 1): Io {
    return this.submit(IO_WRITE, offset, length, value);
  }

  async inFlight(): Promise<string[]> {
    await nextTurn();
    return this.held.map(({ name }) => name);
  }

  async end(name: string, error: ArchipelagoError | null = null): Promise<void> {
    const at = (await this.inFlight()).indexOf(name);
    expect(at, name).not.toBe(-1);
    this.held.splice(at, 1)[0]?.end(error);
    await nextTurn();
  }

  /** Ends all operations in flight together until none follows. Returns their names, one string per round trip. */
  async roundTrips(): Promise<string[]> {
    const trips: string[] = [];
    for (let names = await this.inFlight(); names.length > 0; names = await this.inFlight()) {
      trips.push(names.join(', '));
      for (const operation of this.held.splice(0)) operation.end(null);
    }
    return trips;
  }

  /** Returns the first byte of each sector. */
  async sectors(offset: number, length: number): Promise<number[]> {
    const io = this.submit(IO_READ, offset, length);
    await this.roundTrips();
    expect(io.result).toBeNull();
    return [...io.data.filter((_, at) => at % SECTOR === 0)];
  }

  /** Gives the first block its own object, which holds only the last sub-block. */
  async makePartial(): Promise<this> {
    this.write(BLOCK - SUB_BLOCK, SUB_BLOCK);
    await this.roundTrips();
    return this;
  }
}

const results = (ios: readonly Io[]) =>
  ios.map(({ result }) => (result === undefined ? 'waits' : (result?.code ?? 'done')));

test('writes to different sub-blocks overlap, and those of all blocks share one journal append', async () => {
  const clone = await Clone.start();
  for (const block of [0, BLOCK]) clone.write(block + 9 * SUB_BLOCK, SUB_BLOCK);
  expect(await clone.roundTrips()).toEqual(['create 9+1, create 9+1', 'journal']);
  const ios = [0, SUB_BLOCK, 5 * SUB_BLOCK, BLOCK].map((offset) => clone.write(offset + SECTOR, SECTOR));
  expect(await clone.roundTrips()).toEqual([
    'read 0+1, read 1+1, read 5+1, read 0+1',
    'write 0+1, write 1+1, write 5+1, write 0+1',
    'journal',
  ]);
  expect(results(ios)).toEqual(['done', 'done', 'done', 'done']);
  expect(await clone.sectors(0, 2 * SUB_BLOCK)).toEqual([OLD, 1, OLD, OLD, OLD, 1, OLD, OLD]);
});

test('writes wait only for the creation of the object, not for its record', async () => {
  const clone = await Clone.start();
  for (const subBlock of [0, 1, 2]) clone.write(subBlock * SUB_BLOCK, SUB_BLOCK);
  expect(await clone.roundTrips()).toEqual(['create 0+1', 'write 1+1, write 2+1, journal', 'journal']);
});

test('reads and overwrites of other sub-blocks continue during a copy, whose range waits for the record', async () => {
  const clone = await (await Clone.start()).makePartial();
  const copy = clone.write(0, SUB_BLOCK);
  const others = [clone.submit(IO_READ, SUB_BLOCK, SUB_BLOCK), clone.write(BLOCK - SUB_BLOCK, SUB_BLOCK)];
  const same = clone.submit(IO_READ, 0, SECTOR);
  for (const name of ['write 0+1', 'read 1+1', 'write 63+1']) await clone.end(name);
  expect(await clone.inFlight()).toEqual(['journal']);
  expect(results([copy, same, ...others])).toEqual(['waits', 'waits', 'done', 'done']);
  await clone.roundTrips();
  expect(same.data[0]).toBe(1);
});

test('a copy waits for a read of any part of its sub-block, because its record may release the base', async () => {
  const clone = await Clone.start();
  clone.submit(IO_READ, BLOCK - SECTOR, SECTOR);
  clone.write(0, BLOCK - SECTOR);
  expect(await clone.roundTrips()).toEqual(['read 63.75+0.25', 'read 63.75+0.25', 'create 0+64', 'journal']);
});

test('small writes that fill a sub-block share one change and read nothing', async () => {
  const clone = await Clone.start();
  // A fourth write would make a stream, which is copied ahead.
  for (const sector of [0, 1]) clone.write(sector * SECTOR, SECTOR, 1 + sector);
  clone.write(2 * SECTOR, 2 * SECTOR, 3);
  expect(await clone.roundTrips()).toEqual(['create 0+1', 'journal']);
  expect(await clone.sectors(0, SUB_BLOCK)).toEqual([1, 2, 3, 3]);
});

test('writes that arrive during the read of the edges join the change, in their order', async () => {
  const clone = await Clone.start();
  clone.write(SECTOR, SECTOR, 1);
  expect(await clone.inFlight()).toEqual(['read 0+1']);
  clone.write(SECTOR, 2 * SECTOR, 2);
  clone.write(2 * SECTOR, SECTOR, 3);
  expect(await clone.roundTrips()).toEqual(['read 0+1', 'create 0+1', 'journal']);
  expect(await clone.sectors(0, SUB_BLOCK)).toEqual([OLD, 2, 3, OLD]);
});

test('unaligned sequential writes share one change, which reads only its two edges', async () => {
  const clone = await Clone.start();
  for (let place = 0; place < 3; place++) clone.write(SECTOR + place * SUB_BLOCK, SUB_BLOCK);
  expect(await clone.roundTrips()).toEqual(['read 0+0.25, read 3.25+0.75', 'create 0+4', 'journal']);
});

test('successive copies reuse one buffer', async () => {
  const clone = await Clone.start();
  clone.buffers.clear();
  for (let subBlock = 0; subBlock < 4; subBlock++) {
    clone.write(subBlock * SUB_BLOCK, SECTOR);
    await clone.roundTrips();
  }
  expect(clone.buffers.size).toBe(1);
});

test('a record names no sub-block whose data is still in flight or has failed', async () => {
  const clone = await (await Clone.start()).makePartial();
  const ios = [clone.write(0, SUB_BLOCK), clone.write(SUB_BLOCK, SUB_BLOCK)];
  await clone.end('write 1+1');
  await clone.end('journal');
  expect(results(ios)).toEqual(['waits', 'done']);
  await clone.end('write 0+1', new ArchipelagoError('io-error', 'the disk has failed'));
  expect(results(ios)).toEqual(['io-error', 'done']);
  expect(await clone.sectors(3 * SECTOR, 2 * SECTOR)).toEqual([OLD, 1]);
});

test('a write whose record fails succeeds with a later record that includes it', async () => {
  const clone = await (await Clone.start()).makePartial();
  const ios = [clone.write(0, SUB_BLOCK), clone.write(SUB_BLOCK, SUB_BLOCK)];
  await clone.end('write 0+1');
  await clone.end('write 1+1');
  await clone.end('journal', FULL);
  expect(await clone.roundTrips()).toEqual(['journal']);
  expect(results(ios)).toEqual(['done', 'done']);
});

test('no later record or zeroing exposes the data of a write that has failed for lack of space', async () => {
  const clone = await Clone.start();
  const [failing, slow] = [clone.write(0, 2 * SUB_BLOCK), clone.write(2 * SUB_BLOCK, SECTOR, 2)];
  await clone.end('create 0+2');
  await clone.end('journal', FULL);
  clone.clock.advance(10_000);
  clone.submit(IO_ZERO, SUB_BLOCK, SUB_BLOCK);
  await clone.end('write 0+2', FULL);
  await clone.roundTrips();
  expect(results([failing, slow])).toEqual(['no-space', 'done']);
  expect(await clone.sectors(3 * SECTOR, 6 * SECTOR)).toEqual([OLD, 0, 0, 0, 0, 2]);
});

test('each write of a shared change waits for free space by itself, and an overwrite does not wait', async () => {
  const clone = await (await Clone.start()).makePartial();
  const start = BLOCK - 2 * SUB_BLOCK;
  const ios = [0, 1, 2].map((half) => clone.write(start + (half * SUB_BLOCK) / 2, SUB_BLOCK / 2, 2 + half));
  await clone.end('write 62+1', FULL);
  await clone.roundTrips();
  expect(results(ios)).toEqual(['waits', 'waits', 'done']);
  (ios[0] as Io).isAbandoned = () => true;
  clone.clock.advance(1000);
  await clone.roundTrips();
  expect(results(ios)).toEqual(['unavailable', 'done', 'done']);
  expect(await clone.sectors(start, SUB_BLOCK + SECTOR)).toEqual([OLD, OLD, 3, 3, 4]);
});

test('another write creates the object if the first creation fails', async () => {
  const clone = await Clone.start();
  const ios = [0, 1, 2].map((subBlock) => clone.write(subBlock * SUB_BLOCK, SUB_BLOCK));
  await clone.end('create 0+1', new ArchipelagoError('io-error', 'the disk has failed'));
  expect(await clone.roundTrips()).toEqual(['create 1+1', 'write 2+1, journal', 'journal']);
  expect(results(ios)).toEqual(['io-error', 'done', 'done']);
});

test('a write that joins a copy keeps a sub-block that was zeroed before', async () => {
  const clone = await Clone.start();
  clone.submit(IO_ZERO, SUB_BLOCK, BLOCK - SUB_BLOCK);
  await clone.roundTrips();
  clone.write(0, SUB_BLOCK - SECTOR, 1);
  clone.write(SUB_BLOCK - SECTOR, 2 * SECTOR, 2);
  expect(await clone.roundTrips()).toEqual(['write 0+1.25', 'journal']);
  // If the second sub-block still counted as zeroed, this would drop the block.
  clone.submit(IO_ZERO, 0, SUB_BLOCK);
  await clone.roundTrips();
  expect(await clone.sectors(SUB_BLOCK - SECTOR, 3 * SECTOR)).toEqual([0, 2, 0]);
});
