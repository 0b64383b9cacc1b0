/** A file system whose disk can stop responding: a loop device on a file that `nbdfuse` serves from memory. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { AtEnd } from './ending.ts';
import { run } from './programs.ts';
import { eventually } from './wait.ts';

export const STALLING_DISK_TOOLS = ['root', 'nbdfuse', 'nbdkit', 'mke2fs'] as const;

export interface StallingDisk {
  readonly directory: string;
  /** Empties the kernel's caches of the file system. No process may be using it. */
  remount(): Promise<void>;
  /** Reads and writes that reach the disk wait until `body` has ended. */
  whileStalled<Result>(body: () => Promise<Result>): Promise<Result>;
}

export interface DiskFormat {
  /** XFS needs `mkfs.xfs`, and 300 MiB. */
  readonly type?: 'ext4' | 'xfs';
  readonly options?: string;
}

/** `parent` must be an empty directory. */
export async function mountStallingDisk(
  atEnd: AtEnd,
  parent: string,
  sizeBytes: number,
  { type = 'ext4', options = 'defaults' }: DiskFormat = {},
): Promise<StallingDisk> {
  const [served, directory] = [join(parent, 'served'), join(parent, 'mounted')];
  for (const path of [served, directory]) mkdirSync(path);
  const image = join(served, 'disk');
  const server = spawn('nbdfuse', [image, '--command', 'nbdkit', '-s', 'memory', `${sizeBytes}`], { stdio: 'ignore' });
  const exited = once(server, 'exit');
  atEnd(async () => {
    await run('umount', ['--lazy', served]).finally(() => server.kill('SIGKILL'));
    await exited;
  });
  await eventually('nbdfuse serves the disk', async () => existsSync(image));
  await (type === 'xfs' ? run('mkfs.xfs', ['-q', image]) : run('mke2fs', ['-q', '-t', 'ext4', '-m', '0', image]));
  const mount = async () => {
    await run('mount', ['-o', `loop,${options}`, image, directory]);
    // Otherwise the page cache of the image would serve the reads.
    await run('losetup', ['--direct-io=on', (await run('findmnt', ['-no', 'SOURCE', directory])).trim()]);
  };
  await mount();
  atEnd(() => run('umount', ['--lazy', directory]));
  return {
    directory,
    async remount() {
      const unmount = () =>
        run('umount', [directory]).then(
          () => true,
          () => false,
        );
      await eventually('the last user has left the disk', unmount);
      await mount();
    },
    whileStalled(body) {
      server.kill('SIGSTOP');
      return body().finally(() => server.kill('SIGCONT'));
    },
  };
}
