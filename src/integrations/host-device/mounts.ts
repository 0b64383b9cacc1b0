/** The mount table of this process's mount namespace. */
import { readFile, readlink, realpath } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { isLastMountOfDevice } from './mount-table.ts';
import { run, tryRunFor } from './programs.ts';

/** The kernel's limit. */
const MAX_SYMLINKS = 40;

/** Below the two minutes for which kubelet waits for a call. */
const UNMOUNT_TIMEOUT_MS = 100_000;

export interface Mount {
  readonly path: string;
  readonly fileSystem: string;
  /**
   * MAJOR:MINOR of the file system. Together with `root`, it is equal for all mounts of the same directory or device.
   */
  readonly device: string;
  readonly root: string;
  /** The block device that the file system is on. */
  readonly source: string;
  /** Per-mount options, such as `ro` and `nosuid`. */
  readonly options: readonly string[];
  /** Superblock options, shared by all mounts of the file system. */
  readonly superOptions?: readonly string[];
}

export async function mounts(): Promise<Mount[]> {
  return parseMounts(await readFile('/proc/self/mountinfo', 'utf8'));
}

export function parseMounts(mountinfo: string): (Mount & { readonly id: string })[] {
  const lines = mountinfo.split('\n').filter((line) => line !== '');
  return lines.map((line) => {
    const [own = '', more = ''] = line.split(' - ');
    const [id = '', , device = '', root = '', path = '', options = ''] = own.split(' ');
    const [fileSystem = '', source = '', superOptions = ''] = more.split(' ');
    return {
      id,
      path: unescaped(path),
      fileSystem,
      device,
      root: unescaped(root),
      source: unescaped(source),
      options: options.split(','),
      superOptions: superOptions.split(','),
    };
  });
}

/** Returns the topmost mount at a path, or null. */
export async function mountAt(path: string): Promise<Mount | null> {
  const real = await realPath(path);
  return (await mounts()).findLast((mount) => mount.path === real) ?? null;
}

/**
 * Resolves a path as the mount table shows it. The last component is never passed to stat, which fails on a file system
 * that has shut down.
 */
export async function realPath(path: string, symlinksLeft = MAX_SYMLINKS): Promise<string> {
  const directory = await realpath(dirname(path)).catch((error: NodeJS.ErrnoException) => {
    // A path that does not exist cannot be a mount point.
    if (isSystemError(error, 'ENOENT')) return dirname(path);
    throw error;
  });
  const real = join(directory, basename(path));
  // Every failure means that there is no symlink to follow.
  const target = await readlink(real).catch(() => null);
  return target === null || symlinksLeft === 0 ? real : realPath(resolve(directory, target), symlinksLeft - 1);
}

/** `options` are passed to `mount -o`. */
export async function mount(
  source: string,
  path: string,
  options: readonly string[],
  fileSystem?: string,
): Promise<void> {
  const type = fileSystem === undefined ? [] : ['-t', fileSystem];
  await run('mount', ...type, ...(options.length > 0 ? ['-o', options.join(',')] : []), source, path);
}

/** Unmounts everything that is mounted at a path. After a `timeout`, the unmount still waits for its device. */
export async function unmount(path: string, timeoutMs = UNMOUNT_TIMEOUT_MS): Promise<void> {
  const runBounded = async (program: string, ...args: readonly string[]) => {
    const result = await tryRunFor(timeoutMs, program, ...args);
    if (result !== null) return result;
    throw new ArchipelagoError('timeout', `the unmount of ${path} is still waiting for its device`, {
      hint: 'fix the cause that `archipelago health` shows, or end the wait with `archipelago volume unmap --force`',
    });
  };
  for (let found = await mountAt(path); found !== null; found = await mountAt(path)) {
    // A frozen file system would keep its device without a mount point at which to thaw it. For others, this fails.
    if (isLastMountOfDevice(await mounts(), found)) await runBounded('fsfreeze', '--unfreeze', path);
    const { status, output } = await runBounded('umount', path);
    if (status !== 0) throw new ArchipelagoError('io-error', `umount ${path} failed: ${output}`);
  }
}

function unescaped(text: string): string {
  return text.replace(/\\(\d{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}
