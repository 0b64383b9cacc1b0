/** Removes the temporary volume or snapshot of an ended job, however long the quorum or a client prevents that. */
import { type ArchipelagoError, type RetryOptions, retryUntil } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';

const BACKGROUND = { timeoutMs: Number.POSITIVE_INFINITY, intervalMs: 5000 };

/**
 * Repeats `attempt` until it succeeds. After the timeout the call rejects, so that the job can end, and the attempts
 * continue at a lower rate. Each such loop belongs to one record, and ends with it.
 */
export async function retryCleanup(
  cluster: ClusterAccess,
  timing: Pick<RetryOptions, 'timeoutMs' | 'intervalMs'>,
  attempt: () => Promise<void>,
): Promise<void> {
  try {
    await retryUntil({ clock: cluster.clock, ...timing, retryOn: () => true }, attempt);
  } catch (error) {
    cleanUpInBackground(cluster, attempt);
    throw error;
  }
}

export function cleanUpInBackground({ clock, log }: ClusterAccess, attempt: () => Promise<void>): void {
  let loggedCode: string | undefined;
  const retryOn = ({ code, message }: ArchipelagoError) => {
    if (code !== loggedCode) log.warn({ code, error: message }, 'a temporary volume is not removed yet; retrying');
    loggedCode = code;
    return true;
  };
  void retryUntil({ clock, ...BACKGROUND, retryOn }, attempt);
}
