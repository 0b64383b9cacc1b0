/** A stand-in for a future release: this program with one more feature level. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { NEXT_VERSION } from './debian-package.ts';

const CHECKOUT = resolve(import.meta.dirname, '../../..');

/** Writes its `src`, `bin` and package.json into the directory. */
export function writeNextVersion(directory: string): void {
  for (const name of ['src', 'bin', 'package.json'])
    cpSync(join(CHECKOUT, name), join(directory, name), { recursive: true });
  const edit = (file: string, pattern: RegExp, replacement: string) =>
    writeFileSync(join(directory, file), readFileSync(join(directory, file), 'utf8').replace(pattern, replacement));
  edit('src/registry/levels.ts', /(const FIRST_VERSIONS = \[[^\]]*')/, `$1, '${NEXT_VERSION}'`);
  edit('package.json', /"version": "[^"]*"/, `"version": "${NEXT_VERSION}"`);
}
