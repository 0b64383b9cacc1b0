/**
 * A guest's first write to a part of a unit copies the rest of it from a base, with any damage. In an old map entry,
 * that is the rest of a sub-block. Healing the base does not reach that copy, so the scrub looks for it by samples of
 * the damaged sectors.
 */
import { hash } from 'node:crypto';
import { isZero, SECTOR_BYTES } from '../../base/index.ts';
import { type BlockEntry, extentsOf, SUB_BLOCKS, sourceAt, UNITS, UNITS_PER_SUB_BLOCK } from '../../mapper/index.ts';
import type { DamageEntry, DamageReport, VolumeRecord } from '../../registry/index.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';

/** The samples that the damaged parts of a block share, unless two for each part are more. */
const SHARED_SAMPLES = 2 * SUB_BLOCKS;
/** Once the damage record has this many samples, 2 MiB in the registry, sub-blocks are sampled instead of units. */
const MAX_FINE_SAMPLES = 64 * 2 * UNITS;
const DIGEST_RANGE = 2 ** 32;
/** These words are a stored format: they mark the findings in the registry, which have no code. */
const COPIED = 'copied damaged data';

export type Samples = NonNullable<DamageReport['samples']>;

const sectorAt = (block: Uint8Array, offset: number) => block.subarray(offset, offset + SECTOR_BYTES);
const offsetOf = (sample: number) => Math.floor(sample / DIGEST_RANGE) * SECTOR_BYTES;
const sampleAt = (block: Uint8Array, offset: number) =>
  (offset / SECTOR_BYTES) * DIGEST_RANGE + hash('sha256', sectorAt(block, offset), 'buffer').readUInt32BE();

/**
 * Samples at least the first and the last damaged sector of each unit: a write that covers both leaves no damage.
 * `recorded` is the number of samples in the damage record.
 */
export function sampleDamage(damaged: Uint8Array, right: Uint8Array, recorded: number): Samples {
  const offsets: number[] = [];
  for (let offset = 0; offset < BLOCK_BYTES; offset += SECTOR_BYTES)
    if (Buffer.compare(sectorAt(damaged, offset), sectorAt(right, offset)) !== 0) offsets.push(offset);
  const partBytes = BLOCK_BYTES / (recorded < MAX_FINE_SAMPLES ? UNITS : SUB_BLOCKS);
  const parts = [...Map.groupBy(offsets, (offset) => Math.floor(offset / partBytes)).values()];
  const share = Math.max(2, Math.floor(SHARED_SAMPLES / parts.length));
  return parts.flatMap((each) => pickEvenly(each, share)).map((offset) => sampleAt(damaged, offset));
}

/** The result includes the first and the last item. */
function pickEvenly(items: readonly number[], count: number): readonly number[] {
  if (items.length <= count) return items;
  return Array.from({ length: count }, (_, place) => items[Math.round((place * (items.length - 1)) / (count - 1))]!);
}

/** A source of a partial block that is newer than a healed base. */
interface PossibleCopy {
  readonly entry: BlockEntry;
  /** The position of the source in the entry. */
  readonly source: number;
  readonly bytes: Uint8Array;
}

/** Returns null unless `user` reads a sample of the damage of `base` from the copy. */
export function describeCopiedDamage({ entry, source, bytes }: PossibleCopy, base: DamageEntry, user: VolumeRecord) {
  const start = entry.sources[0].index * user.blockSizeBytes;
  const unitBytes = user.blockSizeBytes / UNITS;
  const unitAt = (offset: number) => Math.floor(offset / unitBytes);
  const isRead = (offset: number) => offset < user.blockSizeBytes && sourceAt(entry, unitAt(offset)) === source;
  const offsets = (base.samples ?? [])
    .filter((sample) => isRead(offsetOf(sample)) && sampleAt(bytes, offsetOf(sample)) === sample)
    .map(offsetOf);
  const certain = offsets.find((offset) => !isZero(sectorAt(bytes, offset)));
  if (certain !== undefined) return `a write has ${COPIED} to byte ${start + certain}`;
  // Guests write zeros too. They count only next to data, in a volume that existed before the healing.
  const volumeId = user.kind === 'snapshot' ? (user.originId ?? user.id) : user.id;
  if (volumeId >= (base.nextVolumeId ?? Number.POSITIVE_INFINITY)) return null;
  const possible = offsets.find((offset) => {
    const unit = unitAt(offset);
    const first = unit - (unit % UNITS_PER_SUB_BLOCK);
    const end = first + UNITS_PER_SUB_BLOCK;
    // A sub-block was not copied as a whole if an older source still holds a part of it.
    const [from, to] = extentsOf(entry, first, end).some((each) => each.source > source)
      ? [unit, unit + 1]
      : [first, end];
    return !isZero(bytes.subarray(from * unitBytes, to * unitBytes));
  });
  return possible === undefined ? null : `a write may have ${COPIED} (zeros) to byte ${start + possible}`;
}

/** Whether a finding of the scrub comes from `describeCopiedDamage`, so that no healing outdates it. */
export const isCopiedDamage = (problem: string): boolean => problem.includes(COPIED);
