/** A full volume with read-ahead, on a store whose reads a test can count, hold back and fail. */
import { expect } from 'vitest';
import { BLOCK, Io, nextTurn, openMap, serve } from '../../../chaos/fixtures/served-volume.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, silentLog } from '../../../src/base/index.ts';
import { openMemoryStore, type WritableBlockObject } from '../../../src/blocker/index.ts';
import { IO_READ, IO_WRITE, type IoKind } from '../../../src/volume/device.ts';
import { Lease } from '../../../src/volume/lease.ts';
import { ReadAheadBudget } from '../../../src/volume/read-ahead/budget.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';

export const READ = 1024;
export const PREFETCH = 8 * READ;
export const WINDOW = 32 * READ;
export const SIZE = 8 * BLOCK;
const CONTENT = new Uint8Array(Uint32Array.from({ length: SIZE / 4 }, (_, word) => word + 1).buffer);

export function createBudget(limitBytes = SIZE, clock = new ManualClock()): ReadAheadBudget {
  const sizes = { minPrefetchBytes: 2 * READ, maxPrefetchBytes: PREFETCH, maxWindowBytes: WINDOW };
  return new ReadAheadBudget(clock, limitBytes, sizes);
}

export class StreamedVolume {
  readonly clock = new ManualClock();
  readonly lease = new Lease(this.clock);
  /** What the volume should contain. */
  readonly content = CONTENT.slice();
  readonly storeReads: { offset: number; end: number }[] = [];
  served!: ServedVolume;
  statistics!: ReadAheadBudget['statistics'];
  /** Reads that include this byte fail. */
  badOffset = -1;
  isCached = false;
  isFull = false;
  private readonly completions: (() => void)[] = [];

  static async open(readAheadBudget = createBudget()): Promise<StreamedVolume> {
    const volume = new StreamedVolume();
    const { clock, lease } = volume;
    const store = openMemoryStore();
    const map = await openMap(store, 1);
    const open = map.store.object.bind(map.store);
    map.store.object = (generation, index) => volume.intercept(open(generation, index));
    Object.assign(map.store, { isExact: true });
    lease.extend(1000);
    const owned = { map, epoch: map.store.epoch, lease };
    volume.served = serve(store, map, { owned, sizeBytes: SIZE, readAheadBudget, fencing: { clock, log: silentLog } });
    volume.statistics = readAheadBudget.statistics;
    const io = Object.assign(new Io(IO_WRITE, 0, SIZE), { data: CONTENT });
    volume.served.submit(io);
    await volume.finish(io);
    return volume;
  }

  private intercept(object: WritableBlockObject): WritableBlockObject {
    const [read, write] = [object.read.bind(object), object.write.bind(object)];
    object.read = (start, into, waiter) => {
      const offset = object.index * BLOCK + start;
      const end = offset + into.byteLength;
      this.storeReads.push({ offset, end });
      if (this.isCached) return read(start, into, waiter);
      this.completions.push(() => {
        if (offset <= this.badOffset && this.badOffset < end) waiter.storeDone(new ArchipelagoError('io-error', 'bad'));
        else if (read(start, into, waiter)) waiter.storeDone(null);
      });
      return false;
    };
    object.write = (start, data, waiter) => {
      if (!this.isFull) return write(start, data, waiter);
      this.completions.push(() => waiter.storeDone(new ArchipelagoError('no-space', 'full')));
      return false;
    };
    return object;
  }

  /** Completes all store reads, the latest first. */
  settle(): void {
    while (this.completions.length > 0) this.completions.pop()!();
  }

  async finish(io: Io): Promise<void> {
    for (this.settle(); io.result === undefined; this.settle()) await nextTurn();
    expect(io.result).toBeNull();
  }

  submit(offset: number, length = READ, kind: IoKind = IO_READ, value = 0xee): Io {
    const io = new Io(kind, offset, length, value);
    this.served.submit(io);
    return io;
  }

  change(kind: IoKind, offset: number, length: number, value = 7): Io {
    this.content.fill(kind === IO_WRITE ? value : 0, offset, offset + length);
    return this.submit(offset, length, kind, value);
  }

  isCorrect({ result, data, offset, length }: Io): boolean {
    return result === null && Buffer.compare(data, this.content.subarray(offset, offset + length)) === 0;
  }

  /** Reads and verifies one range after the other. Returns the number of reads that waited for the store. */
  read(offsets: readonly number[], length = READ): number {
    let waits = 0;
    for (const offset of offsets) {
      const io = this.submit(offset, length);
      if (io.result === undefined) waits++;
      this.settle();
      if (!this.isCorrect(io)) throw new Error(`the read at ${offset} is wrong: ${io.result}`);
    }
    return waits;
  }
}

export const run = (start: number, count: number, step = READ): number[] =>
  Array.from({ length: count }, (_, place) => start + place * step);
