/** Combines the progress of an operation with the state of its target's transport. */
import type { TransferProgress } from '../api/client/transfer-job.ts';

/** Returns the callbacks for `withTarget`, and those for the operation's context. */
export function trackProgress(report: (progress: TransferProgress) => void) {
  let latest: TransferProgress = { doneBytes: 0, totalBytes: null };
  let waiting: string | undefined;
  const send = () => report({ ...latest, waiting });
  return {
    transport: {
      onThrottled: send,
      onWaiting(problem: string | null) {
        waiting = problem ?? undefined;
        send();
      },
    },
    context: {
      outage: () => waiting,
      onProgress(progress: TransferProgress) {
        latest = progress;
        send();
      },
    },
  };
}
