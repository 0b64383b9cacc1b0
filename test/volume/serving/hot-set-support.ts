/** A large volume on the memory store whose owners follow each other, with counts of their store operations. */
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { type Epoch, type Generation, silentLog, type VolumeId } from '../../../src/base/index.ts';
import { openMemoryStore, type Takeover } from '../../../src/blocker/index.ts';
import { OpenMap, PageCache } from '../../../src/mapper/index.ts';
import { IO_WRITE, type IoKind } from '../../../src/volume/device.ts';
import { Lease } from '../../../src/volume/lease.ts';
import { COOLING_INTERVAL_MS, IDLE_INTERVALS } from '../../../src/volume/serving/hot-set.ts';
import { ServedVolume, type ServedVolumeOptions } from '../../../src/volume/serving/served-volume.ts';
import { BLOCK, Io, nextTurn, SECTOR } from './copy-on-write-support.ts';

export class HotVolume {
  readonly store = openMemoryStore();
  readonly clock = new ManualClock();
  readonly counts = new Map<string, number>();
  /** The blocks that were fenced, in order. */
  readonly fenced: number[] = [];
  allowsRegions = true;
  served!: ServedVolume;
  /** Has a clock of its own, so that it expires only when a test advances that. */
  lease!: Lease;
  readonly leaseClock = new ManualClock();
  private readonly blocks: number;
  private epoch = 0 as Epoch;

  constructor(blocks: number) {
    this.blocks = blocks;
    this.count(this.store, ['takeOver', 'readPage']);
  }

  private count<Name extends string>(target: Record<Name, (...args: never[]) => unknown>, names: Name[]): void {
    for (const name of names) {
      const original = target[name].bind(target);
      target[name] = (...args) => {
        this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
        return original(...args);
      };
    }
  }

  /** Starts the next owner. In a failover the previous one keeps running, and the takeover can be made to `find` more. */
  async open(
    how: 'failover' | 'handover' | 'release' = 'failover',
    { find, ...more }: { find?: Partial<Takeover> } & Partial<ServedVolumeOptions> = {},
  ): Promise<void> {
    if (how !== 'failover') {
      await this.served.stopAdmitting();
      await this.served.map.checkpoint();
      await this.served.map.drain();
    }
    const [volume, epoch] = [1 as VolumeId, ++this.epoch as Epoch];
    const takeover = { ...(await this.store.takeOver(volume, epoch, how !== 'failover')), ...find };
    this.observe(takeover);
    const map = await OpenMap.open({
      ...{ blockStore: this.store, takeover, volume, epoch, initialRoot: null, bootId: 'b', log: silentLog },
      naming:
        how === 'handover'
          ? { nextPageSequence: this.served.map.pageSequence }
          : { generation: epoch as number as Generation },
      cache: new PageCache(),
      allowsRegions: () => this.allowsRegions,
    });
    this.lease = new Lease(this.leaseClock);
    this.lease.extend(this.leaseClock.nowMs() + 1);
    this.served = new ServedVolume({
      ...{ blockStore: this.store, pages: map.pages, sizeBytes: this.blocks * BLOCK, blockSizeBytes: BLOCK },
      owned: { map, epoch, lease: this.lease },
      fencing: { clock: this.clock, log: silentLog },
      ...more,
    });
  }

  private observe({ store }: Takeover): void {
    this.count(store, ['appendJournal', 'writePage', 'writeHeader']);
    const open = store.object.bind(store);
    store.object = (generation, index) => {
      const object = open(generation, index);
      const fence = object.fence.bind(object);
      object.fence = (waiter) => {
        this.fenced.push(index);
        return fence(waiter);
      };
      this.count(object, ['read', 'create', 'write', 'zero', 'fence']);
      return object;
    };
  }

  submit(index: number, kind: IoKind = IO_WRITE): Io {
    const io = new Io(kind, index * BLOCK, SECTOR, 1);
    this.served.submit(io);
    return io;
  }

  async write(indexes: Iterable<number>): Promise<void> {
    const ios = Array.from(indexes, (index) => this.submit(index));
    while (ios.some(({ result }) => result === undefined)) await nextTurn();
    for (const { result } of ios) if (result) throw result;
  }

  async cool(intervals = IDLE_INTERVALS + 1): Promise<void> {
    this.clock.advance(intervals * COOLING_INTERVAL_MS);
    await this.served.map.drain();
  }

  /** Lets the background scan run until it has ended, or until `isEnough`. */
  async scan(isEnough = () => false): Promise<void> {
    while (this.served.map.hasUnclean && !isEnough()) {
      this.clock.advance(10);
      await nextTurn();
    }
  }

  /** Returns the blocks that a successor fences. */
  async failOver(find: Partial<Takeover> = {}): Promise<number[]> {
    this.fenced.length = 0;
    await this.open('failover', { find });
    await this.scan();
    return [...this.fenced];
  }
}

export const range = (first: number, end: number) => Array.from({ length: end - first }, (_, place) => first + place);
