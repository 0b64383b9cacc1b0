/** The known damage of a snapshot, as a client that copies the snapshot needs it. */
import { ArchipelagoError } from '../../base/index.ts';
import type { Output } from '../admin.ts';
import type { AdminClient } from './client.ts';

export type SnapshotDamage = Output<'snapshotDamage'>;

export const NO_DAMAGE: SnapshotDamage = { problem: null, damagedBlocks: [], healedBlocks: [], healings: null };

export const uncheckedWarning = (name: string, cause = 'its snapshot was removed') =>
  `'${name}' was not checked for known damage: ${cause}`;

/** Returns null if the snapshot was removed. */
export function readDamage(
  client: AdminClient,
  snapshotId: string,
  signal: AbortSignal,
): Promise<SnapshotDamage | null> {
  return client.request('snapshotDamage', { name: `id:${snapshotId}` }, { signal }).catch((error: unknown) => {
    // The copy of a removed snapshot fails by itself.
    if (error instanceof ArchipelagoError && error.code === 'not-found') return null;
    throw error;
  });
}

/** Returns the damage that a copy may have, given the states at its start and at its end. */
export function damageOfCopy(before: SnapshotDamage, after: SnapshotDamage): SnapshotDamage {
  const wasHealed = after.healings !== null && after.healings !== before.healings;
  return {
    ...before,
    problem: after.problem ?? before.problem ?? (wasHealed ? 'a damaged block was healed during the copy' : null),
    damagedBlocks: before.damagedBlocks &&
      after.damagedBlocks && [...new Set([...before.damagedBlocks, ...after.damagedBlocks])],
  };
}
