/** A file system whose disk promises more than it has: the page cache takes what the disk then does not. Needs root. */
import { spawnSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, rmSync, truncateSync, writeFileSync, writeSync } from 'node:fs';

const BLOCK = 4096;

/** What `OvercommittedDisk` runs, for `requireTools`. */
export const DISK_TOOLS =
  process.getuid?.() === 0 ? ['mount', 'umount', 'mke2fs', 'debugfs', 'fallocate'] : ['the right to mount'];

export class OvercommittedDisk {
  private readonly backing: string;
  private readonly image: string;
  readonly path: string;

  /** Mounted at `path`; what is behind it lies in `backing`. Both are made. */
  constructor(backing: string, path: string) {
    this.backing = backing;
    this.path = path;
    this.image = `${backing}/image`;
    for (const directory of [backing, path]) mkdirSync(directory);
    run('mount', '-t', 'tmpfs', '-o', 'size=120M', 'tmpfs', backing);
    writeFileSync(this.image, '');
    truncateSync(this.image, 512 << 20);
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
      this.image,
    );
    // The file system itself has its room, and only data is short of it.
    const journal = Number(/\(\d+-\d+\):(\d+)/.exec(run('debugfs', '-R', 'stat <8>', this.image))?.[1]);
    for (const [offset, length] of [
      [0, 24 << 20],
      [journal * BLOCK, 5 << 20],
    ])
      run('fallocate', '-n', '-o', `${offset}`, '-l', `${length}`, this.image);
    run('mount', '-o', 'loop', this.image, path);
    // What lies between its own things has room as well. A store may lie beside it.
    run('fallocate', '-l', `${32 << 20}`, `${path}/lost+found/ballast`);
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

  /** Its page cache is gone. Whoever has closed its files just now may need a moment. */
  async mountAnew(): Promise<void> {
    while (spawnSync('umount', [this.path]).status !== 0) await new Promise((resolve) => setImmediate(resolve));
    run('mount', '-o', 'loop', this.image, this.path);
  }

  unmount(): void {
    for (const directory of [this.path, this.backing]) run('umount', '-l', directory);
  }
}

function run(...[command, ...args]: [string, ...string[]]): string {
  const { status, stdout, stderr } = spawnSync(command, args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${command} ${args.join(' ')}: ${stderr}`);
  return stdout;
}
