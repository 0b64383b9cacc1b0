/**
 * The index of the disk cache: a hash table from a chunk of a block object to its slot, which is its position in the
 * cache. Each slot is a row of typed arrays, and takes at most 29 bytes.
 */
import type { Generation } from '../../base/index.ts';
import type { ObjectName } from '../store.ts';

export const NO_SLOT = -1;
/** Objects with a higher index are not cached. */
export const MAX_OBJECT_INDEX = 2 ** 32 - 1;
export const MAX_CREDITS = 3;

/** Adjacent chunks get adjacent values, which keeps a large read within a few CPU cache lines. */
export function hashChunk(generation: number, index: number, chunk: number): number {
  const hash = Math.imul(Math.imul(generation | 0, 0x9e37_79b1) ^ index, 0x85eb_ca6b);
  return (hash ^ (hash >>> 15)) + chunk;
}

export class SlotTable {
  /** 0 in a slot without an entry. No object has that generation. */
  readonly generations: Float64Array;
  readonly indexes: Uint32Array;
  readonly chunks: Uint16Array;
  readonly checksums: Uint32Array;
  /** The position of the entry's scope among those of its segment. */
  readonly scopes: Uint16Array;
  /** See `Eviction`. */
  readonly credits: Uint8Array;
  readonly entriesOfFrame: Uint32Array;
  private readonly frameSlots: number;
  /** Links hold a slot plus 1, so that new memory is an empty table, and is not resident. */
  private readonly buckets: Int32Array;
  private readonly chained: Int32Array;
  private highestChunk = -1;

  constructor(slots: number, frameSlots = slots) {
    this.generations = new Float64Array(slots);
    this.indexes = new Uint32Array(slots);
    this.chunks = new Uint16Array(slots);
    this.checksums = new Uint32Array(slots);
    this.scopes = new Uint16Array(slots);
    this.credits = new Uint8Array(slots);
    this.entriesOfFrame = new Uint32Array(slots / frameSlots);
    this.frameSlots = frameSlots;
    this.buckets = new Int32Array(2 ** Math.floor(Math.log2(slots)));
    this.chained = new Int32Array(slots);
  }

  find({ generation, index }: ObjectName, chunk: number): number {
    let slot = this.buckets[this.bucketOf(generation, index, chunk)]! - 1;
    while (slot !== NO_SLOT) {
      if (this.chunks[slot] === chunk && this.indexes[slot] === index && this.generations[slot] === generation) break;
      slot = this.chained[slot]! - 1;
    }
    return slot;
  }

  nameOf(slot: number): ObjectName {
    return { generation: this.generations[slot] as Generation, index: this.indexes[slot]! };
  }

  addCredit(slot: number): void {
    if (this.credits[slot]! < MAX_CREDITS) this.credits[slot]!++;
  }

  /** Replaces both the slot's previous entry and the chunk's. */
  set(slot: number, name: ObjectName, chunk: number, checksum: number, scope: number): void {
    this.clear(this.find(name, chunk));
    this.clear(slot);
    const bucket = this.bucketOf(name.generation, name.index, chunk);
    this.chained[slot] = this.buckets[bucket]!;
    this.buckets[bucket] = slot + 1;
    this.generations[slot] = name.generation;
    this.indexes[slot] = name.index;
    this.chunks[slot] = chunk;
    this.checksums[slot] = checksum;
    this.scopes[slot] = scope;
    this.entriesOfFrame[Math.floor(slot / this.frameSlots)]!++;
    this.highestChunk = Math.max(this.highestChunk, chunk);
  }

  /** Removes the chunks from `first` to `end`, exclusive. */
  delete(name: ObjectName, first: number, end: number): void {
    for (let chunk = first; chunk < end && chunk <= this.highestChunk; chunk++) this.clear(this.find(name, chunk));
  }

  clear(slot: number): void {
    const { buckets, chained, generations } = this;
    if (slot === NO_SLOT || generations[slot] === 0) return;
    const bucket = this.bucketOf(generations[slot]!, this.indexes[slot]!, this.chunks[slot]!);
    let before = buckets[bucket]! - 1;
    if (before === slot) {
      buckets[bucket] = chained[slot]!;
    } else {
      while (chained[before] !== slot + 1) before = chained[before]! - 1;
      chained[before] = chained[slot]!;
    }
    generations[slot] = 0;
    this.entriesOfFrame[Math.floor(slot / this.frameSlots)]!--;
  }

  private bucketOf(generation: number, index: number, chunk: number): number {
    return hashChunk(generation, index, chunk) & (this.buckets.length - 1);
  }
}
