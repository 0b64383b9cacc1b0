/** The browser's clock and timers. */

export function nowMs(): number {
  return Date.now();
}

/** Returns a function that cancels the timer. */
export function setTimer(delayMs: number, callback: () => void): () => void {
  const timer = setTimeout(callback, delayMs);
  return () => clearTimeout(timer);
}

/** Rejects if the signal aborts. */
export async function sleep(delayMs: number, signal?: AbortSignal): Promise<void> {
  signal?.throwIfAborted();
  const { promise, resolve } = Promise.withResolvers<unknown>();
  const cancel = setTimer(delayMs, () => resolve(null));
  signal?.addEventListener('abort', resolve);
  await promise;
  cancel();
  signal?.removeEventListener('abort', resolve);
  signal?.throwIfAborted();
}
