/** Keeps the buffers of received chunks from piling up. */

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

/** Freeing a smaller buffer costs more than it saves. */
const MIN_FREED_BYTES = 16 << 10;

/** The buffers whose whole content a consumer has copied. */
const copied = new WeakSet<ArrayBufferLike>();

/** Declares that the last consumer of a chunk has copied it. This alone changes nothing: see `discardChunk`. */
export function markCopied({ buffer, byteLength }: Uint8Array): void {
  if (byteLength >= MIN_FREED_BYTES && byteLength === buffer.byteLength) copied.add(buffer);
}

/**
 * For the source of a received chunk, once its consumer has requested the next one. A chunk that was copied is freed,
 * so that the next one reuses its memory while that is in the CPU's cache. A consumer may have kept any other chunk.
 */
export function discardChunk({ buffer, byteLength }: Uint8Array): void {
  // `freeBuffer` would skip a chunk of up to `Buffer.poolSize`. This one has its whole buffer, so it is not pooled.
  if (copied.has(buffer)) (buffer as ArrayBuffer).transfer(0);
  else countGarbage(byteLength);
}
