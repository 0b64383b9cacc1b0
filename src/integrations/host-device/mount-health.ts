/**
 * Detects a mounted file system that has stopped working, as ext4 and XFS do after I/O errors. Only a new mount repairs
 * that.
 */
import { constants } from 'node:fs';
import { stat } from 'node:fs/promises';
import { isSystemError, systemErrorName } from '../../base/index.ts';
import type { Mount } from './mounts.ts';
import { tryRun } from './programs.ts';

/** Linux 6.15 and later show these for ext4. */
const FAILED_OPTIONS = ['shutdown', 'emergency_ro'];
/** Opens an unnamed file in a directory (linux/fcntl.h). */
const O_TMPFILE = 0o20000000 | constants.O_DIRECTORY;
/** Exits with the error number. */
const OPEN_PROGRAM = 'exit(sysopen(my $file, $ARGV[0], $ARGV[1], 0600) ? 0 : $! + 0)';

/** Returns why the file system has failed, or null if it shows no failure. Writes nothing. */
export async function mountProblem({ path, options, superOptions = [] }: Mount): Promise<string | null> {
  const flag = superOptions.find(
    (option) => FAILED_OPTIONS.includes(option) || (option === 'ro' && options.includes('rw')),
  );
  if (flag !== undefined) return `the file system at ${path} has stopped after an error (it is marked '${flag}')`;
  return stat(path).then(
    () => null,
    (error: NodeJS.ErrnoException) => problemIn(error, path),
  );
}

/**
 * Like `mountProblem`, but also creates an unnamed file on a writable mount: ext4 reveals an aborted journal only at
 * the next write.
 */
export async function probeMount(mount: Mount): Promise<string | null> {
  const problem = await mountProblem(mount);
  if (problem !== null || !mount.options.includes('rw')) return problem;
  // The open waits for as long as the device does. In this process, four such waits would block all file operations.
  const { status } = await tryRun('perl', '-e', OPEN_PROGRAM, mount.path, String(O_TMPFILE | constants.O_WRONLY));
  return problemIn(-status, mount.path);
}

/** Other errors, such as ENOSPC, do not call for a remount. */
function problemIn(error: unknown, path: string): string | null {
  return isSystemError(error, 'EIO', 'EROFS')
    ? `the file system at ${path} has stopped after an error (${systemErrorName(error)})`
    : null;
}
