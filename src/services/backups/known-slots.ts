/**
 * The key slots that a node has accepted, as empty files named `TARGET_ID.SHA256`. They reveal a replaced slot in a
 * target that has no MACs.
 */
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ArchipelagoError, isOutOfSpace, isSystemError } from '../../base/index.ts';

export class KnownSlots {
  private readonly directory: string;

  constructor(keysDirectory: string) {
    this.directory = join(dirname(keysDirectory), 'backup-slots');
  }

  readonly list = async (targetId: string): Promise<string[]> => {
    const names = await readdir(this.directory).catch((error: unknown) => {
      if (isSystemError(error, 'ENOENT')) return [];
      throw ArchipelagoError.from(error, `listing ${this.directory}`);
    });
    return names.flatMap((name) => (name.startsWith(`${targetId}.`) ? name.slice(targetId.length + 1) : []));
  };

  async add(targetId: string, digests: readonly string[]): Promise<void> {
    if (digests.length === 0) return;
    try {
      await mkdir(this.directory, 0o700).catch((error: unknown) => {
        if (!isSystemError(error, 'EEXIST')) throw error;
      });
      for (const digest of digests) await writeFile(join(this.directory, `${targetId}.${digest}`), '');
    } catch (error) {
      // A node with a failing disk must still make backups. Its next job tries again.
      if (!isOutOfSpace(error) && !isSystemError(error, 'EROFS', 'ENOENT', 'EIO'))
        throw ArchipelagoError.from(error, `writing to ${this.directory}`);
    }
  }
}
