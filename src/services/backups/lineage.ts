/** The ancestry of a record, under the identities that survive promotions and restores. */
import { isDeepStrictEqual } from 'node:util';
import type { Publication } from '../../api/backups/restore-sessions.ts';
import { handleOf, toHandles } from '../../backup/handles.ts';
import type { VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { type Lineage, MAX_LINEAGE, MAX_PREDECESSORS, type Registry, type VolumeRecord } from '../../registry/index.ts';

/** Every manifest header repeats the lineage. Only a malformed one is longer. */
const MAX_LINEAGE_CHARACTERS = 4096;

/**
 * Returns the record, its origin, and so on. A local one appears as its id, and a restored one as the handle of its
 * source. The lineage of a promoted volume takes the place of that volume and of its local ancestors.
 */
export function lineageOf(registry: Registry, record: VolumeRecord): string[] {
  const entries: string[] = [];
  for (const id of localAncestryOf(record)) {
    const { kind, lineage, restoredFrom: source } = (id === record.id ? record : registry.recordById(id)) ?? {};
    // A replica is a snapshot of the followed volume.
    if (kind === 'snapshot' || !lineage?.handles.length)
      entries.push(source ? handleOf(source.clusterId, source.id) : String(id));
    if (lineage?.handles.length) return [...entries, ...lineage.handles].slice(0, MAX_LINEAGE);
  }
  return entries;
}

export const localAncestryOf = ({ id, originId, ancestorIds = [] }: VolumeRecord) =>
  originId === null ? [id] : [id, originId, ...ancestorIds];

/** Proposes only a change. The lineage comes from a target, and may exceed the limits. */
export async function recordLineage(cluster: ClusterAccess, id: VolumeId, whole: Lineage): Promise<void> {
  const { registry } = cluster;
  const lineage = {
    handles: whole.handles.slice(0, MAX_LINEAGE),
    predecessors: whole.predecessors.slice(0, MAX_PREDECESSORS),
  };
  if (isDeepStrictEqual(registry.byId(id)?.lineage, lineage)) return;
  if (JSON.stringify(lineage).length > MAX_LINEAGE_CHARACTERS) return;
  await cluster.propose({ type: 'recordLineage', id, lineage });
}

/** A volume that is restored in the place of a promoted one continues its succession, so that a failback finds it. */
export async function continueLineage(cluster: ClusterAccess, member: Publication): Promise<void> {
  const { restoredFrom, predecessors, lineage = [] } = member;
  const record = cluster.registry.byId(Number(member.id) as VolumeId);
  if (restoredFrom === null || predecessors === undefined || !record?.importer) return;
  await recordLineage(cluster, record.id, {
    // A site restore has given it local ancestors.
    handles: record.originId === null ? toHandles(restoredFrom.clusterId, lineage) : [],
    predecessors: [{ ...restoredFrom, snapshotId: null }, ...predecessors],
  });
}
