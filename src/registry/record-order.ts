/** Volume records in the order of a unique key. A change costs one merge at the next read, instead of a full sort. */
import type { VolumeRecord } from './records.ts';

/** At this many changed keys, they are merged without waiting for a read. A merge then takes a few milliseconds. */
const MAX_PENDING_KEYS = 2048;

export class RecordOrder<Field extends 'name' | 'id'> {
  private readonly field: Field;
  private sorted: readonly VolumeRecord[] = [];
  /** The changes since the last merge. Null means that the key is free. */
  private readonly pending = new Map<VolumeRecord[Field], VolumeRecord | null>();

  constructor(field: Field) {
    this.field = field;
  }

  replace(previous: VolumeRecord | null, next: VolumeRecord | null): void {
    if (previous !== null) this.pending.set(previous[this.field], null);
    if (next !== null) this.pending.set(next[this.field], next);
    if (this.pending.size >= MAX_PENDING_KEYS) this.merge();
  }

  /** Returns an array that later changes do not affect. */
  records(): readonly VolumeRecord[] {
    if (this.pending.size > 0) this.merge();
    return this.sorted;
  }

  /** Returns up to `limit` records whose keys are greater than `key`. */
  after(key: VolumeRecord[Field], limit = Number.POSITIVE_INFINITY): readonly VolumeRecord[] {
    const records = this.records();
    const first = this.placeAfter(key);
    return first === 0 && limit >= records.length ? records : records.slice(first, first + limit);
  }

  private merge(): void {
    const { sorted, pending, field } = this;
    const merged = new Array<VolumeRecord>(sorted.length + pending.size);
    let [from, to] = [0, 0];
    for (const key of [...pending.keys()].sort((a, b) => (a < b ? -1 : 1))) {
      const next = this.placeAfter(key);
      const end = sorted[next - 1]?.[field] === key ? next - 1 : next;
      while (from < end) merged[to++] = sorted[from++]!;
      from = next;
      const record = pending.get(key);
      if (record) merged[to++] = record;
    }
    while (from < sorted.length) merged[to++] = sorted[from++]!;
    merged.length = to;
    this.sorted = merged;
    pending.clear();
  }

  /** Returns the position of the first merged record whose key is greater than `key`, by binary search. */
  private placeAfter(key: VolumeRecord[Field]): number {
    const { sorted, field } = this;
    let [from, to] = [0, sorted.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (sorted[middle]![field] > key) to = middle;
      else from = middle + 1;
    }
    return from;
  }
}
