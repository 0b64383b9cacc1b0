/**
 * The content of the disk cache, as far as it is in memory: a ring of segments, and the table of their chunks. New
 * chunks are appended to the newest segment, and a new segment evicts the oldest. It does no I/O.
 */
import { BufferPool, crc32, pageAlignedBytes } from '../../base/index.ts';
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { ObjectName } from '../store.ts';
import { encodeIndex, loadIndex } from './index-file.ts';
import { type Scope, SHARED } from './scope.ts';
import { type Batch, type Geometry, Segment } from './segment.ts';
import { NO_SLOT, type SlotTable } from './slot-table.ts';

const BATCH_SLOTS = 256;
/** Further chunks are not cached, so that no read or write waits for the disk. */
const MAX_BATCHES = 16;
/** A hit in this oldest part of the ring is appended again, so that it survives the eviction. */
const OLD_SHARE = 1 / 4;

export class SegmentRing {
  readonly geometry: Geometry;
  readonly table: SlotTable;
  /** The batches that are not written yet, oldest first. */
  readonly batches: Batch[] = [];
  /** The evicted segments whose files may still exist. */
  readonly evicted: Segment[] = [];
  usedSlots = 0;
  /** The name of the next segment. Null while the ring accepts no chunks. */
  nextNumber: number | null = null;
  /** Called when a batch accepts no more chunks. */
  onBatch: () => void = () => undefined;
  private readonly frames: (Segment | null)[];
  private readonly buffers = new BufferPool(MAX_BATCHES * BATCH_SLOTS * CHUNK_BYTES, pageAlignedBytes);
  private newestFrame = -1;
  private filling: Segment | null = null;
  private openBatch: Batch | null = null;

  /** The table may have the entries of an earlier ring, unless this one loads segments. */
  constructor(geometry: Geometry, table: SlotTable) {
    this.geometry = geometry;
    this.table = table;
    this.frames = new Array<Segment | null>(geometry.frames).fill(null);
  }

  /** Returns the slot of a chunk that the scope may read, or `NO_SLOT`. */
  locate(name: ObjectName, chunk: number, scope: Scope): number {
    const slot = this.table.find(name, chunk);
    const segment = slot === NO_SLOT ? null : this.segmentOf(slot);
    if (segment === null || slot >= segment.firstSlot + segment.slots) return NO_SLOT;
    const origin = segment.scopes[this.table.scopes[slot]!]!;
    return origin === scope || origin.isShared(name.generation) ? slot : NO_SLOT;
  }

  segmentOf(slot: number): Segment | null {
    return this.frames[Math.floor(slot / this.geometry.segmentSlots)] ?? null;
  }

  isOld(slot: number): boolean {
    const { frames, segmentSlots } = this.geometry;
    const age = (this.newestFrame - Math.floor(slot / segmentSlots) + frames) % frames;
    return age >= frames * (1 - OLD_SHARE);
  }

  /** Copies one chunk into the cache. Returns false if the cache accepts none at present. */
  append(name: ObjectName, chunk: number, scope: Scope, bytes: Uint8Array): boolean {
    const batch = this.openBatch ?? this.beginBatch();
    if (batch === null) return false;
    const { segment, buffer } = batch;
    buffer.set(bytes, batch.slots++ * CHUNK_BYTES);
    this.table.set(segment.firstSlot + segment.slots++, name, chunk, crc32(bytes), segment.placeOf(scope));
    this.usedSlots++;
    if (segment.slots === this.geometry.segmentSlots) this.filling = null;
    if (this.filling === null || batch.slots === BATCH_SLOTS) this.endBatch();
    return true;
  }

  endBatch(): void {
    this.openBatch = null;
    this.onBatch();
  }

  /** Returns the oldest batch, unless it still accepts chunks. */
  nextBatch(): Batch | null {
    return this.batches[0] === this.openBatch ? null : (this.batches[0] ?? null);
  }

  /** Must follow the write of `nextBatch`. */
  batchWritten(): void {
    const { segment, slots, buffer } = this.batches.shift()!;
    segment.batches.shift();
    segment.writtenSlots += slots;
    segment.needsIndex = true;
    this.buffers.release(buffer);
  }

  /** Adds a segment of an earlier process, which must be newer than the others. */
  load(number: number, slots: number, index: Uint8Array): Segment {
    const segment = this.addSegment(number);
    segment.placeOf(SHARED);
    segment.slots = segment.writtenSlots = slots;
    this.usedSlots += slots;
    loadIndex(index, this.table, segment.firstSlot);
    return segment;
  }

  /** Returns the index of the immutable chunks that are in the segment's file. */
  indexOf({ firstSlot, writtenSlots, scopes }: Segment, stamp: string): Uint8Array {
    const { table } = this;
    const isShared = (slot: number) => scopes[table.scopes[slot]!]!.isShared(table.generations[slot]!);
    return encodeIndex(stamp, table, { first: firstSlot, length: writtenSlots }, isShared);
  }

  /** Oldest first. */
  segments(): Segment[] {
    const next = this.newestFrame + 1;
    return [...this.frames.slice(next), ...this.frames.slice(0, next)].filter((segment) => segment !== null);
  }

  evict(segment: Segment): void {
    this.frames[segment.firstSlot / this.geometry.segmentSlots] = null;
    this.usedSlots -= segment.slots;
    this.evicted.push(segment);
  }

  private beginBatch(): Batch | null {
    if (this.nextNumber === null || this.batches.length === MAX_BATCHES) return null;
    if (this.filling === null && this.frames[this.nextFrame()]?.batches.length) return null;
    this.filling ??= this.addSegment(this.nextNumber++);
    const segment = this.filling;
    const buffer = this.buffers.take(Math.min(BATCH_SLOTS, this.geometry.segmentSlots) * CHUNK_BYTES);
    this.openBatch = { segment, firstSlot: segment.firstSlot + segment.slots, buffer, slots: 0 };
    segment.batches.push(this.openBatch);
    this.batches.push(this.openBatch);
    return this.openBatch;
  }

  private addSegment(number: number): Segment {
    this.newestFrame = this.nextFrame();
    const oldest = this.frames[this.newestFrame];
    if (oldest) this.evict(oldest);
    const segment = new Segment(number, this.newestFrame * this.geometry.segmentSlots);
    this.frames[this.newestFrame] = segment;
    return segment;
  }

  private nextFrame(): number {
    return (this.newestFrame + 1) % this.geometry.frames;
  }
}
