/** Lists the files of a `file` store while its daemons run. */
import { type Dirent, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The paths of all files below a directory. Garbage collection may remove a directory during the walk, and that one
 * counts as empty.
 */
export function filesBelow(directory: string): string[] {
  return entriesOf(directory).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return filesBelow(path);
    return entry.isFile() ? [path] : [];
  });
}

/** The disk space that the files below a directory occupy. */
export function allocatedBytes(directory: string): number {
  return filesBelow(directory).reduce(
    (bytes, path) => bytes + (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0) * 512,
    0,
  );
}

function entriesOf(directory: string): Dirent[] {
  try {
    return readdirSync(directory, { withFileTypes: true });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}
