/** Assembles the newest registry backup of each incarnation from the parts in the store. */
import { ArchipelagoError, hex16 } from '../../base/index.ts';
import type { RegistryBackupPart } from '../../cluster/recovery-messages.ts';
import { type BackupOrigin, decodeBackup, decodeChanges, decodeOrigin } from './format.ts';
import { isNewer, stateOfBackup } from './newest-state.ts';
import { LAST_PART } from './sets.ts';

export interface StoredBackup {
  /** The origin of the last part applied. */
  readonly origin: BackupOrigin;
  /** Entry values by key, in the encoding that `Registry.load` takes. */
  readonly entries: ReadonlyMap<string, Uint8Array>;
}

export interface StoredBackups {
  /** The newest backup of each incarnation, newest first. */
  readonly backups: readonly StoredBackup[];
  /** Read errors. If there are any, a newer backup may be missing, and these may refer to data that GC has deleted. */
  readonly problems: readonly string[];
}

/** Both stores have the set in this form in the names of its parts. */
const describeSet = (set: number) => `a registry backup in the store (${hex16(set)})`;

export function findBackups(parts: readonly RegistryBackupPart[], clusterId: string): StoredBackups {
  const newest = new Map<number, StoredBackup>();
  const problems: string[] = [];
  for (const full of parts.filter(({ part }) => part === 0)) {
    try {
      const backup = assembleBackup(
        full,
        parts.filter(({ set }) => set === full.set),
        problems,
      );
      const { incarnation, index } = backup.origin;
      if (backup.origin.clusterId !== clusterId)
        throw new ArchipelagoError('conflict', `a registry backup belongs to cluster ${backup.origin.clusterId}`);
      if (index > (newest.get(incarnation)?.origin.index ?? -1)) newest.set(incarnation, backup);
    } catch (error) {
      problems.push(ArchipelagoError.from(error, 'a registry backup').message);
    }
  }
  const backups = [...newest.values()].sort((a, b) => b.origin.incarnation - a.origin.incarnation);
  return { backups, problems: [...problems, ...findDeleted(parts, backups)] };
}

/** Describes the sets that lack their full backup, and are newer than the backup that a recovery would use instead. */
function findDeleted(parts: readonly RegistryBackupPart[], backups: readonly StoredBackup[]): string[] {
  const complete = new Set(parts.filter(({ part }) => part === 0).map(({ set }) => set));
  // A recovery uses no backup from before an adoption that has ended. GC may take long to remove those.
  const findAdopted = () => backups.find((backup) => !stateOfBackup(backup).registry.awaitsAdoption);
  let adoptedIncarnation: number | undefined;
  const isMissed = ({ bytes }: RegistryBackupPart) => {
    try {
      const found = decodeOrigin(Buffer.from(bytes, 'base64'), 'a registry backup');
      const { incarnation } = found;
      const used = backups.find(({ origin }) => origin.incarnation <= incarnation)?.origin;
      if (used === undefined || !isNewer(found, used)) return false;
      adoptedIncarnation ??= findAdopted()?.origin.incarnation ?? 0;
      return incarnation >= adoptedIncarnation;
    } catch {
      // The age of a damaged part is unknown, and so is whether an undecodable registry has ended its adoption.
      return backups.length > 0;
    }
  };
  const deleted = new Set(parts.filter((part) => !complete.has(part.set) && isMissed(part)).map(({ set }) => set));
  return [...deleted].map((set) => `${describeSet(set)} lacks its first part`);
}

/**
 * Applies consecutive incremental parts to a full backup. Any parts after a mismatch are left over from an earlier
 * backup or were still being written.
 */
function assembleBackup(
  full: RegistryBackupPart,
  parts: readonly RegistryBackupPart[],
  problems: string[],
): StoredBackup {
  const what = describeSet(full.set);
  const backup = decodeBackup(Buffer.from(full.bytes, 'base64'), what);
  const entries = new Map(backup.entries.map(({ key, value }) => [key, value]));
  let { origin } = backup;
  for (let number = 1; number <= LAST_PART; number++) {
    const found = parts.find(({ part }) => part === number);
    if (found === undefined) break;
    let changes: ReturnType<typeof decodeChanges>;
    try {
      changes = decodeChanges(Buffer.from(found.bytes, 'base64'), `part ${number} of ${what}`);
    } catch (error) {
      problems.push(ArchipelagoError.from(error, what).message);
      break;
    }
    const { base, part, ...changed } = changes.origin;
    if (
      base !== backup.origin.index ||
      part !== number ||
      changed.incarnation !== origin.incarnation ||
      changed.term !== origin.term
    )
      break;
    for (const { key, value } of changes.entries) {
      if (value === null) entries.delete(key);
      else entries.set(key, value);
    }
    origin = changed;
  }
  return { origin, entries };
}
