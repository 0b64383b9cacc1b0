/** Loads the optional native code that scripts/build-addon.sh builds. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { sha256 } from './bytes.ts';

/** The paths are relative to an installation's `directory`. Throws if the addon is missing, stale or does not load. */
export function loadAddon<Addon>(directory: string, source: string, binary: string): Addon {
  const path = join(directory, binary);
  // The build compiles the same string into the addon.
  const stamp = `sources-${sha256(readFileSync(join(directory, source)), 'hex')}`;
  if (!readFileSync(path).includes(stamp)) throw new Error(`${path} was built for another version`);
  return createRequire(import.meta.url)(path) as Addon;
}

/** Returns the cause from an error of `loadAddon`, without the stack of modules that Node appends. */
export function describeAddonError(error: unknown): string {
  return (error as Error).message.split('\n')[0]!;
}
