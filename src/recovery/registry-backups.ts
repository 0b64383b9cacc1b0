/** Reads and removes registry backups in the store for the control process. */
import type { BackupParts } from '../blocker/index.ts';
import type { RegistryBackupPart } from '../cluster/recovery-messages.ts';
import { LAST_PART } from './registry-backup/sets.ts';

export async function readCopies(copies: BackupParts): Promise<RegistryBackupPart[]> {
  const parts: RegistryBackupPart[] = [];
  for (const { set, part } of await copies.listParts()) {
    const bytes = await copies.readPart({ set, part });
    if (bytes !== null) parts.push({ set, part, bytes: Buffer.from(bytes).toString('base64') });
  }
  return parts;
}

/** Removes the full backup, part 0, first: the other parts are useless without it. */
export async function removeSets(copies: BackupParts, sets: readonly number[]): Promise<void> {
  for (const set of sets) {
    if (!(await copies.removePart({ set, part: 0 }))) continue;
    for (let part = 1; part <= LAST_PART; part++) await copies.removePart({ set, part });
  }
}
