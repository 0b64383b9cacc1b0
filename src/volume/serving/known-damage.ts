/**
 * Block objects on the damage record. A read that needs one fails, as it does for a bad sector. So does a copy, which
 * would turn the damage into data that no scrub finds. A write that needs none of its bytes replaces them.
 */
import { ArchipelagoError } from '../../base/index.ts';
import { type BlockObject, mayBeBadSector, type ObjectName, type ObjectRange, storeCall } from '../../blocker/index.ts';

/** A rescue gives up this much around an unreadable byte. */
const SECTOR_BYTES = 4096;

export interface KnownDamage {
  /** Called for every read, so it must return at once while the record is empty. */
  has(object: ObjectName): boolean;
  /** Reads of a damaged object return what the store has instead of failing. Only for a snapshot. */
  readonly isRescue?: boolean;
}

export const NO_KNOWN_DAMAGE: KnownDamage = { has: () => false };

export function knownDamageError({ generation, index }: ObjectName): ArchipelagoError {
  const message = `block object ${index} of generation ${generation} is on record as damaged`;
  return new ArchipelagoError('io-error', message, {
    hint: '`archipelago scrub status` names what is affected; repair it, or overwrite the range',
  });
}

/** Reads a range of a damaged object. What is missing or unreadable becomes zeros. */
export async function rescueRange(object: BlockObject, { offset, bytes }: ObjectRange): Promise<void> {
  try {
    await storeCall((waiter) => object.read(offset, bytes, waiter), true);
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    const half = Math.ceil((offset + bytes.length / 2) / SECTOR_BYTES) * SECTOR_BYTES - offset;
    if (mayBeBadSector(error) && half < bytes.length) {
      await rescueRange(object, { offset, bytes: bytes.subarray(0, half) });
      await rescueRange(object, { offset: offset + half, bytes: bytes.subarray(half) });
    } else bytes.fill(0);
  }
}

export function isUnreadable(error: unknown): error is ArchipelagoError {
  return error instanceof ArchipelagoError && ['not-found', 'corrupt', 'io-error'].includes(error.code);
}
