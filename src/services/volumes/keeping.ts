/** The changes with which an operator keeps a temporary snapshot: a rename, a protection, a restore from the trash. */
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { type Command, EXPORT_LABEL, RECOVERED_LABEL, type VolumeRecord } from '../../registry/index.ts';
import { type ChangeRequest, changeVolume, isStale } from './changing.ts';

type KeepingType = 'rename' | 'protect' | 'restoreFromTrash';

/** These labels let a cleanup remove or unprotect a snapshot. */
const TEMPORARY_LABELS = [EXPORT_LABEL, RECOVERED_LABEL];

/** Like `proposeChange`. The labels are removed first, so that no crash leaves them on a kept snapshot. */
export function proposeKeeping(
  cluster: ClusterAccess,
  request: Pick<ChangeRequest, 'volume' | 'signal'>,
  commandFor: (record: VolumeRecord) => Command & { type: KeepingType },
): Promise<VolumeRecord> {
  return changeVolume(cluster, { ...request, retryOn: isStale }, async (change) => {
    const { id, kind, labels } = change.record;
    const command = commandFor(change.record);
    const keys = TEMPORARY_LABELS.filter((key) => kind === 'snapshot' && key in labels);
    if (keys.length > 0)
      await change.propose({ type: 'label', id, labels: Object.fromEntries(keys.map((key) => [key, null])) });
    return change.propose<KeepingType>(command);
  });
}
