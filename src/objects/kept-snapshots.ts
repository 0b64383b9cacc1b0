/**
 * An object that was copied from a snapshot keeps its data through a hidden snapshot in the registry. A recovery finds
 * those in the object index.
 */
import type { VolumeId } from '../base/index.ts';
import type { StoredTable } from '../mapper/index.ts';
import type { VolumeRecord } from '../registry/index.ts';
import { objectOf } from './codec.ts';
import { behind, SNAPSHOTS, snapshotAt } from './core/keys.ts';

type KeptSnapshot = Pick<VolumeRecord, 'id' | 'root' | 'sizeBytes' | 'blockSizeBytes'>;

/** The keys of all objects begin with it. */
const OBJECTS = Buffer.from('o');

export interface SnapshotReferences {
  /** All that the index refers to, from objects and from tombstones. */
  readonly named: VolumeId[];
  /** Those of objects that are not among the known ones. */
  readonly unknown: KeptSnapshot[];
}

/** The objects are scanned only if one of the snapshots is not known. */
export async function snapshotReferences(
  table: StoredTable,
  known: ReadonlySet<VolumeId>,
): Promise<SnapshotReferences> {
  const found: SnapshotReferences = { named: [], unknown: [] };
  for await (const { key } of table.entries(SNAPSHOTS, behind(SNAPSHOTS))) found.named.push(snapshotAt(key));
  const missing = new Set(found.named.filter((id) => !known.has(id)));
  if (missing.size === 0) return found;
  for await (const entry of table.entries(OBJECTS, behind(OBJECTS))) {
    const object = objectOf(entry);
    if (!object?.snapshot || !missing.delete(object.snapshot.id)) continue;
    found.unknown.push({ ...object.snapshot, sizeBytes: object.size, blockSizeBytes: object.blockBytes });
  }
  return found;
}
