/** How this program was installed, which decides how a node runs and which remedy a message names. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

export interface Installation {
  readonly kind: 'deb' | 'npm' | 'checkout';
  /** Holds package.json, bin/, src/ and systemd/. */
  readonly directory: string;
}

/** The Debian package marks its package.json; npm installs below a directory `node_modules`. */
export function installation(directory = resolve(fileURLToPath(import.meta.url), '../../..')): Installation {
  const { installedBy } = JSON.parse(readFileSync(`${directory}/package.json`, 'utf8')) as { installedBy?: unknown };
  if (installedBy === 'deb') return { kind: 'deb', directory };
  return { kind: directory.includes('/node_modules/') ? 'npm' : 'checkout', directory };
}
