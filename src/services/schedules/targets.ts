/** Prepares the target of a backup schedule. */
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { ScheduleTarget } from '../../registry/schedule-records.ts';
import type { BackupProcesses } from '../backups/processes.ts';

export interface ScheduleOptions {
  readonly raft: RaftNode;
  readonly backupProcesses: BackupProcesses;
}

/** Initializes a target. Throws if a voter cannot use it, because any voter can become the leader. */
export async function prepareTarget(
  cluster: ClusterAccess,
  options: ScheduleOptions,
  reference: Omit<ScheduleTarget, 'id'>,
  signal: AbortSignal,
): Promise<{ target: ScheduleTarget; uncheckedNodes: string[] }> {
  const id = await options.backupProcesses.run('prepare', { target: reference }, { signal });
  const target = { ...reference, id };
  const voters = options.raft.status().voters.filter((node) => node !== cluster.node);
  const checks = await Promise.allSettled(voters.map((node) => cluster.atNode(node, 'checkBackupTarget', target)));
  for (const check of checks)
    if (check.status === 'fulfilled' && check.value !== null) throw ArchipelagoError.fromBody(check.value);
  return { target, uncheckedNodes: voters.filter((_, index) => checks[index]!.status === 'rejected') };
}
