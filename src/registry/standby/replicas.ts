/** Finds and names the snapshots of a standby. */
import { withSuffix } from '../../base/index.ts';
import type { Replica, VolumeRecord } from '../records.ts';
import type { Standby } from './records.ts';

export type ReplicaRecord = VolumeRecord & { readonly replica: Replica };

const ownOf = (all: readonly ReplicaRecord[], { clusterId, schedule }: Standby) =>
  all.filter(({ replica }) => replica.clusterId === clusterId && replica.schedule === schedule);

/** Returns the whole replicas of a standby that are not retired, in the order of their ids. */
export function replicasOf(all: readonly ReplicaRecord[], standby: Standby): ReplicaRecord[] {
  return ownOf(all, standby).filter(({ replica }) => replica.state === 'current' || replica.state === 'promoted');
}

/** Returns the checkpoints of unfinished copies. No drill or promotion may use them. */
export function partialsOf(all: readonly ReplicaRecord[], standby: Standby): ReplicaRecord[] {
  return ownOf(all, standby).filter(({ replica }) => replica.state === 'partial');
}

/** Returns the current replica of each volume by the volume's id. After a recovery, a volume may have several. */
export function currentReplicas(all: readonly ReplicaRecord[], standby: Standby): Map<string, ReplicaRecord> {
  const newest = new Map(replicasOf(all, standby).map((record) => [record.replica.volumeId, record]));
  return new Map([...newest].filter(([, { replica }]) => replica.state === 'current'));
}

/** The id makes the name unique, so that a reader that reconnects by it never gets other data. */
export const replicaName = ({ id, replica }: ReplicaRecord) =>
  withSuffix(replica.settings.name, `@standby-${replica.state === 'partial' ? 'partial-' : ''}${id}`);
