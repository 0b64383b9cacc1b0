/** Removes the temporary volume or snapshot of an ended job, however long the quorum or a client prevents that. */
import { type Clock, type RetryOptions, retryUntil } from '../../../base/index.ts';

const BACKGROUND = { timeoutMs: Number.POSITIVE_INFINITY, intervalMs: 5000 };

/**
 * Repeats `attempt` until it succeeds. After the timeout the call rejects, so that the job can end, and the attempts
 * continue at a lower rate. Each such loop belongs to one record, and ends with it.
 */
export async function retryCleanup(
  clock: Clock,
  timing: Pick<RetryOptions, 'timeoutMs' | 'intervalMs'>,
  attempt: () => Promise<void>,
): Promise<void> {
  try {
    await retryUntil({ clock, ...timing, retryOn: () => true }, attempt);
  } catch (error) {
    cleanUpInBackground(clock, attempt);
    throw error;
  }
}

export function cleanUpInBackground(clock: Clock, attempt: () => Promise<void>): void {
  void retryUntil({ clock, ...BACKGROUND, retryOn: () => true }, attempt);
}
