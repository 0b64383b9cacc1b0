/**
 * What a promoted volume keeps of its past in other clusters. It only guides the choice of seeds and the retention of
 * backups, and refers to no data.
 */
import { z } from 'zod';
import { PAST_FEATURES, wasEnabled } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal, volumeOf } from '../lookup.ts';
import { type Lineage, lineage, volumeId } from '../records.ts';
import type { State } from '../state.ts';
import type { ReplicaRecord } from './replicas.ts';

export const MAX_LINEAGE = 16;
export const MAX_PREDECESSORS = 8;

export const lineageCommands = {
  /** Gives a replica, or the hidden volume of a restore, the lineage of the backed-up volume. */
  recordLineage: command(
    { id: volumeId, lineage },
    z.null(),
    (state, { id, lineage }) => {
      const volume = volumeOf(state, id);
      if (volume.record.replica === undefined && volume.record.importer === null)
        throw refusal('conflict', 'only a replica or a hidden volume can be given a lineage');
      if (lineage.handles.length > MAX_LINEAGE || lineage.predecessors.length > MAX_PREDECESSORS)
        throw refusal('invalid-argument', 'the lineage is too long');
      state.putVolume({ ...volume, record: { ...volume.record, lineage } });
      return null;
    },
    PAST_FEATURES.volumeSuccession,
  ),
};

/** Returns the fields that the volume of a promoted replica gets. */
export function promotedLineage({ level }: State, { replica, lineage }: ReplicaRecord): { lineage?: Lineage } {
  if (!wasEnabled(level, 'volumeSuccession')) return {};
  const { clusterId, volumeId: id, backup, snapshotId } = replica;
  const predecessors = [{ clusterId, id, backup, snapshotId: String(snapshotId) }, ...(lineage?.predecessors ?? [])];
  return { lineage: { handles: lineage?.handles ?? [], predecessors: predecessors.slice(0, MAX_PREDECESSORS) } };
}
