/** The times at which a daemon returns its free memory to the kernel. */
import type { Trimmer } from '../base/index.ts';

/** The interval doubles, so that the first trims follow the start closely. */
const FIRST_INTERVAL_MS = 4000;
/** A busy process faults malloc's pages in again after each trim. */
const MAX_INTERVAL_MS = 10 * 60_000;
/** The share of an interval for which the event loop of an idle process may run. */
const IDLE_UTILIZATION = 0.05;

/** Also compacts the heap once, after the first idle interval. V8 does that again whenever the heap has grown. */
export function scheduleTrims(trimmer: Trimmer, intervalMs = FIRST_INTERVAL_MS, isCompacted = false): void {
  const before = performance.eventLoopUtilization();
  // A timer of the `Clock` would keep the process alive.
  setTimeout(() => {
    const compacts = !isCompacted && performance.eventLoopUtilization(before).utilization < IDLE_UTILIZATION;
    if (compacts) trimmer.compactHeap();
    trimmer.trimMalloc();
    scheduleTrims(trimmer, Math.min(2 * intervalMs, MAX_INTERVAL_MS), isCompacted || compacts);
  }, intervalMs).unref();
}
