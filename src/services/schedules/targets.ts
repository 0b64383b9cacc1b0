/** Prepares the target of a backup schedule. */

import { ArchipelagoError, requireFeature } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { ScheduleTarget } from '../../registry/index.ts';
import type { Preparation, TargetReference } from '../backups/methods.ts';
import type { BackupProcesses } from '../backups/processes.ts';

export interface ScheduleOptions {
  readonly raft: RaftNode;
  readonly backupProcesses: BackupProcesses;
}

/** Initializes a target. Throws if a voter cannot use it, because any voter can become the leader. */
export async function prepareTarget(
  cluster: ClusterAccess,
  options: ScheduleOptions,
  request: Preparation & { readonly target: TargetReference },
  signal: AbortSignal,
): Promise<{ target: ScheduleTarget; uncheckedNodes: string[]; warnings: string[] }> {
  const { id, isEncrypted, warnings } = await options.backupProcesses.run('prepare', request, { signal });
  if (isEncrypted) requireFeature(cluster.registry.level, 'scheduleOptions', 'an encrypted target');
  const target = { location: request.target.location, id, ...(isEncrypted && { encrypted: isEncrypted }) };
  const voters = options.raft.status().voters.filter((node) => node !== cluster.node);
  const checks = await Promise.allSettled(voters.map((node) => cluster.atNode(node, 'checkBackupTarget', target)));
  for (const check of checks)
    if (check.status === 'fulfilled' && check.value !== null) throw ArchipelagoError.fromBody(check.value);
  return { target, warnings, uncheckedNodes: voters.filter((_, index) => checks[index]!.status === 'rejected') };
}
