/** Indexed lookups in the records of this process: the snapshots of a volume, and what a TLS client may access. */
import { type VolumeId, volumeIdIn } from '../base/index.ts';
import { IdGroups, isHidden, refuseDoubtful, reservedNamesOf, type VolumeRecord } from '../registry/index.ts';

export type CatalogEntry = Pick<VolumeRecord, 'id' | 'name' | 'kind' | 'blockSizeBytes' | 'originId' | 'root'>;
export type AccessMode = 'none' | 'read' | 'write';

/** Hidden records, which include those in the trash, are never found, and their grants do not count. */
export class VolumeCatalog {
  private readonly records: ReadonlyMap<VolumeId, VolumeRecord>;
  private readonly idsByName: ReadonlyMap<string, VolumeId>;
  private readonly snapshotsByVolume = new IdGroups<VolumeId>();
  private readonly grantedByClient = new IdGroups<string>();
  private readonly idsByReservedName = new IdGroups<string>();

  /** The caller maintains both maps, and reports each change to `changed`. */
  constructor(records: ReadonlyMap<VolumeId, VolumeRecord>, idsByName: ReadonlyMap<string, VolumeId>) {
    this.records = records;
    this.idsByName = idsByName;
  }

  changed(before: VolumeRecord | undefined, after: VolumeRecord | undefined): void {
    if (before) this.index(before, false);
    if (after) this.index(after, true);
  }

  /** Finds a record by its name, by a former name that is reserved for its writers, or as `id:42`. */
  find(name: string): VolumeRecord | null {
    return this.visible(this.idsByName.get(name) ?? this.idsByReservedName.ids(name)[0] ?? volumeIdIn(name));
  }

  /** Returns a snapshot whose map can be the base of a comparison. Throws if a recovery has left it doubtful. */
  base(id: VolumeId): CatalogEntry | null {
    const record = this.visible(id);
    if (record?.kind !== 'snapshot') return null;
    refuseDoubtful(record);
    return record;
  }

  /** Returns, oldest first, the origin and the snapshots of a volume. For a snapshot, those of its volume. */
  relatedSnapshots({ id, kind, originId }: CatalogEntry): CatalogEntry[] {
    const volumeId = kind === 'snapshot' ? originId : id;
    if (volumeId === null) return [];
    const ids = [this.visible(volumeId)?.originId ?? null, ...this.snapshotsByVolume.ids(volumeId)];
    return ids.filter((each) => each !== id).flatMap((each) => this.visible(each) ?? []);
  }

  /** Unlike the other lookups, includes hidden records. */
  allSnapshotsOf(id: VolumeId): VolumeRecord[] {
    return this.snapshotsByVolume.ids(id).flatMap((each) => this.records.get(each) ?? []);
  }

  accessOf(client: string, id: VolumeId): AccessMode {
    const grantOn = (record: VolumeRecord | null) => record?.access?.find((grant) => grant.client === client);
    const record = this.visible(id);
    const grant = grantOn(record);
    if (grant) return grant.readOnly ? 'read' : 'write';
    return record?.kind === 'snapshot' && grantOn(this.visible(record.originId))?.snapshots ? 'read' : 'none';
  }

  /** Returns the names of the volumes and snapshots that a client may access. */
  namesFor(client: string): string[] {
    const candidates = this.grantedByClient.ids(client).flatMap((id) => [id, ...this.snapshotsByVolume.ids(id)]);
    const ids = [...new Set(candidates)].filter((id) => this.accessOf(client, id) !== 'none');
    return ids.map((id) => this.records.get(id)!.name);
  }

  visible(id: VolumeId | null): VolumeRecord | null {
    const record = id === null ? undefined : this.records.get(id);
    return record === undefined || isHidden(record.name) ? null : record;
  }

  private index(record: VolumeRecord, isPresent: boolean): void {
    const { id, kind, originId, access = [] } = record;
    for (const name of reservedNamesOf(record)) this.idsByReservedName.set(name, id, isPresent);
    if (kind === 'snapshot' && originId !== null) this.snapshotsByVolume.set(originId, id, isPresent);
    for (const { client } of access) this.grantedByClient.set(client, id, isPresent);
  }
}
