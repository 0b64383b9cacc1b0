/** The browser's clock and timers. */

export function nowMs(): number {
  return Date.now();
}

/** Returns a function that cancels the timer. */
export function setTimer(delayMs: number, callback: () => void): () => void {
  const timer = setTimeout(callback, delayMs);
  return () => clearTimeout(timer);
}
