/**
 * A guest's first write to a sub-block copies the rest of it from the base, with any damage. Healing the base does not
 * reach that copy, so the scrub looks for it by samples of the damaged sectors.
 */
import { hash } from 'node:crypto';
import { isZero, SECTOR_BYTES } from '../../base/index.ts';
import { SUB_BLOCKS } from '../../mapper/index.ts';
import type { DamageEntry, DamageReport, VolumeRecord } from '../../registry/index.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';

/** Enough for the first and the last damaged sector of each sub-block. A write that covers both leaves no damage. */
const MAX_SAMPLES = 2 * SUB_BLOCKS;
const SUB_BLOCK_BYTES = BLOCK_BYTES / SUB_BLOCKS;
const DIGEST_RANGE = 2 ** 32;
const COPIED = 'copied damaged data';

export type Samples = NonNullable<DamageReport['samples']>;

const sectorAt = (block: Uint8Array, offset: number) => block.subarray(offset, offset + SECTOR_BYTES);
const offsetOf = (sample: number) => Math.floor(sample / DIGEST_RANGE) * SECTOR_BYTES;
const sampleAt = (block: Uint8Array, offset: number) =>
  (offset / SECTOR_BYTES) * DIGEST_RANGE + hash('sha256', sectorAt(block, offset), 'buffer').readUInt32BE();

/** Gives each damaged sub-block an equal share of the samples. */
export function sampleDamage(damaged: Uint8Array, right: Uint8Array): Samples {
  const offsets: number[] = [];
  for (let offset = 0; offset < BLOCK_BYTES; offset += SECTOR_BYTES)
    if (Buffer.compare(sectorAt(damaged, offset), sectorAt(right, offset)) !== 0) offsets.push(offset);
  const subBlocks = [...Map.groupBy(offsets, (offset) => Math.floor(offset / SUB_BLOCK_BYTES)).values()];
  const share = Math.floor(MAX_SAMPLES / subBlocks.length);
  return subBlocks.flatMap((each) => pickEvenly(each, share)).map((offset) => sampleAt(damaged, offset));
}

/** The result includes the first and the last item. */
function pickEvenly(items: readonly number[], count: number): readonly number[] {
  if (items.length <= count) return items;
  return Array.from({ length: count }, (_, place) => items[Math.round((place * (items.length - 1)) / (count - 1))]!);
}

/** `own` is the object of a partial block over `base`, at byte `start` of `user`. Returns null if it has no sample. */
export function describeCopiedDamage(own: Uint8Array, base: DamageEntry, user: VolumeRecord, start: number) {
  const offsets = (base.samples ?? []).filter((sample) => sampleAt(own, offsetOf(sample)) === sample).map(offsetOf);
  const certain = offsets.find((offset) => !isZero(sectorAt(own, offset)));
  if (certain !== undefined) return `a write has ${COPIED} to byte ${start + certain}`;
  // Guests write zeros too. They count only in a sub-block with data, of a volume that existed before the healing.
  const volumeId = user.kind === 'snapshot' ? (user.originId ?? user.id) : user.id;
  if (volumeId >= (base.nextVolumeId ?? Number.POSITIVE_INFINITY)) return null;
  const possible = offsets.find((offset) => {
    const first = offset - (offset % SUB_BLOCK_BYTES);
    return !isZero(own.subarray(first, first + SUB_BLOCK_BYTES));
  });
  return possible === undefined ? null : `a write may have ${COPIED} (zeros) to byte ${start + possible}`;
}

/** Whether a finding of the scrub comes from `describeCopiedDamage`, so that no healing outdates it. */
export const isCopiedDamage = (problem: string): boolean => problem.includes(COPIED);
