/** Events for the changes of an account that only the object index stores. */
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';

export async function recordChange(
  cluster: ClusterAccess,
  account: string,
  change: 'purged' | 'quotaChanged',
): Promise<void> {
  await cluster.propose({ type: 'noteAccountChange', account, change }).catch((error: unknown) => {
    // The change has taken effect, so a lost event must not fail its request.
    if (!(error instanceof ArchipelagoError)) throw error;
  });
}
