/** The records of each GC scope, so that a scoped cycle does not walk all records. */
import type { VolumeId } from '../../base/index.ts';
import { type Removal, scopeIdOf, type VolumeRecord } from '../../registry/index.ts';

export class ScopeMembers {
  private readonly scopes = new Map<VolumeId, Map<VolumeId, VolumeRecord>>();

  /** Adds or replaces a record. The scopes of a record never change. */
  put(record: VolumeRecord): void {
    for (const id of record.gcScope?.path ?? [])
      this.scopes.set(id, (this.scopes.get(id) ?? new Map()).set(record.id, record));
  }

  delete(record: VolumeRecord | undefined): void {
    if (record === undefined) return;
    for (const id of record.gcScope?.path ?? []) {
      const members = this.scopes.get(id);
      members?.delete(record.id);
      if (members?.size === 0) this.scopes.delete(id);
    }
  }

  clear(): void {
    this.scopes.clear();
  }

  /** Returns every record that can name what the volumes of these removals wrote. */
  of(removals: readonly Removal[]): VolumeRecord[] {
    const records = new Set<VolumeRecord>();
    for (const id of new Set(removals.map(({ scope }) => scopeIdOf(scope))))
      for (const record of this.scopes.get(id)?.values() ?? []) records.add(record);
    return [...records];
  }
}
