import { readFileSync } from 'node:fs';

const readVersion = (): string =>
  JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')).version;

/** The version of the running program. */
export const VERSION = readVersion();

/** Differs from `VERSION` once an upgrade has replaced the program's files. Null if they cannot be read. */
export function installedVersion(): string | null {
  try {
    return readVersion();
  } catch {
    // The package was removed, or is being replaced.
    return null;
  }
}
