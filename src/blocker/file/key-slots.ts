/** The key slots of an encrypted store, as files in subdirectories of the store. */
import { dirname } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';
import type { SlotFiles } from '../../crypto/key-slots.ts';
import { syncDirectory, unlessMissing, writeDurably } from './system/durability.ts';
import type { FileSystem } from './system/file-system.ts';

export function slotFilesIn(files: FileSystem, directory: string): SlotFiles {
  const pathOf = (key: string) => (key === '' ? directory : `${directory}/${key}`);
  return {
    name: `the store in ${directory}`,
    async *list(subdirectory) {
      const path = pathOf(subdirectory);
      for (const name of await unlessMissing(files.promises.readdir(path), [], `listing ${path}`))
        yield { key: `${subdirectory}/${name}` };
    },
    async read(key, maxBytes) {
      const content = await unlessMissing(files.promises.readFile(pathOf(key)), null, `reading ${pathOf(key)}`);
      return content && Buffer.from(content.subarray(0, maxBytes));
    },
    async write(key, content) {
      const path = pathOf(key);
      try {
        await files.promises.mkdir(dirname(path), { recursive: true, mode: 0o700 });
        // A temporary file could outlive its slot, and still open the store. A torn file fails its checksum.
        await writeDurably(files, path, content);
      } catch (error) {
        // An empty file, as in a full store, would look like a damaged slot. The write's error is the one to report.
        await files.promises.unlink(path).catch(() => undefined);
        throw ArchipelagoError.from(error, `writing ${path}`);
      }
    },
    remove: (key) => unlessMissing(files.promises.unlink(pathOf(key)), undefined, `removing ${pathOf(key)}`),
    sync: (key) => unlessMissing(syncDirectory(files, pathOf(key)), undefined, `syncing ${pathOf(key)}`),
  };
}
