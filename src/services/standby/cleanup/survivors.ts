/** Finds where the data of a leftover may live on: in a successor in this cluster, or in backups. */
import { handleOf } from '../../../backup/handles.ts';
import { DRILL_SOURCE_LABEL, REPLACED_LABEL } from '../../../base/index.ts';
import { visitInSlices } from '../../../cluster/slices.ts';
import { isReplaced, type Registry, replicasOf, type VolumeRecord } from '../../../registry/index.ts';
import { isListed } from '../../volumes/filters.ts';
import type { Candidate } from './leftovers.ts';

type Identity = { readonly clusterId: string; readonly id: string };

/** A backup of a volume. `snapshotId` orders those of one volume, and may be unknown. */
type Point = Identity & { readonly backup: string; readonly snapshotId?: string | number | null };

const toHandle = ({ clusterId, id }: Identity) => handleOf(clusterId, id);

export class Survivors {
  private readonly registry: Registry;
  private readonly clusterId: string;
  /** By handle, the backups that a followed replica or a promoted volume continues. */
  private readonly continued = new Map<string, Point[]>();
  /** The handles of the volumes that have a restored copy, which may be old. */
  private readonly restored = new Set<string>();

  private constructor(registry: Registry, clusterId: string) {
    this.registry = registry;
    this.clusterId = clusterId;
  }

  static async find(registry: Registry, clusterId: string): Promise<Survivors> {
    const survivors = new Survivors(registry, clusterId);
    const { standby } = registry;
    for (const { replica, lineage } of standby === null ? [] : replicasOf(registry.replicas(), standby)) {
      const { settings, clusterId, volumeId: id, backup, snapshotId } = replica;
      const source = { clusterId, id, backup, snapshotId };
      // A promoted replica goes with the first backup of its volume.
      if (replica.state === 'current') survivors.add([source, settings.restoredFrom, ...(lineage?.predecessors ?? [])]);
    }
    await visitInSlices(registry.sortedRecords(), (record) => {
      const { kind, restoredFrom, restoredState, lineage } = record;
      if (kind !== 'volume' || restoredFrom === undefined || !isListed(record) || isReplaced(record)) return;
      survivors.restored.add(toHandle(restoredFrom));
      // Version 0.6.0 recorded no state, so its volume may be a promoted one.
      if (restoredState?.isPromoted !== false) survivors.add([restoredFrom, ...(lineage?.predecessors ?? [])]);
    });
    return survivors;
  }

  /** Returns whether it has a successor here, and the keys under which a target may have it or its source. */
  of({ record, origin, continuedBackup }: Omit<Candidate, 'witnesses'>) {
    const { id, kind, labels, restoredFrom: source } = record;
    if (origin === 'replica' || (origin === 'drill' && kind === 'volume')) return this.ofReplica(record);
    const own = handleOf(this.clusterId, String(id));
    const sourceKeys = source ? [source.backup, toHandle(source)] : [];
    if (kind === 'snapshot') return { hasSuccessor: false, backupKeys: [...sourceKeys, own] };
    if (origin === 'restored') return { hasSuccessor: false, backupKeys: sourceKeys };
    const successor = labels[REPLACED_LABEL] ?? '';
    const hasSuccessor = this.continued.has(own) || this.continued.has(successor) || this.restored.has(successor);
    // The restore of a successor may have failed because its backup is damaged, so only the copy's own one counts.
    const successorKeys = continuedBackup === undefined ? [] : [continuedBackup, successor];
    return { hasSuccessor, backupKeys: [...sourceKeys.slice(0, 1), ...successorKeys] };
  }

  private ofReplica({ id, labels, replica: own, originId }: VolumeRecord) {
    const replica = own ?? (originId === null ? undefined : this.registry.byId(originId)?.replica);
    // Once a newer replica has displaced its origin, only its label links a drill to the followed volume.
    const [labelledId, ...labelled] = labels[DRILL_SOURCE_LABEL]?.split(' ') ?? [];
    const ofLabel = labelledId === String(id) ? labelled : [];
    const [source, backup] = replica ? [handleOf(replica.clusterId, replica.volumeId), replica.backup] : ofLabel;
    if (source === undefined || backup === undefined) return { hasSuccessor: false, backupKeys: [] };
    // A volume that was promoted from an earlier backup lacks the writes of this replica.
    const isAsNew = (point: Point) =>
      replica === undefined || point.backup === backup || Number(point.snapshotId ?? -1) >= replica.snapshotId;
    return { hasSuccessor: this.continued.get(source)?.some(isAsNew) ?? false, backupKeys: [backup, source] };
  }

  private add(points: readonly (Point | null)[]): void {
    for (const point of points) {
      if (point !== null) this.continued.set(toHandle(point), [...(this.continued.get(toHandle(point)) ?? []), point]);
    }
  }
}
