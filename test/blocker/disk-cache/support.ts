/** A disk cache between a memory store and a simulated disk, either of which a test can hold up. */
import { SimCacheDisk, withDiskCache } from '../../../chaos/fixtures/disk-cache.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { silentLog } from '../../../src/base/index.ts';
import {
  type BlockObject,
  type BlockStore,
  DiskCache,
  type NodeStore,
  openMemoryStore,
} from '../../../src/blocker/index.ts';
import { epochOf, expectBytes, generationOf, pattern, readOf, volumeId } from '../../contract/store-support.ts';

export const CHUNK = 4096;
export const MIB = 1 << 20;
export const GUEST = volumeId(1);

/** Runs operations in a later microtask, or collects them while it is held. */
class Gate {
  held: (() => void)[] | null = null;

  readonly defer = (run: () => void) => (this.held === null ? queueMicrotask(run) : void this.held.push(run));

  hold(): (() => void)[] {
    this.held = [];
    return this.held;
  }

  /** Lets later operations pass, and keeps those that it has collected. */
  open(): void {
    this.held = null;
  }

  release(): void {
    const held = this.held ?? [];
    this.open();
    for (const run of held) run();
  }
}

export const idle = () => new Promise((resolve) => setImmediate(resolve));

export class CacheFixture {
  readonly storeGate = new Gate();
  readonly diskGate = new Gate();
  /** The store without the cache, as other nodes see it. */
  readonly raw: NodeStore = openMemoryStore({ defer: this.storeGate.defer });
  readonly disk = new SimCacheDisk(this.diskGate.defer);
  clock!: ManualClock;
  cache!: DiskCache;
  store!: NodeStore;
  private epoch = 0;

  static async start(sizeBytes = 4 * MIB): Promise<CacheFixture> {
    const fixture = new CacheFixture();
    await fixture.restart('stamp', sizeBytes);
    return fixture;
  }

  /** Replaces the process without a clean stop. The timers of the previous one never fire. */
  replaceProcess(sizeBytes = 4 * MIB): void {
    this.clock = new ManualClock();
    this.cache = new DiskCache({ disk: this.disk, sizeBytes, clock: this.clock, log: silentLog });
    this.store = withDiskCache(this.raw, this.cache);
  }

  /** Also opens the cache. */
  async restart(stamp: string | null = 'stamp', sizeBytes?: number): Promise<void> {
    this.replaceProcess(sizeBytes);
    this.cache.setStamp(stamp);
    await idle();
  }

  /** Passes time in steps. By default, the cache then has written its chunks and indexes. */
  async pass(ms = 1000, stepMs = 1000): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
      this.clock.advance(stepMs);
      await idle();
    }
  }

  async own(store: BlockStore = this.store) {
    return (await store.takeOver(GUEST, epochOf(++this.epoch), true)).store;
  }

  /** Stores an immutable object, and returns a guest's handle and the content. */
  async image(index: number, sizeBytes = 16 * CHUNK) {
    const bytes = pattern(index, sizeBytes);
    await this.raw.writeBlock(generationOf(1), index, bytes);
    return { object: this.open(index), bytes };
  }

  open(index: number, generation = 1): BlockObject {
    return this.store.immutableObject(generationOf(generation), index, GUEST);
  }

  /** Reads and compares a range. Returns true for a hit. */
  async isHit(object: BlockObject, offset: number, expected: Uint8Array): Promise<boolean> {
    const { hits } = this.cache.status();
    expectBytes(await readOf(object, offset, expected.length), expected);
    return this.cache.status().hits > hits;
  }

  /** Reads each chunk, backwards so that it is no scan. Returns the share of hits. */
  async hitRatio(object: BlockObject, content: Uint8Array): Promise<number> {
    let hits = 0;
    for (let at = content.length - CHUNK; at >= 0; at -= CHUNK)
      hits += Number(await this.isHit(object, at, content.subarray(at, at + CHUNK)));
    return hits / (content.length / CHUNK);
  }
}
