/** Hashes a stored block object, for a piece whose checksums are not known. */

import { createHash } from 'node:crypto';
import type { ObjectName } from '../../blocker/index.ts';
import type { Classified } from '../core/classes.ts';
import { checksumsOf, withoutTrailingZeros } from '../core/hashes.ts';
import { runsOf } from '../core/pieces.ts';
import { isDamageError } from '../damage/healer.ts';
import type { ContentReader, Pace } from './content-reader.ts';

const ZEROS = Buffer.alloc(64 << 10);

/**
 * Returns the checksums of the first `length` bytes if they have the block hash `sha256`. Returns null if they have
 * another, or if the store has lost them.
 */
export async function checksumsIfIntact(
  reader: Pick<ContentReader, 'read' | 'evict'>,
  { block, length, sha256, ...classified }: Classified & { block: ObjectName; length: number; sha256: string },
  pace: Pace = (chunks) => chunks,
): Promise<string | null> {
  reader.evict(block);
  const content = { size: length, blockBytes: length, blocks: runsOf([{ block }]), ...classified };
  const hash = createHash('sha256');
  const checksums: Buffer[] = [];
  // Zeros are hashed only once other bytes follow them.
  let zeros = 0;
  try {
    // All chunks but the last consist of whole checksum units.
    for await (const chunk of pace(reader.read(content, 0, length))) {
      checksums.push(Buffer.from(checksumsOf(chunk), 'base64'));
      const data = withoutTrailingZeros(chunk);
      for (; data.byteLength > 0 && zeros > 0; zeros -= Math.min(zeros, ZEROS.byteLength))
        hash.update(ZEROS.subarray(0, zeros));
      hash.update(data);
      zeros += chunk.byteLength - data.byteLength;
    }
  } catch (error) {
    if (isDamageError(error)) return null;
    throw error;
  }
  return hash.digest('hex') === sha256 ? Buffer.concat(checksums).toString('base64') : null;
}
