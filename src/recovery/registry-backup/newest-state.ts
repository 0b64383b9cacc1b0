/**
 * Chooses the newest registry state after a disaster, among a node's log, a backup file and the backups in the store.
 */
import { Registry, type StoredEntry } from '../../registry/index.ts';
import type { BackupOrigin, RegistryBackup } from './format.ts';
import type { StoredBackup } from './reader.ts';

export interface SavedState extends RegistryBackup {
  readonly registry: Registry;
}

export function savedState(origin: BackupOrigin, entries: readonly StoredEntry[]): SavedState {
  const registry = new Registry();
  registry.load(entries);
  return { origin, entries, registry };
}

export function stateOfBackup({ origin, entries }: StoredBackup): SavedState {
  const list = Array.from(entries, ([key, value]) => ({ key, value }));
  return savedState(origin, list);
}

/** The tail of a node's log may be uncommitted, so a backup of a later term is newer regardless of its index. */
export function isNewer(backup: BackupOrigin, other: BackupOrigin): boolean {
  if (backup.incarnation !== other.incarnation) return backup.incarnation > other.incarnation;
  return backup.index > other.index || backup.term > other.term;
}

/** `stored` has the store's newest backup of each incarnation, newest first. */
export function newestState(given: SavedState, stored: readonly SavedState[]): SavedState {
  const [newest] = stored;
  if (newest === undefined || !isNewer(newest.origin, given.origin)) return given;
  return stored.some((backup) => covers(backup, given)) ? newest : given;
}

/**
 * Returns true if a backup reflects every change in `given`. A later incarnation that was lost before its adoption may
 * have started from an older state.
 */
function covers({ origin, registry }: SavedState, given: SavedState): boolean {
  if (origin.incarnation === given.origin.incarnation)
    return origin.index === given.origin.index || isNewer(origin, given.origin);
  return origin.incarnation > given.origin.incarnation && !registry.awaitsAdoption;
}
