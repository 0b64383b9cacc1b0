/** The files under the storage: a LevelDB database and the watermark file in one directory. Simulators replace them. */
import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Level } from 'level';
import { type Pin, pathExists, syncDirectoryBlocking, withUnpinnedPaths } from '../../base/index.ts';
import { corrupt } from './records.ts';
import { type Database, openFailure } from './recovery.ts';
import { type Mark, type Marks, Watermark } from './watermark.ts';

export interface LevelFiles {
  readonly database: Database;
  /** True if the watermark file existed, as it does once the first batch has been synced. */
  readonly hadMark: boolean;
  /** Opens the watermark, creating it if `create`; `found` is the newest valid mark or null. */
  openMark(create: boolean): { readonly watermark: Marks; readonly found: Mark | null };
  /** Merges all files of the database. */
  compact?(): Promise<void>;
  /** Makes the directory entries of new files durable. */
  syncDirectories(): void;
}

/** The types of `level` also cover browsers, and so omit this method. */
interface Compactable {
  compactRange(start: string, end: string): Promise<void>;
}

export async function openLevelFiles(
  directory: string,
  pin: Pin = { name: directory, path: directory },
): Promise<LevelFiles> {
  mkdirSync(pin.path, { recursive: true });
  // LevelDB creates and deletes its files by path for as long as it is open.
  const path = join(pin.path, 'log');
  const markPath = join(directory, 'watermark');
  const hadMark = pathExists(markPath);
  if (hadMark && !pathExists(join(path, 'CURRENT')))
    throw corrupt('the database is missing, though it was synced before', directory);
  const database = new Level<string, Uint8Array>(path, { keyEncoding: 'utf8', valueEncoding: 'view' });
  await database.open().catch((error: unknown) => {
    throw openFailure(withUnpinnedPaths(pin, error), directory);
  });
  return {
    database,
    hadMark,
    openMark: (create) => Watermark.open(markPath, create),
    compact: () => (database as unknown as Compactable).compactRange('\0', '\x7f'),
    syncDirectories: () => {
      for (const each of [directory, dirname(directory)]) syncDirectoryBlocking(each);
    },
  };
}
