/** Random ids for uploads. One call to the generator costs as much as hashing a small object, so it serves many. */
import { randomFillSync } from 'node:crypto';

const ID_BYTES = 12;
const pool = Buffer.alloc(256 * ID_BYTES);
let used = pool.byteLength;

export function newUploadId(): string {
  if (used === pool.byteLength) {
    randomFillSync(pool);
    used = 0;
  }
  used += ID_BYTES;
  return pool.toString('base64url', used - ID_BYTES, used);
}
