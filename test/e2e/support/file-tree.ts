/** Directories of files for clients to synchronize. */
import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';

/** Names that URLs, XML or a careless parser would change. */
export const AWKWARD_NAMES = ['007', 'a b+c', 'a%2Fb', '<&"\'>', 'dir/ü/😀.txt', 'dir/ x ', '__proto__', 'q?x=1#y'];

/** Creates files with random content. `sizes` is in bytes, by path. */
export function writeTree(directory: string, sizes: Iterable<readonly [string, number]>): void {
  for (const [name, size] of sizes) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), randomBytes(size));
  }
}

/** Returns the path and the SHA-256 of each file. */
export function describeTree(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .map((path) => `${relative(directory, path)} ${createHash('sha256').update(readFileSync(path)).digest('hex')}`)
    .sort();
}
