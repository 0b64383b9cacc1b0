/** Finds the parent directory that denies this process access to a path. */
import { accessSync, constants, existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { ArchipelagoError } from '../base/index.ts';
import { quoted } from '../terminal/text.ts';

export function refuseClosedParent(path: string, user: { name: string }): void {
  const parent = dirname(path);
  if (parent === path) return;
  refuseClosedParent(parent, user);
  if (canEnter(parent) || !existsSync(parent)) return;
  throw new ArchipelagoError('forbidden', `the user ${user.name} cannot enter ${parent}`, {
    hint: `use a path outside it, or: setfacl -m u:${user.name}:x ${quoted(parent)}`,
  });
}

export function canEnter(directory: string): boolean {
  try {
    accessSync(directory, constants.X_OK);
    return true;
  } catch {
    // Missing or inaccessible. The callers distinguish the two.
    return false;
  }
}
