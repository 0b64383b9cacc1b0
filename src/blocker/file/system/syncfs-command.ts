/**
 * Runs syncfs(2), which Node lacks, in a child process. The new session and the ignored signals let the child record
 * its outcome when the node's processes are killed or its service is stopped.
 *
 * The kernel tracks per descriptor which errors it has reported. `sync -f` of coreutils opens its own, so it misses an
 * error that another program has received. To use a descriptor of this process, the child inherits it and makes the
 * call with Perl, which is an essential package of Debian. Where that is impossible, it falls back to `sync -f`.
 *
 * A sync that never ran has received no error. It must not count as failed, which would discard unflushed writes.
 */
import { spawn } from 'node:child_process';
import { access, constants } from 'node:fs/promises';
import { delimiter, join, relative } from 'node:path';
import { ArchipelagoError, ERRNO } from '../../../base/index.ts';

const SYSCALL_NUMBERS: Partial<Record<NodeJS.Architecture, number>> = { x64: 306, arm64: 267 };
const SYSCALL = SYSCALL_NUMBERS[process.arch];

const BY_PATH = 'sync -f "$0"';
const BY_DESCRIPTOR = `perl -e 'syscall(${SYSCALL}, 3) == 0 or warn("syncfs: $!\\n"), exit 1'`;
const BY_DESCRIPTOR_IF_POSSIBLE = `if command -v perl >/dev/null; then ${BY_DESCRIPTOR}; else ${BY_PATH}; fi`;

/** The statuses with which the shell and `setsid` report a program that they cannot find or execute. */
const NOT_RUN_STATUSES = [126, 127];
/** Above every status of a signal. */
const NO_MARKER_STATUS = 200;
const CREATE_MARKER = `umask 077; true >>"$1" || exit ${NO_MARKER_STATUS}`;
/** Node itself stands in for `rm`, because a marker that outlives its process counts as a failed sync. */
const REMOVE_MARKER = `rm -f "$1" || "$2" -e 'fs.rmSync(process.argv[1], { force: true })' "$1" || status=$?`;
const FINISH = `status=$?; case $status in 0|${NOT_RUN_STATUSES.join('|')}) ${REMOVE_MARKER};; esac`;
/** A shell that cannot fork exits early, with a status of its own. It cannot remove the marker either. */
const guarded = (commands: string) => `trap "exit ${NOT_RUN_STATUSES[0]}" EXIT; ${commands}; trap - EXIT`;

/** A sync needs one program of each group. */
const PROGRAMS = [['setsid'], ['sh'], SYSCALL === undefined ? ['sync'] : ['sync', 'perl']];
/** The search path of `spawn` without the variable. */
const DEFAULT_PATH = '/usr/bin:/bin';

/** A process or a program could not be started. No error of the file system was received, so a retry is safe. */
export class NotRunError extends ArchipelagoError {
  constructor(cause: string) {
    super('io-error', `the store's file system cannot be synced, as it must be after a crash: ${cause}`, {
      hint: "install util-linux, coreutils and a shell, and check the node's PATH and its limit of processes",
    });
  }
}

/** The sync has not started, because its marker could not be created. */
export class NoMarkerError extends Error {}

/** See `FileSystem.syncfs`. */
export function runSyncfs(path: string, marker: string, fd?: number): Promise<void> {
  const sync = fd === undefined || SYSCALL === undefined ? BY_PATH : BY_DESCRIPTOR_IF_POSSIBLE;
  const script = `trap "" HUP INT TERM; ${CREATE_MARKER}; ${guarded(`${sync}; ${FINISH}`)}; exit $status`;
  // A pinned path is valid in the child only until its exec, so it becomes the working directory.
  return run('setsid', ['sh', '-c', script, '.', relative(path, marker), process.execPath], fd, path);
}

/** Throws `NotRunError` if the search path lacks a program that `runSyncfs` needs. */
export async function requireSyncPrograms(): Promise<void> {
  for (const group of PROGRAMS) {
    const found = await Promise.all(group.map(isInstalled));
    if (!found.includes(true)) throw new NotRunError(`the program \`${group[0]}\` is not on the PATH`);
  }
}

function isInstalled(program: string): Promise<boolean> {
  const directories = (process.env['PATH'] ?? DEFAULT_PATH).split(delimiter);
  return Promise.any(directories.map((directory) => access(join(directory, program), constants.X_OK))).then(
    () => true,
    () => false,
  );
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

async function run(program: string, args: readonly string[], fd?: number, cwd?: string): Promise<void> {
  let message = '';
  const { status, signal } = await new Promise<{ status: number | null; signal: string | null }>((resolve, reject) => {
    const child = spawn(program, args, { cwd, stdio: ['ignore', 'ignore', 'pipe', fd ?? 'ignore'] });
    child.on('error', reject);
    child.stderr?.on('data', (chunk: Buffer) => (message += chunk.toString()));
    child.on('close', (status, signal) => resolve({ status, signal }));
  }).catch((error: Error) => {
    throw new NotRunError(error.message);
  });
  if (status === 0) return;
  if (status === NO_MARKER_STATUS) throw new NoMarkerError(message);
  if (status !== null && NOT_RUN_STATUSES.includes(status)) throw new NotRunError(message.trim());
  throw new Error(message || `syncing the file system ended with ${signal ?? `status ${status}`}`);
}
