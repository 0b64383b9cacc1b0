/** Sleeping, timeouts and retries on a `Clock`. */
import type { Clock } from './clock.ts';
import { ArchipelagoError } from './errors.ts';

/** Resolves after the delay, or as soon as `signal` aborts. Leaves no listener on the signal. */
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

/** Rejects with `timeout` if the work takes longer. The work is not cancelled. */
export function withTimeout(work: Promise<unknown>, timeoutMs: number, clock: Clock): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(Math.max(1, timeoutMs), () =>
      reject(new ArchipelagoError('timeout', 'took too long')),
    );
    work.then(() => resolve(), reject).finally(() => timer.cancel());
  });
}

export interface RetryOptions {
  readonly clock: Clock;
  /** Checked after each attempt. An attempt in progress is never interrupted. */
  readonly timeoutMs: number;
  /** The pause between attempts. */
  readonly intervalMs: number;
  /** Selects the errors to retry. By default every error is final. */
  readonly retryOn?: (error: ArchipelagoError) => boolean;
  /** Prevents further attempts: the call then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Repeats `attempt` while it returns `false` or throws an error that `retryOn` selects. After the timeout, the outcome
 * of the last attempt stands: the call returns `false` or rethrows that error.
 */
export async function retryUntil<Result>(
  { clock, timeoutMs, intervalMs, retryOn, signal }: RetryOptions,
  attempt: (remainingMs: number) => Result | Promise<Result>,
): Promise<Result> {
  const deadlineMs = clock.nowMs() + timeoutMs;
  for (;;) {
    signal?.throwIfAborted();
    try {
      const result = await attempt(deadlineMs - clock.nowMs());
      if (result !== false || clock.nowMs() >= deadlineMs) return result;
    } catch (error) {
      if (!retryOn?.(ArchipelagoError.from(error, 'retry')) || clock.nowMs() >= deadlineMs) throw error;
    }
    await pause(clock, intervalMs, signal);
  }
}
