/**
 * Returns free memory to the kernel, through the optional `native/trim.c`. Loading the modules leaves free pages
 * between live allocations, in malloc's heaps and in V8's, and so does each burst of work.
 */
import { describeAddonError, installation, type Log, loadAddon } from '../base/index.ts';

export interface Trimmer {
  /** Returns malloc's free pages, on another thread. */
  trimMalloc(): void;
  /** Starts an incremental garbage collection that compacts the heap and returns its free pages. */
  compactHeap(): void;
}

/** The interval doubles, so that the first trims follow the start closely. */
const FIRST_INTERVAL_MS = 4000;
/** A busy process faults malloc's pages in again after each trim. */
const MAX_INTERVAL_MS = 10 * 60_000;
/** The share of an interval for which the event loop of an idle process may run. */
const IDLE_UTILIZATION = 0.05;

/** Throws if the addon is missing, stale or does not load. */
export function loadTrimmer(directory: string): Trimmer {
  return loadAddon(directory, 'src/daemon/native/trim.c', 'build/archipelago_trim.node');
}

export function trimRegularly(log: Log): void {
  try {
    scheduleTrims(loadTrimmer(installation().directory));
  } catch (error) {
    log.debug({ reason: describeAddonError(error) }, 'free memory stays resident without the memory trimmer');
  }
}

/** Also compacts the heap once, after the first idle interval. Later, V8 does that by itself after the heap has grown. */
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
