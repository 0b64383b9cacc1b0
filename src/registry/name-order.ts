/** The volume records in name order. A change costs one merge at the next read, instead of a sort of all names. */
import type { VolumeRecord } from './records.ts';
import type { RegistryChange } from './state.ts';

/** At this many changed names, they are merged without waiting for a read. */
const MAX_PENDING_NAMES = 4096;

export class NameOrder {
  private sorted: readonly VolumeRecord[] = [];
  /** The changes since the last merge, by name. Null means that the name is free. */
  private readonly pending = new Map<string, VolumeRecord | null>();

  constructor(records: readonly VolumeRecord[] = []) {
    for (const record of records) this.pending.set(record.name, record);
  }

  apply(change: RegistryChange): void {
    if (change.kind === 'removed') this.pending.set(change.volume.name, null);
    if (change.kind !== 'volume') return;
    if (change.previous !== null) this.pending.set(change.previous.name, null);
    this.pending.set(change.volume.name, change.volume);
    if (this.pending.size >= MAX_PENDING_NAMES) this.merge();
  }

  /** Returns an array that later changes do not affect. */
  records(): readonly VolumeRecord[] {
    if (this.pending.size > 0) this.merge();
    return this.sorted;
  }

  private merge(): void {
    const { sorted, pending } = this;
    const merged = new Array<VolumeRecord>(sorted.length + pending.size);
    let [from, to] = [0, 0];
    for (const name of [...pending.keys()].sort()) {
      const next = placeAfter(sorted, name);
      const end = sorted[next - 1]?.name === name ? next - 1 : next;
      while (from < end) merged[to++] = sorted[from++]!;
      from = next;
      const record = pending.get(name);
      if (record) merged[to++] = record;
    }
    while (from < sorted.length) merged[to++] = sorted[from++]!;
    merged.length = to;
    this.sorted = merged;
    pending.clear();
  }
}

/** Returns the position of the first record whose name is greater than `after`, by binary search. */
export function placeAfter(records: readonly VolumeRecord[], after: string): number {
  let [from, to] = [0, records.length];
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (records[middle]!.name > after) to = middle;
    else from = middle + 1;
  }
  return from;
}
