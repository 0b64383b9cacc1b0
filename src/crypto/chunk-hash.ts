/** The hash that names a chunk. It is the largest cost of a restore, so large chunks go to the thread pool. */
import { createHash, createHmac, type KeyObject, subtle } from 'node:crypto';

/** A smaller chunk costs less than its turn in the pool. */
const MIN_POOL_BYTES = 512 * 1024;

/** Returns the HMAC-SHA256 in hex, or the SHA-256 without a key. */
export async function hashChunk(data: Uint8Array, key?: KeyObject): Promise<string> {
  // Web Crypto refuses shared memory.
  if (data.length < MIN_POOL_BYTES || data.buffer instanceof SharedArrayBuffer)
    return (key ? createHmac('sha256', key) : createHash('sha256')).update(data).digest('hex');
  const bytes = data as Uint8Array<ArrayBuffer>;
  const digest = key
    ? subtle.sign('HMAC', key.toCryptoKey({ name: 'HMAC', hash: 'SHA-256' }, false, ['sign']), bytes)
    : subtle.digest('SHA-256', bytes);
  return Buffer.from(await digest).toString('hex');
}
