/**
 * An object that was copied from a snapshot keeps its data through a hidden snapshot in the registry. A recovery finds
 * those in the object index.
 */
import type { Clock, Epoch, VolumeId } from '../../base/index.ts';
import type { StoredTable, Table } from '../../mapper/index.ts';
import type { Publisher, VolumeRecord } from '../../registry/index.ts';
import type { VolumeContext } from '../../volume/index.ts';
import { LISTED_AT_ONCE } from '../calls.ts';
import { parseSnapshotKey, prefixEnd, SNAPSHOTS } from '../core/keys.ts';
import { objectOf } from '../object-codec.ts';
import { oldVersionOf, VERSIONS } from '../version-codec.ts';

type KeptSnapshot = Pick<VolumeRecord, 'id' | 'root' | 'sizeBytes' | 'blockSizeBytes'>;

/** The key prefix of all objects. */
const OBJECTS = Buffer.from('o');

export interface SnapshotReferences {
  /** All snapshots that objects, old versions and tombstones refer to. */
  readonly named: VolumeId[];
  /** The snapshots of objects and old versions that are not in `known`. */
  readonly unknown: KeptSnapshot[];
}

/** The objects are scanned only if one of the snapshots is not known. */
export async function snapshotReferences(
  table: StoredTable,
  known: ReadonlySet<VolumeId>,
): Promise<SnapshotReferences> {
  const found: SnapshotReferences = { named: [], unknown: [] };
  for await (const { key } of table.entries(SNAPSHOTS, prefixEnd(SNAPSHOTS))) found.named.push(parseSnapshotKey(key));
  const missing = new Set(found.named.filter((id) => !known.has(id)));
  if (missing.size === 0) return found;
  for (const [prefix, decode] of [
    [OBJECTS, objectOf],
    [VERSIONS, oldVersionOf],
  ] as const) {
    for await (const entry of table.entries(prefix, prefixEnd(prefix))) {
      const object = decode(entry);
      if (!object?.snapshot || !missing.delete(object.snapshot.id)) continue;
      found.unknown.push({ ...object.snapshot, sizeBytes: object.size, blockSizeBytes: object.blockBytes });
    }
  }
  return found;
}

/** The hidden snapshots that the registry keeps for objects. */
export interface KeptSnapshots {
  /** Creates a hidden snapshot with the content of another snapshot. Throws `forbidden` if `publisher` must not. */
  keep(snapshotId: VolumeId, publisher?: Publisher): Promise<KeptSnapshot>;
  drop(snapshots: readonly VolumeId[]): Promise<unknown>;
  /**
   * Drops the snapshots that previous owners created with ids from `from` to `to`, except those in `named`. `to` is
   * exclusive, or null for no limit.
   */
  dropUnnamed(from: VolumeId, to: VolumeId | null, named: readonly VolumeId[]): Promise<unknown>;
}

export function keptSnapshots(
  { propose }: VolumeContext['registry'],
  clock: Clock,
  table: { id: VolumeId; epoch: Epoch },
): KeptSnapshots {
  return {
    keep(snapshotId, publisher) {
      const atMs = Math.floor(clock.wallMs());
      const fields = { ...table, snapshotId, createdAt: new Date(atMs).toISOString() };
      return publisher === undefined
        ? propose<'keepSnapshot'>({ type: 'keepSnapshot', ...fields })
        : propose<'keepPublishedSnapshot'>({ type: 'keepPublishedSnapshot', ...fields, publisher, atMs });
    },
    drop: (snapshots) => propose<'dropSnapshots'>({ type: 'dropSnapshots', ...table, snapshots: [...snapshots] }),
    dropUnnamed: (from, to, named) =>
      propose<'dropUnnamed'>({ type: 'dropUnnamed', ...table, from, to, named: [...named] }),
  };
}

/** Must be called once, early in an ownership: a previous owner may have crashed during a copy. */
export async function dropUnnamedSnapshots({ table, snapshots }: { table: Table; snapshots: KeptSnapshots }) {
  let first = 0 as VolumeId;
  for (let from: Uint8Array | null = SNAPSHOTS; from !== null; ) {
    const { entries, next } = await table.scan({ from, to: prefixEnd(SNAPSHOTS), limit: LISTED_AT_ONCE });
    const named = entries.map(({ key }) => parseSnapshotKey(key));
    const end = next === null ? null : (((named.at(-1) ?? first - 1) + 1) as VolumeId);
    await snapshots.dropUnnamed(first, end, named);
    first = end ?? first;
    from = next;
  }
}
