/** The store of a data process with the caches of the RADOS driver: the memory cache, and below it the disk cache. */
import { type Epoch, type Generation, type Prng, silentLog, type VolumeId } from '../../../../src/base/index.ts';
import { CHUNK_BYTES } from '../../../../src/blocker/chunk-table.ts';
import type { SegmentFile } from '../../../../src/blocker/disk-cache/disk.ts';
import { BATCH_SLOTS } from '../../../../src/blocker/disk-cache/segment-queues.ts';
import { type BlockObject, DiskCache, type ObjectName } from '../../../../src/blocker/index.ts';
import { ObjectCache } from '../../../../src/blocker/object-cache.ts';
import type { Takeover } from '../../../../src/blocker/store.ts';
import { cacheOwner, SimCacheDisk, type SimSegment } from '../../../fixtures/disk-cache.ts';
import type { Host } from '../../host.ts';
import type { SimDisk } from '../../volume/disk.ts';
import { SimObject } from '../../volume/object.ts';
import { wrap } from '../bugs/bug.ts';
import { type StoreConditions, TimedStore } from './store.ts';

/** Smaller than the guests' data, so that reads reach the disk cache. */
const MEMORY_BYTES = 2 * CHUNK_BYTES;
const USUAL_DISK_MS = 0.2;
/** Long enough for guests to write during a move. */
const MOVE_MS = 60;
/** Several times the deadline of a read. */
export const SLOW_DISK_MS = 150;

/** The cache disk of a node. Its files outlive the data process, and its operations in flight do not. */
export class TimedCacheDisk extends SimCacheDisk {
  readonly cacheBytes: number;
  slowChance = 0;
  private readonly delayMove: (run: () => void) => void;

  constructor(cacheBytes: number, host: Host, random: Prng) {
    super((run) => void host.in((random.chance(this.slowChance) ? SLOW_DISK_MS : USUAL_DISK_MS) * random.unit(), run));
    this.cacheBytes = cacheBytes;
    this.delayMove = (run) => void host.in(MOVE_MS * random.unit(), run);
  }

  /** Only a move reads into a buffer of a whole batch. */
  protected override fileOf(segment: SimSegment): SegmentFile {
    const file = super.fileOf(segment);
    wrap(file, 'read', (read) => (into, ...rest) => {
      if (into.byteLength === BATCH_SLOTS * CHUNK_BYTES) this.delayMove(() => read(into, ...rest));
      else read(into, ...rest);
    });
    return file;
  }
}

export class CachedStore extends TimedStore {
  readonly diskCache: DiskCache;
  /** Called once, when an owner next starts to write a header. */
  beforeNextHeader: (() => void) | null = null;
  private readonly memory = new ObjectCache(MEMORY_BYTES, (generation, index, reader) =>
    this.diskCache.immutableObject(new SimObject(this, null, generation, index), reader !== undefined),
  );

  constructor(disk: SimDisk, seed: number, host: Host, conditions: StoreConditions, cacheDisk: TimedCacheDisk) {
    super(disk, seed, host, conditions);
    const { clock } = host;
    this.diskCache = new DiskCache({ disk: cacheDisk, sizeBytes: cacheDisk.cacheBytes, clock, log: silentLog });
  }

  override async takeOver(volume: VolumeId, epoch: Epoch, clean: boolean): Promise<Takeover> {
    const takeover = await super.takeOver(volume, epoch, clean);
    cacheOwner(takeover.store, this.diskCache);
    wrap(takeover.store, 'writeHeader', (writeHeader) => (...parameters) => {
      this.beforeNextHeader?.();
      this.beforeNextHeader = null;
      return writeHeader(...parameters);
    });
    return takeover;
  }

  override immutableObject(generation: Generation, index: number, reader?: VolumeId): BlockObject {
    return this.memory.object(generation, index, reader);
  }

  override evict(name: ObjectName): void {
    this.memory.forget(name.generation, name.index);
    this.diskCache.evict(name);
  }

  evictAll(): void {
    this.memory.forgetAll();
    this.diskCache.evictAll();
  }

  override dropCache(): void {
    this.memory.forgetAll();
  }
}
