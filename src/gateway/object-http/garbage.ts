/**
 * Node allocates a buffer for each received chunk. V8 reacts to their total size with full garbage collections, which
 * would take a fifth of the CPU time of a large upload. A scavenge frees them too, and costs almost nothing.
 */
import { getHeapStatistics } from 'node:v8';

const SCAVENGE_EVERY_BYTES = 8 << 20;
/** Requested scavenges can fill the old generation without ever making V8 start a full collection. */
const MAX_HEAP_GROWTH_BYTES = 24 << 20;

let bytesSinceScavenge = 0;
/** The smallest size of the heap since the last full collection. */
let liveBytes = Number.POSITIVE_INFINITY;

/** Does nothing in a process without `--expose-gc`. */
export function countGarbage(bytes: number): void {
  bytesSinceScavenge += bytes;
  if (bytesSinceScavenge < SCAVENGE_EVERY_BYTES) return;
  bytesSinceScavenge = 0;
  globalThis.gc?.({ type: 'minor' });
  const usedBytes = getHeapStatistics().used_heap_size;
  liveBytes = Math.min(liveBytes, usedBytes);
  if (usedBytes - liveBytes < MAX_HEAP_GROWTH_BYTES) return;
  globalThis.gc?.();
  liveBytes = getHeapStatistics().used_heap_size;
}
