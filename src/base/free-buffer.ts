/** Frees large buffers early. Left to V8, they cause a full garbage collection every 30 MiB. */

/** Smaller buffers may be slices of Node's pool. */
const MIN_FREED_BYTES = Buffer.poolSize + 1;

/** Frees the memory behind a buffer that the caller owns. No pending I/O may refer to it. */
export function freeBuffer({ buffer }: Uint8Array): void {
  if (buffer.byteLength >= MIN_FREED_BYTES) (buffer as ArrayBuffer).transfer(0);
}
