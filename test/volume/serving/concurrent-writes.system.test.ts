/**
 * Deep queues of random I/O on two shared blocks, with store operations that end late, in any order or with an error,
 * and with kills. Overlapping I/O runs in submission order, so the model is exact except for changes that have failed.
 * A sector of such a change is either old or new, and stays what the next read has returned.
 */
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
import { SimDisk } from '../../../chaos/sim/volume/disk.ts';
import { SimStore } from '../../../chaos/sim/volume/store.ts';
import { Prng, silentLog } from '../../../src/base/index.ts';
import type { BlockObject, StoreWaiter } from '../../../src/blocker/index.ts';
import { IO_READ, IO_WRITE, IO_ZERO } from '../../../src/volume/device.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';

const SEEDS = Number(process.env['CONCURRENT_WRITES_SEEDS'] ?? 40);
const DEPTH = 16;

interface Load {
  readonly bursts: number;
  readonly burstIos: number;
  /** The chance that the whole volume is rewritten before a burst, and that an I/O is large. */
  readonly rewrites: number;
  readonly largeIos: number;
}

const LONG_BURSTS: Load = { bursts: 6, burstIos: 60, rewrites: 0.4, largeIos: 0.1 };
const MANY_SNAPSHOTS: Load = { bursts: 40, burstIos: 12, rewrites: 0, largeIos: 0.005 };

class Run {
  mostSources = 0;
  private readonly load: Load;
  failedChanges = 0;
  private readonly prng: Prng;
  private readonly disk: SimDisk;
  private store!: SimStore;
  private served!: ServedVolume;
  private epoch = 0;
  private handles = new Set<BlockObject>();
  /** The possible fill bytes of each sector. */
  private readonly sectors = Array.from({ length: SIZE / SECTOR }, () => [0]);
  /** I/O that the model does not include yet, in submission order. */
  private ios: Io[] = [];
  private inFlight = 0;
  private nextOffset = 0;

  constructor(seed: number, load: Load) {
    this.load = load;
    this.prng = new Prng(seed);
    this.disk = new SimDisk(seed % 2 === 0 ? 'guard' : 'copy');
  }

  async run(): Promise<void> {
    const { prng } = this;
    await this.takeOver();
    for (let burst = 0; burst < this.load.bursts; burst++) {
      // Blocks are plain when they are shared after a full write, and often partial otherwise.
      if (burst === 0 || prng.chance(this.load.rewrites)) await this.complete(new Io(IO_WRITE, 0, SIZE, 255));
      if (burst === 0 || prng.chance(0.6)) await this.pump(this.served.fenceAll().then(() => share(this.served)));
      const isKilled = prng.chance(0.4);
      await this.burst(isKilled);
      if (isKilled || this.served.map.failed) await this.takeOver();
      await this.complete(new Io(IO_READ, 0, SIZE));
      this.mostSources = Math.max(this.mostSources, this.served.blockOf(0).sources.length);
    }
    await this.pump(this.served.fenceAll().then(() => this.served.stopAdmitting()));
    this.served.forgetBlocks();
    expect(this.handles.size, 'handles that were not released').toBe(0);
  }

  private async takeOver(): Promise<void> {
    if (this.epoch++ > 0) this.store.die();
    this.handles = new Set();
    const store = new SimStore(this.disk, this.prng.below(2 ** 30));
    this.store = store;
    const map = await this.pump(openMap(store, this.epoch));
    const [object, immutableObject] = [map.store.object.bind(map.store), store.immutableObject.bind(store)];
    map.store.object = (...name) => this.watch(object(...name));
    store.immutableObject = (...name) => this.watch(immutableObject(...name));
    this.served = serve(store, map, {
      fencing: { clock: new ManualClock(), log: silentLog },
    });
  }

  /** Tracks a handle until its release, which must not precede the end of its reads. */
  private watch<Handle extends BlockObject>(handle: Handle): Handle {
    const { handles } = this;
    const [read, release] = [handle.read.bind(handle), handle.release.bind(handle)];
    handles.add(handle);
    handle.release = () => {
      handles.delete(handle);
      release();
    };
    handle.read = (offset, into, waiter) => {
      const storeDone: StoreWaiter['storeDone'] = (error) => {
        expect(handles.has(handle), 'the handle of a read is held').toBe(true);
        waiter.storeDone(error);
      };
      return read(offset, into, { storeDone });
    };
    return handle;
  }

  private async burst(isKilled: boolean): Promise<void> {
    const { prng, store } = this;
    const faults = prng.chance(0.6) ? 0.08 : 0;
    Object.assign(store.faults, { noSpace: faults, ioError: faults / 4 });
    store.atOnce = prng.chance(0.5) ? 0 : 0.4;
    const submitOne = (): void => {
      if (this.ios.length < this.load.burstIos && this.inFlight < DEPTH && this.served.admits && !store.dead)
        this.submit(this.randomIo(), prng.chance(0.3) ? submitOne : null);
    };
    for (let turn = 0; this.inFlight > 0 || (this.ios.length < this.load.burstIos && this.served.admits); turn++) {
      expect(turn, 'turns without progress').toBeLessThan(10_000);
      if (isKilled && this.ios.length === this.load.burstIos && prng.chance(0.2)) break;
      for (let count = prng.below(5); count > 0; count--) submitOne();
      for (let count = prng.below(4); count > 0; count--) store.step();
      // I/O also arrives between the microtasks of a change.
      await (prng.chance(0.5) ? nextTurn() : null);
    }
    if (isKilled) store.die();
    await nextTurn();
    Object.assign(store.faults, { noSpace: 0, ioError: 0 });
    this.check();
  }

  /** Most I/O continues the previous one or lies in a few sub-blocks, so that it conflicts. */
  private randomIo(): Io {
    const { prng } = this;
    const lot = prng.below(100);
    const kind = lot < 20 ? IO_READ : lot < 88 ? IO_WRITE : IO_ZERO;
    const near = BLOCK - 6 * SUB_BLOCK + SECTOR * prng.below(48);
    let offset = prng.chance(0.5) ? this.nextOffset : prng.chance(0.7) ? near : SECTOR * prng.below(SIZE / SECTOR);
    let length = SECTOR * (1 + prng.below(prng.chance(1 - this.load.largeIos) ? 6 : BLOCK / SECTOR));
    if (prng.chance(this.load.largeIos / 10)) [offset, length] = [BLOCK * prng.below(2), BLOCK];
    length = Math.min(length, SIZE - offset);
    this.nextOffset = (offset + length) % SIZE;
    return new Io(kind, offset, length, kind === IO_WRITE ? 1 + prng.below(254) : 0);
  }

  private submit(io: Io, next: (() => void) | null): void {
    this.ios.push(io);
    this.inFlight++;
    io.onDone = () => {
      this.inFlight--;
      next?.();
    };
    this.served.submit(io);
  }

  private async complete(io: Io): Promise<void> {
    await this.pump(new Promise<void>((resolve) => this.submit(io, resolve)));
    expect(io.result).toBeNull();
    this.check();
  }

  private async pump<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false;
    const settled = Promise.allSettled([work]).then(() => (isSettled = true));
    for (let turn = 0; !isSettled; turn++) {
      expect(turn, 'turns without progress').toBeLessThan(10_000);
      this.store.step();
      await nextTurn();
    }
    await settled;
    return work;
  }

  private check(): void {
    for (const { kind, offset, length, data, result } of this.ios) {
      if (result && !['no-space', 'io-error'].includes(result.code)) throw result;
      if (result && kind !== IO_READ) this.failedChanges++;
      for (let at = 0; at < length; at += SECTOR) {
        const sector = (offset + at) / SECTOR;
        const [possible, value] = [this.sectors[sector] as number[], data[at] as number];
        if (kind === IO_READ && result === null && !possible.includes(value))
          throw new Error(`sector ${sector} has ${value}, not one of ${possible.join(', ')}`);
        if (result === null) this.sectors[sector] = [value];
        else if (kind !== IO_READ) possible.push(value);
      }
    }
    this.ios = [];
    this.inFlight = 0;
  }
}

test.each([
  ['long bursts', LONG_BURSTS, SEEDS, 3],
  ['many snapshots', MANY_SNAPSHOTS, SEEDS / 4, 8],
])(
  'concurrent I/O with %s matches the model, with failing store operations and kills',
  async (_, load, seeds, sources) => {
    let mostSources = 0;
    let failedChanges = 0;
    for (let seed = 1; seed <= seeds; seed++) {
      const run = new Run(seed, load);
      await run.run().catch((cause: unknown) => {
        throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
      });
      failedChanges += run.failedChanges;
      mostSources = Math.max(mostSources, run.mostSources);
    }
    expect(failedChanges).toBeGreaterThan(seeds);
    expect(mostSources).toBeGreaterThanOrEqual(sources);
  },
);
