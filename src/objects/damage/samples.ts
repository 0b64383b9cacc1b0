/**
 * A guest's first write to a sub-block copies the rest of it from the base, with any damage. Healing the base does not
 * reach that copy, so the scrub looks for it by samples of the damaged sectors.
 */
import { hash } from 'node:crypto';
import { isZero, SECTOR_BYTES } from '../../base/index.ts';
import { SUB_BLOCKS } from '../../mapper/index.ts';
import type { DamageReport } from '../../registry/index.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';

const MAX_SAMPLES = 8;
const SUB_BLOCK_BYTES = BLOCK_BYTES / SUB_BLOCKS;

export type Samples = NonNullable<DamageReport['samples']>;

const sectorAt = (block: Uint8Array, offset: number) => block.subarray(offset, offset + SECTOR_BYTES);
const digestAt = (block: Uint8Array, offset: number) => hash('sha256', sectorAt(block, offset)).slice(0, 16);

/** Takes the first damaged sector of each sub-block. Zeros would not tell a copy from a hole. */
export function sampleDamage(damaged: Uint8Array, right: Uint8Array): Samples {
  const offsets: number[] = [];
  for (let offset = 0; offset < BLOCK_BYTES && offsets.length < MAX_SAMPLES; ) {
    const sector = sectorAt(damaged, offset);
    const isSample = Buffer.compare(sector, sectorAt(right, offset)) !== 0 && !isZero(sector);
    if (isSample) offsets.push(offset);
    offset += isSample ? SUB_BLOCK_BYTES - (offset % SUB_BLOCK_BYTES) : SECTOR_BYTES;
  }
  return offsets.map((offset) => ({ offset, digest: digestAt(damaged, offset) }));
}

/** Returns the offset of the first sample that the block has. */
export const findSample = (block: Uint8Array, samples: Samples): number | undefined =>
  samples.find(({ offset, digest }) => digestAt(block, offset) === digest)?.offset;
