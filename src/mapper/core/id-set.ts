/**
 * An exact set of block object ids or page ids (generation, index) in bounded memory. The indexes of a generation are
 * kept in containers of 65,536, each a sorted array or, if dense, a bitmap. Ten million block objects of full volumes
 * take little more than a megabyte. A container of only the first few indexes is a number, because each file and the
 * pages of each snapshot have a small generation of their own.
 *
 * When the memory runs out, the set drops its highest ids, and from then on covers only ids below its `limit`. To
 * process the rest, the caller creates another set that starts at that limit.
 */
import { assert, type Generation } from '../../base/index.ts';

export interface BlockId {
  readonly generation: Generation;
  readonly index: number;
}

const SPAN = 65_536;
/** Above this many values, a bitmap is smaller than an array. */
const ARRAY_MAX = 4096;
const BITMAP_BYTES = SPAN / 8;
const ARRAY_MIN = 8;
/** Measured memory overhead, rounded up. */
const CONTAINER_BYTES = 256;
const ENTRY_BYTES = 48;
/** Values below this fit into the bits of a small integer. */
const MASK_BITS = 30;
/** A full set shrinks to this share of its budget, so that not every further id costs a search for the highest. */
const KEPT_WHEN_FULL = 0.75;
/** Large enough for one container and its overhead. */
export const ID_SET_MIN_BYTES = 65_536;

export class IdSet {
  private readonly budgetBytes: number;
  private readonly from: BlockId | null;
  /** By the high part of the index, and then by generation. */
  private readonly spans = new Map<number, Map<Generation, Container | number>>();
  private usedBytes = 0;
  private end: BlockId | null = null;

  /** The set ignores ids below `from`. */
  constructor(budgetBytes: number, from: BlockId | null = null) {
    assert(budgetBytes >= ID_SET_MIN_BYTES, 'the budget of an id set is at least the minimum');
    this.budgetBytes = budgetBytes;
    this.from = from;
  }

  get bytes(): number {
    return this.usedBytes;
  }

  /** The lowest id that the set has stopped covering; null if it has dropped none. */
  get limit(): BlockId | null {
    return this.end;
  }

  /** Returns true if the id is in the range for which `has` is exact. */
  covers(generation: Generation, index: number): boolean {
    return (
      (this.from === null || !isBefore(generation, index, this.from)) &&
      (this.end === null || isBefore(generation, index, this.end))
    );
  }

  /** Returns false if the id was already in the set. An id outside the covered range is not stored. */
  add(generation: Generation, index: number): boolean {
    if (!this.covers(generation, index)) return true;
    const high = Math.floor(index / SPAN);
    const low = index % SPAN;
    let span = this.spans.get(high);
    if (span === undefined) {
      span = new Map();
      this.spans.set(high, span);
    }
    const present = span.get(generation);
    const before = present === undefined ? 0 : bytesOf(present);
    let values = present ?? 0;
    if (typeof values !== 'number') {
      if (!values.add(low)) return false;
    } else {
      if (isInMask(values, low)) return false;
      values = low < MASK_BITS ? values | (1 << low) : containerOf(values, low);
      span.set(generation, values);
    }
    this.usedBytes += bytesOf(values) - before;
    if (this.usedBytes > this.budgetBytes) this.forgetHighest();
    return true;
  }

  has(generation: Generation, index: number): boolean {
    const values = this.spans.get(Math.floor(index / SPAN))?.get(generation) ?? 0;
    return typeof values === 'number' ? isInMask(values, index % SPAN) : values.has(index % SPAN);
  }

  private forgetHighest(): void {
    const target = this.budgetBytes * KEPT_WHEN_FULL;
    const containers = [...this.spans]
      .flatMap(([high, span]) => Array.from(span.keys(), (generation) => ({ generation, high })))
      .sort((a, b) => b.generation - a.generation || b.high - a.high);
    // Keep one container regardless of the budget, so that each pass makes progress.
    for (const { generation, high } of containers.slice(0, -1)) {
      if (this.usedBytes <= target) return;
      const span = this.spans.get(high)!;
      this.usedBytes -= bytesOf(span.get(generation)!);
      span.delete(generation);
      if (span.size === 0) this.spans.delete(high);
      this.end = { generation, index: high * SPAN };
    }
  }
}

function isInMask(mask: number, low: number): boolean {
  return low < MASK_BITS && (mask & (1 << low)) !== 0;
}

/** Returns a container with the values of a mask, and `low`. */
function containerOf(mask: number, low: number): Container {
  const container = new Container();
  for (let value = 0; value < MASK_BITS; value++) if (isInMask(mask, value)) container.add(value);
  container.add(low);
  return container;
}

function bytesOf(values: Container | number): number {
  return ENTRY_BYTES + (typeof values === 'number' ? 0 : values.bytes);
}

function isBefore(generation: number, index: number, other: BlockId): boolean {
  return generation < other.generation || (generation === other.generation && index < other.index);
}

class Container {
  /** The first `count` elements are valid, in ascending order. Null once the container is a bitmap. */
  private values: Uint16Array | null = new Uint16Array(ARRAY_MIN);
  private bitmap: Uint8Array | null = null;
  private count = 0;

  get bytes(): number {
    return CONTAINER_BYTES + (this.values?.byteLength ?? BITMAP_BYTES);
  }

  has(low: number): boolean {
    if (this.bitmap !== null) return (((this.bitmap[low >>> 3] as number) >>> (low & 7)) & 1) === 1;
    const at = this.place(low);
    return at < this.count && this.values?.[at] === low;
  }

  /** Returns false if the value was already present. */
  add(low: number): boolean {
    if (this.bitmap !== null) return setBit(this.bitmap, low);
    let values = this.values as Uint16Array;
    // Most values arrive in ascending order.
    const at = this.count > 0 && (values[this.count - 1] as number) < low ? this.count : this.place(low);
    if (at < this.count && values[at] === low) return false;
    if (this.count === ARRAY_MAX) {
      this.spread(values);
      return this.add(low);
    }
    if (this.count === values.length) {
      values = new Uint16Array(this.count * 2);
      values.set(this.values as Uint16Array);
      this.values = values;
    }
    values.copyWithin(at + 1, at, this.count);
    values[at] = low;
    this.count++;
    return true;
  }

  private spread(values: Uint16Array): void {
    this.bitmap = new Uint8Array(BITMAP_BYTES);
    for (const low of values) setBit(this.bitmap, low);
    this.values = null;
  }

  /** Returns the position of the first value at or above `low`. */
  private place(low: number): number {
    const values = this.values as Uint16Array;
    let from = 0;
    let to = this.count;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if ((values[middle] as number) < low) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}

function setBit(bitmap: Uint8Array, low: number): boolean {
  const bit = 1 << (low & 7);
  const before = bitmap[low >>> 3] as number;
  if ((before & bit) !== 0) return false;
  bitmap[low >>> 3] = before | bit;
  return true;
}
