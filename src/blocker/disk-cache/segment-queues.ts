/**
 * The content of the disk cache, as far as it is in memory: two queues of segments, and the table of their chunks. A
 * chunk is appended to the newest segment of its queue. `Eviction` frees the frames for new segments. It does no I/O.
 */
import { assert, BufferPool, crc32, pageAlignedBytes } from '../../base/index.ts';
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { ObjectName } from '../store.ts';
import { encodeIndex, loadIndex } from './index-file.ts';
import { type Scope, SHARED } from './scope.ts';
import { type Batch, type Geometry, Segment } from './segment.ts';
import { NO_SLOT, type SlotTable } from './slot-table.ts';

export const BATCH_SLOTS = 256;
/** Further chunks are not cached, so that no read or write waits for the disk. */
const MAX_BATCHES = 16;

export class Queue {
  /** Oldest first. */
  readonly segments: Segment[] = [];
  filling: Segment | null = null;
  openBatch: Batch | null = null;
}

export class SegmentQueues {
  readonly geometry: Geometry;
  readonly table: SlotTable;
  /** The chunks that reads have fetched, and those that an eviction has moved. */
  readonly main = new Queue();
  /** The chunks that writes have cached. */
  readonly probation = new Queue();
  /** The batches that are not written yet, oldest first. */
  readonly batches: Batch[] = [];
  /** The evicted segments whose files may still exist. */
  readonly evicted: Segment[] = [];
  usedSlots = 0;
  /** The space in the main queue that only moves may use. */
  reservedSlots: number;
  /** True while new chunks in the main queue displace live ones. */
  isContended = false;
  /** The name of the next segment. Null while the queues accept no chunks. */
  nextNumber: number | null = null;
  /** Called when a batch accepts no more chunks, and when a segment has taken a frame. */
  onChange: () => void = () => undefined;
  private readonly frames: (Segment | null)[];
  private readonly buffers = new BufferPool(MAX_BATCHES * BATCH_SLOTS * CHUNK_BYTES, pageAlignedBytes);

  /** The table may have the entries of earlier queues, unless these load segments. */
  constructor(geometry: Geometry, table: SlotTable) {
    this.geometry = geometry;
    this.table = table;
    this.frames = new Array<Segment | null>(geometry.frames).fill(null);
    this.reservedSlots = geometry.segmentSlots;
  }

  get freeFrames(): number {
    return this.geometry.frames - this.main.segments.length - this.probation.segments.length;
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

  /** Returns false if another chunk in the queue would take the space that is reserved for moves. */
  hasSpace(queue: Queue): boolean {
    const { segmentSlots } = this.geometry;
    const { filling } = this.main;
    const mainSlots = this.freeFrames * segmentSlots + (filling === null ? 0 : segmentSlots - filling.slots);
    if (queue === this.main) return mainSlots > this.reservedSlots;
    return queue.filling !== null || mainSlots - segmentSlots >= this.reservedSlots;
  }

  /** Copies one chunk into a queue that `hasSpace`. Returns false if the queue accepts none at present. */
  append(queue: Queue, name: ObjectName, chunk: number, scope: Scope, bytes: Uint8Array, credits: number): boolean {
    return this.put(queue, name, chunk, scope, bytes, crc32(bytes), credits);
  }

  /**
   * Appends the chunk in a slot to the main queue. It keeps its scope, and its checksum, so that a hit detects any
   * damage in `bytes`. Returns false if the queue accepts none at present.
   */
  move(slot: number, bytes: Uint8Array, credits: number): boolean {
    const { table } = this;
    const scope = this.segmentOf(slot)!.scopes[table.scopes[slot]!]!;
    return this.put(this.main, table.nameOf(slot), table.chunks[slot]!, scope, bytes, table.checksums[slot]!, credits);
  }

  endBatches(): void {
    this.main.openBatch = this.probation.openBatch = null;
    this.onChange();
  }

  /** Returns the oldest batch that accepts no more chunks. */
  nextBatch(): Batch | null {
    return this.batches.find((batch) => batch !== this.main.openBatch && batch !== this.probation.openBatch) ?? null;
  }

  batchWritten(batch: Batch): void {
    const { segment, slots, buffer } = batch;
    this.batches.splice(this.batches.indexOf(batch), 1);
    segment.batches.shift();
    segment.writtenSlots += slots;
    segment.needsIndex = true;
    this.buffers.release(buffer);
  }

  /** Adds a segment of an earlier process, which must be newer than the others. Its chunks count as read once. */
  load(number: number, slots: number, index: Uint8Array): Segment {
    const segment = this.addSegment(this.main, number);
    segment.placeOf(SHARED);
    segment.slots = segment.writtenSlots = slots;
    this.usedSlots += slots;
    loadIndex(index, this.table, segment.firstSlot);
    this.table.credits.fill(1, segment.firstSlot, segment.firstSlot + slots);
    return segment;
  }

  /** Returns the index of the immutable chunks that are in the segment's file. */
  indexOf({ firstSlot, writtenSlots, scopes }: Segment, stamp: string): Uint8Array {
    const { table } = this;
    const isShared = (slot: number) => scopes[table.scopes[slot]!]!.isShared(table.generations[slot]!);
    return encodeIndex(stamp, table, { first: firstSlot, length: writtenSlots }, isShared);
  }

  /** The least valuable first. */
  segments(): Segment[] {
    return [...this.probation.segments, ...this.main.segments];
  }

  /** The segment must have no batches. */
  evict(segment: Segment): void {
    const queue = this.main.segments.includes(segment) ? this.main : this.probation;
    queue.segments.splice(queue.segments.indexOf(segment), 1);
    if (queue.filling === segment) queue.filling = null;
    this.frames[segment.firstSlot / this.geometry.segmentSlots] = null;
    this.usedSlots -= segment.slots;
    this.evicted.push(segment);
  }

  private put(
    queue: Queue,
    name: ObjectName,
    chunk: number,
    scope: Scope,
    bytes: Uint8Array,
    checksum: number,
    credits: number,
  ): boolean {
    const batch = queue.openBatch ?? this.beginBatch(queue);
    if (batch === null) return false;
    const { segment, buffer } = batch;
    const slot = segment.firstSlot + segment.slots++;
    buffer.set(bytes, batch.slots++ * CHUNK_BYTES);
    this.table.set(slot, name, chunk, checksum, segment.placeOf(scope));
    this.table.credits[slot] = credits;
    segment.needsSweep ||= scope.isClosed;
    this.usedSlots++;
    if (segment.slots === this.geometry.segmentSlots) queue.filling = null;
    if (queue.filling === null || batch.slots === BATCH_SLOTS) queue.openBatch = null;
    if (queue.openBatch === null || segment.slots === 1) this.onChange();
    return true;
  }

  private beginBatch(queue: Queue): Batch | null {
    if (this.nextNumber === null || this.batches.length === MAX_BATCHES) return null;
    queue.filling ??= this.addSegment(queue, this.nextNumber++);
    const segment = queue.filling;
    const buffer = this.buffers.take(Math.min(BATCH_SLOTS, this.geometry.segmentSlots) * CHUNK_BYTES);
    queue.openBatch = { segment, firstSlot: segment.firstSlot + segment.slots, buffer, slots: 0 };
    segment.batches.push(queue.openBatch);
    this.batches.push(queue.openBatch);
    return queue.openBatch;
  }

  private addSegment(queue: Queue, number: number): Segment {
    const frame = this.frames.indexOf(null);
    assert(frame >= 0, 'a new segment has a free frame');
    const segment = new Segment(number, frame * this.geometry.segmentSlots);
    this.frames[frame] = segment;
    queue.segments.push(segment);
    return segment;
  }
}
