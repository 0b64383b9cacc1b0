/** Reads and removes registry backups in the store for the control process. */
import { ArchipelagoError } from '../base/index.ts';
import type { BackupParts, PartName } from '../blocker/index.ts';
import type { RegistryBackupPart } from '../cluster/recovery-messages.ts';
import { type BackupOrigin, decodeOrigin, UNAUTHENTIC_PART } from './registry-backup/format.ts';
import { LAST_PART } from './registry-backup/sets.ts';

export async function readCopies(copies: BackupParts): Promise<RegistryBackupPart[]> {
  const parts: RegistryBackupPart[] = [];
  for (const { set, part } of await copies.listParts()) {
    const bytes = await readPart(copies, { set, part });
    if (bytes !== null) parts.push({ set, part, bytes: Buffer.from(bytes).toString('base64') });
  }
  return parts;
}

/** A part that fails its authentication counts as missing, so that the leader writes it again. */
export async function hasPart(copies: BackupParts, name: PartName): Promise<boolean> {
  const bytes = await readPart(copies, name);
  return bytes !== null && bytes !== UNAUTHENTIC_PART;
}

/** Damage to one part must not hide the others from a recovery, whether or not the store is encrypted. */
function readPart(copies: BackupParts, name: PartName): Promise<Uint8Array | null> {
  return copies.readPart(name).catch((error: unknown) => {
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return UNAUTHENTIC_PART;
    throw error;
  });
}

export async function removeSets(copies: BackupParts, sets: readonly number[]): Promise<void> {
  for (const set of await sortByAge(copies, sets)) {
    // The full backup goes first: the other parts are useless without it. `invalidateSets` may have left only those.
    const existed = [await copies.removePart({ set, part: 0 }), await copies.removePart({ set, part: 1 })];
    if (!existed.includes(true)) continue;
    for (let part = 2; part <= LAST_PART; part++) await copies.removePart({ set, part });
  }
}

/**
 * Removes only the full backups, for sets that a new leader may be writing again. The incremental parts stay: they show
 * a recovery that a backup newer than the remaining ones has been deleted.
 */
export async function invalidateSets(copies: BackupParts, sets: readonly number[]): Promise<void> {
  for (const set of await sortByAge(copies, sets)) await copies.removePart({ set, part: 0 });
}

type Position = Pick<BackupOrigin, 'incarnation' | 'index'>;

const comparePositions = (a: Position, b: Position) => a.incarnation - b.incarnation || a.index - b.index;

/** The oldest set is removed first, because a recovery after an interruption would take it for the current state. */
async function sortByAge(copies: BackupParts, sets: readonly number[]): Promise<readonly number[]> {
  if (sets.length < 2) return sets;
  const found: (Position & { set: number })[] = [];
  for (const set of sets) found.push({ ...(await readPosition(copies, set)), set });
  return found.sort(comparePositions).map(({ set }) => set);
}

/** Returns the position of the newest part of a set. */
async function readPosition(copies: BackupParts, set: number): Promise<Position> {
  let newest: Position = { incarnation: 0, index: 0 };
  try {
    for (let part = 0; part <= LAST_PART; part++) {
      const bytes = await copies.readPart({ set, part });
      if (bytes === null) break;
      const origin = decodeOrigin(bytes, 'a registry backup');
      if (comparePositions(origin, newest) > 0) newest = origin;
    }
    return newest;
  } catch (error) {
    if (!(error instanceof ArchipelagoError)) throw error;
    // An unreadable set may be the newest, and shows a recovery that the others may be outdated. It must not stop GC.
    return { incarnation: Number.MAX_SAFE_INTEGER, index: 0 };
  }
}
