/**
 * A read cache of block objects on a local disk, below the memory cache (ADR 61). A hit returns what the store would
 * return through the same handle. No write waits for the cache, and every fault of its disk leads to a read from the
 * store.
 */
import { type Clock, type Log, type Timer, TokenBucket } from '../../base/index.ts';
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { BlockObject, DiskCacheControl, DiskCacheStatus, ObjectName, WritableBlockObject } from '../store.ts';
import { CacheAdmission } from './admission.ts';
import {
  ALL_CHUNKS,
  type ChunkCache,
  DiskCachedObject,
  DiskCachedWritableObject,
  type Fill,
  OpenObject,
} from './cached-object.ts';
import type { CacheDisk } from './disk.ts';
import { type HitRequest, Hits } from './hits.ts';
import { CacheMonitor } from './monitor.ts';
import { Scope, SHARED } from './scope.ts';
import { type Geometry, geometryOf } from './segment.ts';
import { SegmentFiles } from './segment-files.ts';
import { SegmentQueues } from './segment-queues.ts';
import { MAX_OBJECT_INDEX, NO_SLOT, SlotTable } from './slot-table.ts';

const MAINTENANCE_MS = 1_000;
/** More failed reads than this in a minute empty and suspend the cache. */
const DAMAGED_READS_PER_MINUTE = 16;
const SUSPENSION_MS = 30_000;
/** A stop does not wait longer for the indexes. */
const CLOSE_MS = 3_000;

export interface DiskCacheOptions {
  readonly disk: CacheDisk;
  readonly sizeBytes: number;
  readonly clock: Clock;
  readonly log: Log;
}

/** The cache as one `VolumeStore` uses it. */
export interface OwnerCache {
  object(stored: WritableBlockObject): WritableBlockObject;
  /** See `VolumeStore.shareBelow`. */
  shareBelow(generation: number): void;
  /** See `Scope.close`. */
  close(): Promise<void>;
}

/** The cache's state from one opening of its directory to the next. */
interface Content {
  readonly queues: SegmentQueues;
  readonly files: SegmentFiles;
}

export class DiskCache implements ChunkCache, DiskCacheControl {
  private readonly options: DiskCacheOptions;
  private readonly geometry: Geometry;
  private readonly table: SlotTable;
  private readonly monitor: CacheMonitor;
  private readonly admission: CacheAdmission;
  private readonly hits: Hits;
  private readonly damagedReads = new TokenBucket(DAMAGED_READS_PER_MINUTE / 60, 60_000);
  private readonly objects = new Map<string, OpenObject>();
  /** Null before the first stamp, while the cache is suspended, and after `close`. */
  private content: Content | null = null;
  private stamp: string | null = null;
  /** True while the indexes of the previous process may be loaded. */
  private mayLoad = true;
  /** True from a drop until the directory has been emptied. */
  private hasDroppedFiles = false;
  private state: 'new' | 'running' | 'suspended' | 'closed' = 'new';
  private timer: Timer | null = null;

  constructor(options: DiskCacheOptions) {
    const { sizeBytes, clock, log } = options;
    this.options = options;
    this.geometry = geometryOf(sizeBytes);
    this.table = new SlotTable(this.geometry.frames * this.geometry.segmentSlots, this.geometry.segmentSlots);
    this.monitor = new CacheMonitor(clock, log);
    this.admission = new CacheAdmission(sizeBytes, clock);
    this.hits = new Hits(sizeBytes, clock, this.monitor, (problem) => this.readFailed(problem));
  }

  setStamp(stamp: string | null): void {
    if (stamp !== this.stamp) for (const segment of this.content?.queues.segments() ?? []) segment.needsIndex = true;
    this.stamp = stamp;
    if (this.state === 'new') this.open();
  }

  /** @param isGuest false if the reads serve a snapshot. */
  immutableObject(stored: BlockObject, isGuest: boolean): BlockObject {
    return stored.index > MAX_OBJECT_INDEX ? stored : new DiskCachedObject(this.hold(stored), SHARED, stored, isGuest);
  }

  forOwner(): OwnerCache {
    const scope = new Scope();
    return {
      object: (stored) =>
        stored.index > MAX_OBJECT_INDEX ? stored : new DiskCachedWritableObject(this.hold(stored), scope, stored, true),
      shareBelow: (generation) => this.share(scope, generation),
      close: () => this.closeScope(scope),
    };
  }

  evict(name: ObjectName): void {
    this.mayLoad = false;
    this.objects.get(keyOf(name))?.cancelFills();
    this.drop(name, 0, ALL_CHUNKS);
  }

  evictAll(): void {
    for (const object of this.objects.values()) object.cancelFills();
    this.mayLoad = false;
    this.hasDroppedFiles = true;
    this.admission.forgetMisses();
    // The operator may have repaired the disk, so this also ends a suspension.
    if (this.state === 'suspended') this.open();
    else this.reopenAfter(0);
  }

  status(): DiskCacheStatus {
    const { disk, sizeBytes } = this.options;
    const { hits, misses, writtenBytes, errors, problem } = this.monitor;
    const usedBytes = (this.content?.queues.usedSlots ?? 0) * CHUNK_BYTES;
    const { hasDroppedFiles } = this;
    return {
      location: disk.location,
      sizeBytes,
      usedBytes,
      hits,
      misses,
      writtenBytes,
      errors,
      problem,
      hasDroppedFiles,
    };
  }

  /** Saves the indexes, unless the disk stalls. */
  async close(): Promise<void> {
    const files = this.content?.files;
    this.state = 'closed';
    this.timer?.cancel();
    if (files === undefined) return;
    const { promise: late, resolve } = Promise.withResolvers<void>();
    const deadline = this.options.clock.setTimer(CLOSE_MS, resolve);
    await Promise.race([files.maintain(true), late]);
    const isOpen = this.content !== null;
    this.content = null;
    if (isOpen) await Promise.race([files.close(false), late]);
    deadline.cancel();
  }

  read(request: HitRequest): 'hit' | 'pending' | 'miss' {
    return this.content === null || request.scope.isClosed ? 'miss' : this.hits.read(this.content.queues, request);
  }

  fill({ name, scope, ranges, policy, isChange, credits }: Fill): void {
    const queues = this.content?.queues;
    if (queues === undefined || scope.isClosed) return;
    const queue = isChange ? queues.probation : queues.main;
    const needsRepeat = policy === 'repeated' || (!isChange && queues.isContended);
    for (const { offset, bytes } of ranges) {
      const first = Math.ceil(offset / CHUNK_BYTES);
      const end = Math.floor((offset + bytes.byteLength) / CHUNK_BYTES);
      if (needsRepeat && !this.admission.isRepeated(name, first, end)) continue;
      for (let chunk = first; chunk < end; chunk++) {
        const slot = queues.locate(name, chunk, scope);
        if (slot !== NO_SLOT) {
          if (!isChange) this.table.addCredit(slot);
          continue;
        }
        const at = chunk * CHUNK_BYTES - offset;
        // A chunk without space must leave the fill rate to the moves, which free that space.
        if (!queues.hasSpace(queue) || !this.admission.takeChunk(isChange)) return;
        if (!queues.append(queue, name, chunk, scope, bytes.subarray(at, at + CHUNK_BYTES), credits)) return;
      }
    }
  }

  creditsOf(name: ObjectName, scope: Scope, first: number, end: number): number {
    let credits = Number.POSITIVE_INFINITY;
    for (let chunk = first; chunk < end && credits > 0; chunk++) {
      const slot = this.content?.queues.locate(name, chunk, scope) ?? NO_SLOT;
      credits = slot === NO_SLOT ? 0 : Math.min(credits, this.table.credits[slot]!);
    }
    return credits;
  }

  drop(name: ObjectName, first: number, end: number): void {
    this.table.delete(name, first, end);
  }

  count(isHit: boolean): void {
    if (isHit) this.monitor.hits++;
    else this.monitor.misses++;
  }

  release(object: OpenObject): void {
    if (--object.handles === 0) this.objects.delete(keyOf(object));
  }

  private hold(name: ObjectName): OpenObject {
    const key = keyOf(name);
    let object = this.objects.get(key);
    if (object === undefined) {
      object = new OpenObject(this, name);
      this.objects.set(key, object);
    }
    object.handles++;
    return object;
  }

  private share(scope: Scope, generation: number): void {
    if (scope.isClosed || generation <= scope.sharedBelow) return;
    scope.sharedBelow = generation;
    for (const segment of this.content?.queues.segments() ?? []) segment.needsIndex ||= segment.has(scope);
  }

  private closeScope(scope: Scope): Promise<void> {
    for (const segment of this.content?.queues.segments() ?? []) segment.needsSweep ||= segment.has(scope);
    return scope.close();
  }

  private open(): void {
    const { disk, clock } = this.options;
    const { monitor, admission } = this;
    this.state = 'running';
    this.timer?.cancel();
    const queues = new SegmentQueues(this.geometry, this.table);
    const failed = (error: unknown) => {
      if (this.content?.queues !== queues) return;
      monitor.fail(error);
      this.reopenAfter(SUSPENSION_MS);
    };
    const files = new SegmentFiles({ queues, disk, monitor, admission, clock, stamp: () => this.stamp, failed });
    this.content = { queues, files };
    void files
      .open(() => (this.mayLoad ? this.stamp : null))
      .then(() => {
        // A failure or a drop during the opening has replaced the content.
        if (this.content?.files === files) this.hasDroppedFiles = false;
        this.scheduleMaintenance(files);
      });
  }

  private scheduleMaintenance(files: SegmentFiles): void {
    if (this.content?.files !== files || this.state === 'closed') return;
    this.timer = this.options.clock.setTimer(MAINTENANCE_MS, () => {
      void files.maintain().then(() => this.scheduleMaintenance(files));
    });
  }

  private readFailed(problem: string): void {
    this.monitor.fail(problem);
    if (!this.damagedReads.tryTake(1, this.options.clock.nowMs())) this.reopenAfter(SUSPENSION_MS);
  }

  /** Empties the cache at once. It opens again only once a stalled disk has responded. */
  private reopenAfter(delayMs: number): void {
    if (this.content === null) return;
    const { queues, files } = this.content;
    // A directory that was missing, as before its disk is mounted, may still have usable content.
    this.mayLoad &&= queues.nextNumber === null && queues.usedSlots === 0;
    this.content = null;
    this.timer?.cancel();
    void files.close(!this.mayLoad).then(() => {
      if (this.state === 'closed') return;
      this.state = 'suspended';
      this.timer = this.options.clock.setTimer(delayMs, () => this.open());
    });
  }
}

const keyOf = ({ generation, index }: ObjectName) => `${generation}/${index}`;
