import { statSync } from 'node:fs';
import { ArchipelagoError } from './errors.ts';
import { permissionHint } from './permissions.ts';
import { isSystemError } from './system-errors.ts';

/** Throws if the path cannot be examined. `existsSync` returns false then, which no safety check may rely on. */
export function pathExists(path: string): boolean {
  try {
    statSync(path);
    return true;
  } catch (cause) {
    if (isSystemError(cause, 'ENOENT', 'ENOTDIR')) return false;
    const { code, message } = ArchipelagoError.from(cause, `cannot check whether ${path} exists`);
    throw new ArchipelagoError(code, message, { cause, hint: permissionHint(cause) ?? 'check its disk or mount' });
  }
}
