/** The registry backup: one file `registry/<set>.<part>` per part. */
import { ArchipelagoError, hex16 } from '../../base/index.ts';
import type { BackupParts, PartName } from '../backup-parts.ts';
import { hex8 } from '../errors.ts';
import { REGISTRY } from './layout.ts';
import { syncDirectory, unlessMissing, writeDurably } from './system/durability.ts';
import { type FileSystem, systemFiles } from './system/file-system.ts';

const NAME = /^([0-9a-f]{16})\.([0-9a-f]{8})$/;

/** Keeps parts outside any store, in the subdirectory `name`. */
export function localBackupParts(directory: string, name: string): BackupParts {
  return backupPartsIn(systemFiles, directory, name);
}

export function backupPartsIn(files: FileSystem, directory: string, subdirectory = REGISTRY): BackupParts {
  const home = `${directory}/${subdirectory}`;
  const pathOf = ({ set, part }: PartName) => `${home}/${hex16(set)}.${hex8(part)}`;
  return {
    readPart: (name) => unlessMissing(files.promises.readFile(pathOf(name)), null, `reading ${pathOf(name)}`),
    async writePart(name, bytes) {
      const path = pathOf(name);
      // A set's single writer writes one part at a time. A file left by a dead writer is overwritten.
      const unfinished = `${path}.new`;
      try {
        const created = await files.promises.mkdir(home, { recursive: true, mode: 0o700 });
        if (created !== undefined) await syncDirectory(files, directory);
        await writeDurably(files, unfinished, bytes);
        await files.promises.rename(unfinished, path);
        await syncDirectory(files, home);
      } catch (error) {
        throw ArchipelagoError.from(error, `writing ${path}`);
      }
    },
    async removePart(name) {
      const path = pathOf(name);
      return unlessMissing(
        files.promises.unlink(path).then(() => true),
        false,
        `removing ${path}`,
      );
    },
    async listParts() {
      const found = await unlessMissing(files.promises.readdir(home), [], `listing ${home}`);
      return found.flatMap((name) => {
        const [, set, part] = NAME.exec(name) ?? [];
        return set === undefined || part === undefined
          ? []
          : [{ set: Number.parseInt(set, 16), part: Number.parseInt(part, 16) }];
      });
    },
  };
}
