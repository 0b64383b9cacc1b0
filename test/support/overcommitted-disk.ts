/** A file system on an overcommitted disk: the page cache accepts writes whose write-back then fails. Needs root. */
import { spawnSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, rmSync, truncateSync, writeFileSync, writeSync } from 'node:fs';

const BLOCK = 4096;

/** The tools that `OvercommittedDisk` runs, for `requireTools`. */
export const DISK_TOOLS =
  process.getuid?.() === 0 ? ['mount', 'umount', 'mke2fs', 'debugfs', 'fallocate', 'mkfs.xfs'] : ['the right to mount'];

export class OvercommittedDisk {
  private readonly backing: string;
  private readonly image: string;
  readonly path: string;

  /** Creates the backing storage in `backing`, and mounts the file system at `path`. */
  constructor(backing: string, path: string, kind: 'ext4' | 'xfs' = 'ext4') {
    this.backing = backing;
    this.path = path;
    this.image = `${backing}/image`;
    for (const directory of [backing, path]) mkdirSync(directory);
    run('mount', '-t', 'tmpfs', '-o', 'size=120M', 'tmpfs', backing);
    writeFileSync(this.image, '');
    truncateSync(this.image, 512 << 20);
    if (kind === 'ext4') formatExt4(this.image);
    // XFS writes its whole log here, and retries the writes of all other metadata.
    else run('mkfs.xfs', '-q', '-K', this.image);
    run('mount', '-o', 'loop', this.image, path);
    // The blocks between the metadata are allocated too, so the ballast occupies them. A store may share this
    // directory.
    if (kind === 'ext4') run('fallocate', '-l', `${32 << 20}`, `${path}/lost+found/ballast`);
  }

  fill(): void {
    const filler = openSync(`${this.backing}/filler`, 'w');
    for (const size of [1 << 20, BLOCK]) {
      const bytes = Buffer.alloc(size, 1);
      try {
        while (writeSync(filler, bytes) > 0);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
      }
    }
    closeSync(filler);
  }

  makeRoom(): void {
    rmSync(`${this.backing}/filler`);
  }

  /** Starts write-back, and receives its error like a backup program or a package manager would. */
  syncByOtherProgram(): boolean {
    return spawnSync('sync', ['-f', this.path]).status === 0;
  }

  /** Remounts, which drops the page cache. Retries while files are still being closed. */
  async mountAnew(): Promise<void> {
    while (spawnSync('umount', [this.path]).status !== 0) await new Promise((resolve) => setImmediate(resolve));
    run('mount', '-o', 'loop', this.image, this.path);
  }

  unmount(): void {
    for (const directory of [this.path, this.backing]) run('umount', '-l', directory);
  }
}

function formatExt4(image: string): void {
  run(
    'mke2fs',
    '-q',
    '-F',
    '-t',
    'ext4',
    '-b',
    `${BLOCK}`,
    '-J',
    'size=4',
    '-E',
    'lazy_itable_init=0,lazy_journal_init=0',
    image,
  );
  // The file system's metadata is preallocated, so only data writes fail.
  const journal = Number(/\(\d+-\d+\):(\d+)/.exec(run('debugfs', '-R', 'stat <8>', image))?.[1]);
  for (const [offset, length] of [
    [0, 24 << 20],
    [journal * BLOCK, 5 << 20],
  ])
    run('fallocate', '-n', '-o', `${offset}`, '-l', `${length}`, image);
}

function run(...[command, ...args]: [string, ...string[]]): string {
  const { status, stdout, stderr } = spawnSync(command, args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${command} ${args.join(' ')}: ${stderr}`);
  return stdout;
}
