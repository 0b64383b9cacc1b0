/** One file of the disk cache, which is appended to once and evicted as a whole, and its chunks that wait in memory. */
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { SegmentFile } from './disk.ts';
import type { Scope } from './scope.ts';

/** The most that the 16 bits of an index entry can address. */
const MAX_SEGMENT_SLOTS = 65_536;
/** An eviction then drops at most this fraction of a cache. */
const MIN_SEGMENTS = 64;

/** The division of a cache into frames, each of which holds one segment at a time. */
export interface Geometry {
  readonly frames: number;
  readonly segmentSlots: number;
}

/** Leaves 1/128 of the size for the index files. */
export function geometryOf(sizeBytes: number): Geometry {
  const slots = Math.floor((sizeBytes - sizeBytes / 128) / CHUNK_BYTES);
  const segmentSlots = Math.max(1, Math.min(MAX_SEGMENT_SLOTS, Math.floor(slots / MIN_SEGMENTS)));
  return { frames: Math.floor(slots / segmentSlots), segmentSlots };
}

/** Chunks in adjacent slots, which are written together. */
export interface Batch {
  readonly segment: Segment;
  readonly firstSlot: number;
  readonly buffer: Uint8Array;
  slots: number;
}

export class Segment {
  /** The name of its files. */
  readonly number: number;
  readonly firstSlot: number;
  /** The slots in use. The table's entries in the other slots of the frame are those of evicted segments. */
  slots = 0;
  /** The slots that are in the file. The batches have the others. */
  writtenSlots = 0;
  readonly batches: Batch[] = [];
  file: SegmentFile | null = null;
  readonly scopes: Scope[] = [];
  /** True if the index file may lack immutable chunks, or may have an outdated stamp. */
  needsIndex = false;
  /** True if the table may have private chunks of a closed scope. */
  needsSweep = false;
  private readonly places = new Map<Scope, number>();

  constructor(number: number, firstSlot: number) {
    this.number = number;
    this.firstSlot = firstSlot;
  }

  /** Returns the position of the scope in `scopes`, to which it is added if necessary. */
  placeOf(scope: Scope): number {
    let place = this.places.get(scope);
    if (place === undefined) {
      place = this.scopes.push(scope) - 1;
      this.places.set(scope, place);
    }
    return place;
  }

  has(scope: Scope): boolean {
    return this.places.has(scope);
  }

  /** Returns the chunk in a slot, or null if only the file has it. */
  pendingChunk(slot: number): Uint8Array | null {
    if (slot < this.firstSlot + this.writtenSlots) return null;
    const { firstSlot, buffer } = this.batches.findLast((batch) => batch.firstSlot <= slot)!;
    return buffer.subarray((slot - firstSlot) * CHUNK_BYTES, (slot - firstSlot + 1) * CHUNK_BYTES);
  }
}
