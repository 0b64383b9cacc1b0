/**
 * Node allocates a buffer for each received chunk. V8 reacts to their total size with full garbage collections, which
 * would take a fifth of the CPU time of a large upload. A scavenge frees them too, and costs almost nothing.
 */
const SCAVENGE_EVERY_BYTES = 8 << 20;

let bytesSinceScavenge = 0;

/** Does nothing in a process without `--expose-gc`. */
export function countGarbage(bytes: number): void {
  bytesSinceScavenge += bytes;
  if (bytesSinceScavenge < SCAVENGE_EVERY_BYTES) return;
  bytesSinceScavenge = 0;
  globalThis.gc?.({ type: 'minor' });
}
