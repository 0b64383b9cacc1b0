/** Waiting on a clock. */
import type { Clock } from './clock.ts';
import { ArchipelagoError } from './errors.ts';

/** Ends at once when `signal` aborts. Leaves no listener behind, however often it is called. */
export function pause(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      timer.cancel();
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = clock.setTimer(delayMs, done);
    if (signal?.aborted) done();
    else signal?.addEventListener('abort', done);
  });
}

/** Rejects with `timeout` when the work takes longer; it goes on all the same. */
export function withTimeout(work: Promise<unknown>, timeoutMs: number, clock: Clock): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(Math.max(1, timeoutMs), () =>
      reject(new ArchipelagoError('timeout', 'took too long')),
    );
    work.then(() => resolve(), reject).finally(() => timer.cancel());
  });
}
