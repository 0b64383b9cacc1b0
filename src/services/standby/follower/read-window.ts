/** Keeps one transfer from filling the queue of a slow link, in which the reads of all others would wait. */
import type { Target } from '../../../backup/target/target.ts';
import type { Clock } from '../../../base/index.ts';

const FIRST_WINDOW = 4;
const MAX_WINDOW = 64;
/** A faster read lets one more run at once, and a slower read one less. */
const LATENCY_MS = 3000;

export function limitReads(read: Target['read'], clock: Clock): Target['read'] {
  const waiting: (() => void)[] = [];
  let window = FIRST_WINDOW;
  let inFlight = 0;
  const admit = () => {
    for (; inFlight < window && waiting.length > 0; inFlight++) waiting.shift()!();
  };
  return async (key, maxBytes) => {
    await new Promise<void>((resolve) => {
      waiting.push(resolve);
      admit();
    });
    const startedMs = clock.nowMs();
    try {
      return await read(key, maxBytes);
    } finally {
      const step = clock.nowMs() - startedMs < LATENCY_MS ? 1 : -1;
      // Reads that leave the window unused say nothing about a larger one.
      if (step < 0 || inFlight >= window) window = Math.max(1, Math.min(MAX_WINDOW, window + step));
      inFlight--;
      admit();
    }
  };
}
