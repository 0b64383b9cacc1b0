/**
 * The remedy for a file that this process may not read, typically a secret that root created for a node that runs as
 * its own user.
 */

/** Returns null for all other errors. */
export function permissionHint(error: unknown): string | null {
  const { code, path } = error as NodeJS.ErrnoException;
  if (code !== 'EACCES') return null;
  return (
    "the node's user must be able to read the file and enter its directories, for example after: " +
    `chown ${process.getuid?.()} ${path}`
  );
}
