/**
 * The memory and the eviction policy of the object cache: a segmented LRU of 4 KiB chunks.
 *
 * A chunk starts in the probationary segment, and moves to the protected one when a second reader uses it. A scan or a
 * random load of one volume therefore evicts only other probationary chunks. A third list, the history, has the keys of
 * recent chunks that hold no memory, so that a second reader is detected even if it comes too late for a hit.
 *
 * Entries are rows of typed arrays, and their data is in slabs that are reused: a full cache creates no garbage.
 */
import type { ObjectName } from './store.ts';

export const CHUNK_BYTES = 4096;
const SLAB_CHUNKS = 256;
/** Protected chunks are evicted only while the probationary segment has less than this share of the cache. */
const PROBATION_SHARE = 1 / 8;

/** Each list is circular, and the row with its number is its sentinel. */
const PROBATION = 0;
const PROTECTED = 1;
const HISTORY = 2;
const LISTS = 3;
/** The end of a hash chain. A sentinel is in no chain. */
const NONE = 0;

/** The reader of a chunk that several readers have requested at once. Other readers are positive 32-bit integers. */
export const SEVERAL_READERS = -1;

export class ChunkTable {
  private readonly capacity: number;
  private readonly buckets: Int32Array;
  private readonly chained: Int32Array;
  private readonly generations: Float64Array;
  private readonly indexes: Float64Array;
  private readonly chunks: Int32Array;
  private readonly readers: Int32Array;
  /** The position of the entry's data in the slabs, in chunks. */
  private readonly frames: Int32Array;
  private readonly lists: Uint8Array;
  private readonly older: Int32Array;
  private readonly newer: Int32Array;
  private readonly lengths = new Int32Array(LISTS);
  private readonly slabs: Buffer[] = [];
  private readonly freeRows: number[] = [];
  private readonly freeFrames: number[] = [];
  private usedRows = LISTS;
  private usedFrames = 0;
  private highestChunk = -1;

  constructor(limitBytes: number) {
    this.capacity = Math.max(1, Math.floor(limitBytes / CHUNK_BYTES));
    // The history is as long as the cache, and one more row is in use while an entry is added.
    const rows = LISTS + 2 * this.capacity + 1;
    this.buckets = new Int32Array(2 ** Math.ceil(Math.log2(rows - LISTS - 1)));
    this.chained = new Int32Array(rows);
    this.generations = new Float64Array(rows);
    this.indexes = new Float64Array(rows);
    this.chunks = new Int32Array(rows);
    this.readers = new Int32Array(rows);
    this.frames = new Int32Array(rows);
    this.lists = new Uint8Array(rows);
    this.older = new Int32Array(rows);
    this.newer = new Int32Array(rows);
    for (let list = 0; list < LISTS; list++) this.older[list] = this.newer[list] = list;
  }

  get bytes(): number {
    return (this.usedFrames - this.freeFrames.length) * CHUNK_BYTES;
  }

  /**
   * Copies cached chunks from `first` to `end`, exclusive, into the read that starts at `offset`. Stops at the first
   * chunk that is not cached, and returns its number, or else `end`.
   */
  read(name: ObjectName, first: number, end: number, reader: number, offset: number, into: Uint8Array): number {
    // Chunks in adjacent frames of one slab form a run, which takes one copy.
    let runChunk = first;
    let runFrame = 0;
    let chunk = first;
    for (; chunk < end; chunk++) {
      const row = this.find(name, chunk);
      if (row === NONE || this.lists[row] === HISTORY) break;
      this.unlink(row);
      this.append(row, this.segmentFor(row, reader));
      const frame = this.frames[row]!;
      if (frame === runFrame + chunk - runChunk && frame % SLAB_CHUNKS !== 0) continue;
      this.copyRun(runFrame, runChunk, chunk, offset, into);
      runChunk = chunk;
      runFrame = frame;
    }
    this.copyRun(runFrame, runChunk, chunk, offset, into);
    return chunk;
  }

  /**
   * Adds the chunks in `bytes`, which start with chunk `first`.
   * @param isScan copy only the chunks that are in the history, and add the others to it.
   */
  add(name: ObjectName, first: number, bytes: Uint8Array, reader: number, isScan: boolean): void {
    for (let at = 0, chunk = first; at < bytes.byteLength; at += CHUNK_BYTES, chunk++) {
      let row = this.find(name, chunk);
      const isNew = row === NONE;
      const isCached = !isNew && this.lists[row] !== HISTORY;
      if (isNew) row = this.insert(name, chunk, reader);
      else this.unlink(row);
      if (isNew && isScan) {
        this.remember(row);
        continue;
      }
      if (!isCached) {
        const frame = this.takeFrame();
        this.frames[row] = frame;
        this.slabOf(frame).set(bytes.subarray(at, at + CHUNK_BYTES), (frame % SLAB_CHUNKS) * CHUNK_BYTES);
      }
      this.append(row, this.segmentFor(row, reader));
    }
  }

  /** Removes all chunks of an object. */
  forget(name: ObjectName): void {
    for (let chunk = 0; chunk <= this.highestChunk; chunk++) {
      const row = this.find(name, chunk);
      if (row !== NONE) this.drop(row);
    }
  }

  clear(): void {
    for (let list = 0; list < LISTS; list++) while (this.lengths[list]! > 0) this.drop(this.newer[list]!);
  }

  private drop(row: number): void {
    if (this.lists[row] !== HISTORY) this.freeFrames.push(this.frames[row]!);
    this.remove(row);
  }

  private copyRun(frame: number, first: number, end: number, offset: number, into: Uint8Array): void {
    if (first === end) return;
    const from = Math.max(offset, first * CHUNK_BYTES);
    const to = Math.min(offset + into.byteLength, end * CHUNK_BYTES);
    const shift = ((frame % SLAB_CHUNKS) - first) * CHUNK_BYTES;
    this.slabOf(frame).copy(into, from - offset, from + shift, to + shift);
  }

  private segmentFor(row: number, reader: number): number {
    const isShared = this.lists[row] === PROTECTED || reader === SEVERAL_READERS || this.readers[row] !== reader;
    return isShared ? PROTECTED : PROBATION;
  }

  private slabOf(frame: number): Buffer {
    return this.slabs[Math.floor(frame / SLAB_CHUNKS)]!;
  }

  /** Returns an unused frame, and evicts a chunk if there is none. */
  private takeFrame(): number {
    if (this.freeFrames.length > 0) return this.freeFrames.pop()!;
    const unused = this.capacity - this.usedFrames;
    if (unused > 0) {
      if (this.usedFrames % SLAB_CHUNKS === 0)
        this.slabs.push(Buffer.allocUnsafeSlow(Math.min(unused, SLAB_CHUNKS) * CHUNK_BYTES));
      return this.usedFrames++;
    }
    const row = this.newer[this.lengths[PROBATION]! < this.capacity * PROBATION_SHARE ? PROTECTED : PROBATION]!;
    this.unlink(row);
    this.remember(row);
    return this.frames[row]!;
  }

  private remember(row: number): void {
    if (this.lengths[HISTORY] === this.capacity) this.remove(this.newer[HISTORY]!);
    this.append(row, HISTORY);
  }

  /** Adjacent chunks get adjacent buckets, which keeps a large read within a few CPU cache lines. */
  private bucketOf(generation: number, index: number, chunk: number): number {
    const hash = Math.imul(Math.imul(generation | 0, 0x9e37_79b1) ^ index, 0x85eb_ca6b);
    return ((hash ^ (hash >>> 15)) + chunk) & (this.buckets.length - 1);
  }

  private find({ generation, index }: ObjectName, chunk: number): number {
    let row = this.buckets[this.bucketOf(generation, index, chunk)]!;
    while (row !== NONE) {
      if (this.chunks[row] === chunk && this.indexes[row] === index && this.generations[row] === generation) break;
      row = this.chained[row]!;
    }
    return row;
  }

  /** Returns a new entry, which is in no list yet. */
  private insert({ generation, index }: ObjectName, chunk: number, reader: number): number {
    const row = this.freeRows.pop() ?? this.usedRows++;
    const bucket = this.bucketOf(generation, index, chunk);
    this.chained[row] = this.buckets[bucket]!;
    this.buckets[bucket] = row;
    this.generations[row] = generation;
    this.indexes[row] = index;
    this.chunks[row] = chunk;
    this.readers[row] = reader;
    this.lists[row] = HISTORY;
    this.highestChunk = Math.max(this.highestChunk, chunk);
    return row;
  }

  private remove(row: number): void {
    const { buckets, chained } = this;
    const bucket = this.bucketOf(this.generations[row]!, this.indexes[row]!, this.chunks[row]!);
    let before = buckets[bucket]!;
    if (before === row) {
      buckets[bucket] = chained[row]!;
    } else {
      while (chained[before] !== row) before = chained[before]!;
      chained[before] = chained[row]!;
    }
    this.unlink(row);
    this.freeRows.push(row);
  }

  /** Makes the entry the most recently used one of a list. */
  private append(row: number, list: number): void {
    const newest = this.older[list]!;
    this.older[row] = newest;
    this.newer[row] = list;
    this.newer[newest] = row;
    this.older[list] = row;
    this.lists[row] = list;
    this.lengths[list]!++;
  }

  private unlink(row: number): void {
    const { older, newer } = this;
    newer[older[row]!] = newer[row]!;
    older[newer[row]!] = older[row]!;
    this.lengths[this.lists[row]!]!--;
  }
}
