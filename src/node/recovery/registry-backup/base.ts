/**
 * The base of an incarnation is the registry state that its recovery started from. Recovery stores it next to the
 * backups, because the recovered registry does not record its origin. `gc adopt` then ignores backups older than the
 * base, and applies only the changes from a newer one.
 */
import { ArchipelagoError } from '../../../base/index.ts';
import type { BackupParts } from '../../../blocker/index.ts';
import { readCopies, removeSets } from '../../data/registry-backups.ts';
import type { RegistryBackup } from './format.ts';
import { packBackup } from './full-backup.ts';
import { savedState } from './newest-state.ts';
import { findBackups } from './reader.ts';
import { setOf } from './sets.ts';

/** Not a valid node name, so it cannot collide with one. */
const WRITER = '/recovery';

export function baseSetOf(incarnation: number): number {
  return setOf(incarnation, WRITER);
}

/** Stores the base of `incarnation`, which is about to start. */
export async function storeBase(
  store: BackupParts,
  incarnation: number,
  { origin, entries }: RegistryBackup,
): Promise<void> {
  try {
    await store.writePart({ set: baseSetOf(incarnation), part: 0 }, await packBackup(origin, entries));
  } catch (error) {
    if (ArchipelagoError.from(error, 'storing the registry backup').code !== 'no-space') throw error;
    // A full store must not prevent recovery. Delete the older backups instead, so that none of them is applied.
    const parts = await readCopies(store);
    // Until its adoption has ended, a state does not include the backups of earlier incarnations.
    const hasAdopted = savedState(origin, entries).registry.collection().suspended !== true;
    const isOlder = (set: number) => {
      const ofSet = parts.filter((part) => part.set === set);
      const found = findBackups(ofSet, origin.clusterId).backups[0]?.origin;
      if (found !== undefined && found.incarnation < origin.incarnation) return hasAdopted;
      return found?.incarnation === origin.incarnation && found.index < origin.index;
    };
    await removeSets(store, [...new Set(parts.map(({ set }) => set))].filter(isOlder));
  }
}
