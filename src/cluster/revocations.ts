/** A disaster recovery undoes a revocation of access that the registry backup in the store lacks. */
import { retryUntil } from '../base/index.ts';
import type { RaftNode } from '../raft/index.ts';
import type { ClusterAccess } from './cluster-access.ts';

/** How long a revocation waits for the registry backup. */
const BACKUP_RETRY = { timeoutMs: 3000, intervalMs: 500 };

export const NOT_BACKED_UP =
  'the registry backup in the store could not be updated; until it is, a disaster recovery would restore the access. ' +
  'Repair the store, or free space';

export interface RevocationOptions {
  readonly raft: Pick<RaftNode, 'status'>;
}

/** Resolves to true once a restore from the store would include all changes so far. A full store only prevents that. */
export function saveBackup(cluster: ClusterAccess, { raft }: RevocationOptions): Promise<boolean> {
  return retryUntil({ clock: cluster.clock, ...BACKUP_RETRY }, async (remainingMs) => {
    const { leader } = raft.status();
    return leader !== null && (await cluster.tryNode(leader, 'saveBackup', {}, Math.max(1, remainingMs))) === true;
  });
}

/** Waits for the backup, and adds a warning to the result of a revocation if that fails. Never rejects. */
export async function confirmRevocation<View extends object>(
  cluster: ClusterAccess,
  options: RevocationOptions,
  view: View,
): Promise<View & { warnings?: string[] }> {
  return (await saveBackup(cluster, options)) ? view : { ...view, warnings: [NOT_BACKED_UP] };
}
