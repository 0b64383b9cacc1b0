/**
 * The base of an incarnation is the registry state that its recovery started from. Recovery stores it next to the
 * backups, because the recovered registry does not record its origin. `gc adopt` then ignores backups older than the
 * base, and applies only the changes from a newer one. If the store is full, the base stays on the recovered node.
 */
import { ArchipelagoError, type Log } from '../../base/index.ts';
import type { BackupParts } from '../../blocker/index.ts';
import type { RegistryBackupPart } from '../../cluster/recovery-messages.ts';
import type { Registry } from '../../registry/index.ts';
import { readCopies, removeSets } from '../registry-backups.ts';
import type { RegistryBackup } from './format.ts';
import { packBackup } from './full-backup.ts';
import { isNewer, savedState } from './newest-state.ts';
import { findBackups, type StoredBackups } from './reader.ts';
import { setOf } from './sets.ts';

/** Not a valid node name, so it cannot collide with one. */
const WRITER = '/recovery';

export function baseSetOf(incarnation: number): number {
  return setOf(incarnation, WRITER);
}

function baseSetsUpTo(incarnation: number): number[] {
  return Array.from({ length: incarnation }, (_, before) => baseSetOf(before + 1));
}

/** Returns the parts that leaders have written. `incarnation` is the last one that may have a base. */
export function withoutBases(parts: readonly RegistryBackupPart[], incarnation: number): RegistryBackupPart[] {
  const bases = new Set(baseSetsUpTo(incarnation));
  return parts.filter(({ set }) => !bases.has(set));
}

/**
 * Like `findBackups`, for the recovery that starts `incarnation`. The base of an interrupted attempt may be as new as a
 * deleted backup, and must not hide it.
 */
export function findBackupsBefore(
  incarnation: number,
  parts: readonly RegistryBackupPart[],
  clusterId: string,
): StoredBackups {
  const { backups, problems } = findBackups(parts, clusterId);
  const ofLeaders = findBackups(withoutBases(parts, incarnation), clusterId);
  return { backups, problems: [...new Set([...problems, ...ofLeaders.problems])] };
}

/** Removes the bases of the incarnations up to `adopted`, whose adoption has ended. */
export function removeBases(bases: BackupParts, adopted: number): Promise<void> {
  return removeSets(bases, baseSetsUpTo(adopted));
}

/** A base contains secrets, and `gc adopt` may run on another node, or crash after its commit. */
export function removeBasesAfterAdoption(bases: BackupParts, registry: Registry, log: Log): void {
  let removed = 0;
  const remove = () => {
    if (registry.awaitsAdoption || registry.incarnation === removed) return;
    removed = registry.incarnation;
    removeBases(bases, removed).catch((error: unknown) =>
      log.warn({ error: String(error) }, 'cannot remove the initial state of a recovery; the next start retries'),
    );
  };
  registry.onChange(remove);
  remove();
}

/** Stores the base of `incarnation`, which is about to start. */
export async function storeBase(
  store: BackupParts,
  local: BackupParts,
  incarnation: number,
  { origin, entries }: RegistryBackup,
): Promise<void> {
  // Until its adoption has ended, a state does not include the backups of earlier incarnations.
  const hasAdopted = !savedState(origin, entries).registry.awaitsAdoption;
  if (hasAdopted) await removeBases(local, origin.incarnation);
  const name = { set: baseSetOf(incarnation), part: 0 };
  const bytes = await packBackup(origin, entries);
  // An interrupted attempt may have started from another state.
  await local.removePart(name);
  try {
    await store.writePart(name, bytes);
  } catch (error) {
    if (ArchipelagoError.from(error, 'storing the registry backup').code !== 'no-space') throw error;
    await local.writePart(name, bytes);
    // An adoption on another node lacks the base, and must not apply an older backup.
    const parts = await readCopies(store);
    const isOlder = (set: number) => {
      const ofSet = parts.filter((part) => part.set === set);
      const found = findBackups(ofSet, origin.clusterId).backups[0]?.origin;
      if (found !== undefined && found.incarnation < origin.incarnation) return hasAdopted;
      return found?.incarnation === origin.incarnation && found.index < origin.index && !isNewer(found, origin);
    };
    await removeSets(store, [...new Set(parts.map(({ set }) => set))].filter(isOlder));
  }
}
