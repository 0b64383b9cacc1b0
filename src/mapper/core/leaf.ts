/**
 * The entries of one leaf page in memory: one slot per block, which is absent, a plain generation, or a row in the
 * table of partial entries. A sparse leaf holds sorted (slot, value) pairs, because scattered writes to a huge volume
 * touch many leaves and fill none. A dense leaf is an array.
 *
 * The block object of a plain entry normally has the index of its block. A *placed* entry is a plain entry whose block
 * object has another index. It comes from a stored object, and is immutable.
 */
import { assert, type Generation } from '../../base/index.ts';
import { type BlockEntry, entryMemoryBytes, plainEntry, sameEntry } from './entry.ts';
import { spanOf } from './levels.ts';

/** Blocks that a leaf covers at most. */
export const LEAF_FANOUT = spanOf(0);
/** The result of `get` for a partial copy-on-write block; `partial` returns the entry. */
export const PARTIAL = -1;

/** Above this many pairs, an array of all slots is faster and hardly larger. */
const PAIRS_MAX = 256;
const PAIRS_MIN = 8;

/** Measured memory overhead of a leaf, and of one row of the table. */
const LEAF_BYTES = 760;
const ROW_BYTES = 8;

export class Leaf {
  readonly level: number;
  /** Number of slots. */
  readonly span: number;
  /** Block index of slot 0. */
  readonly first: number;
  /** Number of entries that are not absent. */
  count = 0;
  /** The slots of the first `count` values, ascending; null if `values` is indexed by slot. */
  private slots: Uint16Array | null;
  /** 0 for an absent entry, the generation for a plain one, and -1 - row for a partial one. */
  private values: Float64Array;
  private rows: (BlockEntry | null)[] = [];
  private freeRows: number[] = [];
  /** The memory use of the entries in `rows`. */
  private entryBytes = 0;
  /** By slot: 1 + the index of the block object of a placed entry, otherwise 0. Null until an entry is placed. */
  private placements: Float64Array | null = null;

  /** `expected` is the number of entries to come. It only sets the initial capacity. */
  constructor(first: number, expected = 0, level = 0) {
    this.level = level;
    this.span = spanOf(level);
    assert(level <= 0 && first % this.span === 0, `no leaf of level ${level} starts at ${first}`);
    this.first = first;
    let capacity = PAIRS_MIN;
    while (capacity < expected) capacity *= 2;
    const pairs = capacity <= PAIRS_MAX;
    this.slots = pairs ? new Uint16Array(capacity) : null;
    this.values = new Float64Array(pairs ? capacity : LEAF_FANOUT);
  }

  /** Estimated memory use. */
  get bytes(): number {
    const arrays = this.values.byteLength + (this.slots?.byteLength ?? 0) + (this.placements?.byteLength ?? 0);
    return LEAF_BYTES + arrays + this.rows.length * ROW_BYTES + this.entryBytes;
  }

  /** Number of partial entries. */
  get partialCount(): number {
    return this.rows.length - this.freeRows.length;
  }

  /** Returns 0 for an absent entry, the generation of a plain entry, or `PARTIAL`. */
  get(slot: number): number {
    const value = this.raw(slot);
    return value < 0 ? PARTIAL : value;
  }

  /** Returns the index of the block object of a plain entry, or of a partial entry's own block object. */
  objectIndex(slot: number): number {
    const placement = this.placements?.[slot] ?? 0;
    return placement === 0 ? this.first + slot : placement - 1;
  }

  /** Returns the entry of any kind, or null if it is absent. */
  entry(slot: number): BlockEntry | null {
    const value = this.raw(slot);
    if (value < 0) return this.partial(slot);
    return value === 0 ? null : plainEntry({ generation: value as Generation, index: this.objectIndex(slot) });
  }

  partial(slot: number): BlockEntry {
    const value = this.raw(slot);
    assert(value < 0, `slot ${slot} of the leaf at ${this.first} is not a partial entry`);
    const row = this.rows[-1 - value];
    assert(row !== undefined && row !== null, 'a partial entry has a row');
    return row;
  }

  /** Makes the slot absent (0) or plain. Returns false if it is unchanged. */
  set(slot: number, generation: number, objectIndex = this.first + slot): boolean {
    const before = this.raw(slot);
    const moved = this.place(slot, objectIndex);
    if (before === generation) return moved;
    if (before < 0) this.releaseRow(-1 - before);
    if (generation === 0) this.delete(slot);
    else this.put(slot, generation);
    return true;
  }

  /** Stores a partial entry in the slot. Returns false if it is unchanged. */
  setPartial(slot: number, entry: BlockEntry): boolean {
    const [own] = entry.sources;
    assert(own.generation > 0 && own.index === this.first + slot, 'a partial entry has an own object');
    const before = this.raw(slot);
    if (before < 0) {
      const row = -1 - before;
      if (sameEntry(this.partial(slot), entry)) return false;
      this.entryBytes += entryMemoryBytes(entry) - entryMemoryBytes(this.partial(slot));
      this.rows[row] = entry;
      return true;
    }
    this.place(slot, this.first + slot);
    const row = this.freeRows.pop() ?? this.rows.length;
    this.rows[row] = entry;
    this.entryBytes += entryMemoryBytes(entry);
    this.put(slot, -1 - row);
    return true;
  }

  /** Returns the first slot at or after `slot` that is not absent, or `LEAF_FANOUT`. */
  next(slot: number): number {
    if (this.slots !== null) {
      const at = this.lowerBound(slot);
      return at < this.count ? (this.slots[at] as number) : LEAF_FANOUT;
    }
    let at = slot;
    while (at < LEAF_FANOUT && this.values[at] === 0) at++;
    return at;
  }

  /** Returns the first slot at or after `slot` with a partial entry, or `LEAF_FANOUT`. */
  nextPartial(slot: number): number {
    if (this.partialCount === 0) return LEAF_FANOUT;
    let at = this.next(slot);
    while (at < LEAF_FANOUT && this.raw(at) >= 0) at = this.next(at + 1);
    return at;
  }

  /** Makes all slots from `slot` on absent. */
  truncate(slot: number): void {
    this.placements?.fill(0, slot);
    if (this.slots === null) {
      for (let at = this.next(slot); at < LEAF_FANOUT; at = this.next(at + 1)) this.set(at, 0);
      return;
    }
    const kept = this.lowerBound(slot);
    for (let at = kept; at < this.count; at++) {
      const value = this.values[at] as number;
      if (value < 0) this.releaseRow(-1 - value);
    }
    this.count = kept;
  }

  /** Returns a leaf of the level below with the entries from block `first` on, or null if it would be empty. */
  part(first: number): Leaf | null {
    const part = new Leaf(first, 0, this.level - 1);
    const offset = first - this.first;
    for (let slot = this.next(offset); slot < offset + part.span; slot = this.next(slot + 1)) {
      const value = this.get(slot);
      if (value === PARTIAL) part.setPartial(slot - offset, this.partial(slot));
      else part.set(slot - offset, value, this.objectIndex(slot));
    }
    return part.count === 0 ? null : part;
  }

  /** Returns false if the slot already has this object index. */
  private place(slot: number, objectIndex: number): boolean {
    if (this.objectIndex(slot) === objectIndex) return false;
    this.placements ??= new Float64Array(this.span);
    this.placements[slot] = objectIndex === this.first + slot ? 0 : objectIndex + 1;
    return true;
  }

  private raw(slot: number): number {
    if (this.slots === null) return this.values[slot] as number;
    const at = this.lowerBound(slot);
    return at < this.count && this.slots[at] === slot ? (this.values[at] as number) : 0;
  }

  /** Returns the position of the first pair at or after `slot`. */
  private lowerBound(slot: number): number {
    const slots = this.slots as Uint16Array;
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((slots[middle] as number) < slot) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private put(slot: number, value: number): void {
    if (this.slots !== null) {
      const at = this.lowerBound(slot);
      if (at < this.count && this.slots[at] === slot) {
        this.values[at] = value;
        return;
      }
      if (this.count < PAIRS_MAX) {
        this.insert(at, slot, value);
        return;
      }
      this.spread();
    }
    if (this.values[slot] === 0) this.count++;
    this.values[slot] = value;
  }

  private insert(at: number, slot: number, value: number): void {
    if (this.count === this.values.length) this.grow();
    const slots = this.slots as Uint16Array;
    slots.copyWithin(at + 1, at, this.count);
    this.values.copyWithin(at + 1, at, this.count);
    slots[at] = slot;
    this.values[at] = value;
    this.count++;
  }

  private grow(): void {
    const slots = new Uint16Array(this.values.length * 2);
    const values = new Float64Array(this.values.length * 2);
    slots.set(this.slots as Uint16Array);
    values.set(this.values);
    this.slots = slots;
    this.values = values;
  }

  /** Turns the pairs into an array of all slots. */
  private spread(): void {
    const slots = this.slots as Uint16Array;
    const values = new Float64Array(LEAF_FANOUT);
    for (let at = 0; at < this.count; at++) values[slots[at] as number] = this.values[at] as number;
    this.slots = null;
    this.values = values;
  }

  private delete(slot: number): void {
    if (this.slots === null) {
      this.values[slot] = 0;
      this.count--;
      return;
    }
    const at = this.lowerBound(slot);
    this.slots.copyWithin(at, at + 1, this.count);
    this.values.copyWithin(at, at + 1, this.count);
    this.count--;
  }

  private releaseRow(row: number): void {
    this.entryBytes -= entryMemoryBytes(this.rows[row]!);
    this.rows[row] = null;
    this.freeRows.push(row);
  }
}
