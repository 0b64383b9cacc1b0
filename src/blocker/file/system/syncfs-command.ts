/**
 * Runs syncfs(2), which Node lacks, in a child process. The new session and the ignored signals let the child record
 * its outcome when the node's processes are killed or its service is stopped.
 *
 * The kernel tracks per descriptor which errors it has reported. `sync -f` of coreutils opens its own, so it misses an
 * error that another program has received. To use a descriptor of this process, the child inherits it and makes the
 * call with Perl, which is an essential package of Debian. Where that is impossible, it falls back to `sync -f`.
 */
import { spawn } from 'node:child_process';
import { relative } from 'node:path';
import { ERRNO } from '../../../base/index.ts';

const SYSCALL_NUMBERS: Partial<Record<NodeJS.Architecture, number>> = { x64: 306, arm64: 267 };
const SYSCALL = SYSCALL_NUMBERS[process.arch];

const BY_PATH = 'sync -f "$0"';
const BY_DESCRIPTOR = `perl -e 'syscall(${SYSCALL}, 3) == 0 or die "syncfs: $!\\n"'`;
const BY_DESCRIPTOR_IF_POSSIBLE = `if command -v perl >/dev/null; then ${BY_DESCRIPTOR}; else ${BY_PATH}; fi`;

/** Above every errno, with which a failed sync may exit, and every status of a signal. */
const NO_MARKER_STATUS = 200;
const CREATE_MARKER = `umask 077; true >>"$1" || exit ${NO_MARKER_STATUS}`;

/** The sync has not started, because its marker could not be created. */
export class NoMarkerError extends Error {}

/** See `FileSystem.syncfs`. */
export function runSyncfs(path: string, marker: string, fd?: number): Promise<void> {
  const sync = fd === undefined || SYSCALL === undefined ? BY_PATH : BY_DESCRIPTOR_IF_POSSIBLE;
  const script = `trap "" HUP INT TERM; ${CREATE_MARKER}; ${sync} && rm -f "$1"`;
  // A pinned path is valid in the child only until its exec, so it becomes the working directory.
  return run('setsid', ['sh', '-c', script, '.', relative(path, marker)], fd, path);
}

/** Returns true if `runSyncfs` uses a descriptor on this host. The probe's is invalid, so it syncs nothing. */
export async function canSyncfsByDescriptor(): Promise<boolean> {
  if (SYSCALL === undefined) return false;
  const probe = `syscall(${SYSCALL}, -1); exit($! == ${ERRNO.EBADF} ? 0 : 1)`;
  return run('setsid', ['perl', '-e', probe]).then(
    () => true,
    () => false,
  );
}

function run(program: string, args: readonly string[], fd?: number, cwd?: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd, stdio: ['ignore', 'ignore', 'pipe', fd ?? 'ignore'] });
    let message = '';
    child.on('error', reject);
    child.stderr?.on('data', (chunk: Buffer) => (message += chunk.toString()));
    child.on('close', (status, signal) => {
      if (status === 0) resolve();
      else if (status === NO_MARKER_STATUS) reject(new NoMarkerError(message));
      else reject(new Error(message || `syncing the file system ended with ${signal ?? `status ${status}`}`));
    });
  });
}
