/**
 * The remedy for a file that this process may not read, typically a secret that root created for a node that runs as
 * its own user.
 */
import { isSystemError } from './system-errors.ts';

/** Returns null for all other errors. */
export function permissionHint(error: unknown): string | null {
  const { path } = error as NodeJS.ErrnoException;
  if (!isSystemError(error, 'EACCES')) return null;
  return (
    "the node's user must be able to read the file and enter its directories, for example after: " +
    `chown ${process.getuid?.()} ${path}`
  );
}
