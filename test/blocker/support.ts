/** Helpers for the tests of the file driver. */
import { mkdtempSync, readdirSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Clock } from '../../src/base/index.ts';
import { type FileSystem, systemFiles } from '../../src/blocker/file/system/file-system.ts';
import { type FileStoreOptions, type NodeStore, openFileStore } from '../../src/blocker/index.ts';
import type { StoreUnderTest } from '../contract/store-support.ts';

export const realClock: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer(delayMs, callback) {
    const timer = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};

export function freshDirectory(parent = tmpdir()): string {
  return mkdtempSync(join(parent, 'archipelago-store-'));
}

export function removeDirectory(directory: string): void {
  // Closing a store does not wait for a sync of its file system, which may still create its marker.
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}

export function openFiles(directory: string, options: Partial<FileStoreOptions> = {}): Promise<NodeStore> {
  return openFileStore({ directory, clusterId: 'cluster', clock: realClock, sharedDirectory: false, ...options });
}

/** Returns the paths of this process's descriptors. */
export function openPaths(): string[] {
  return readdirSync('/proc/self/fd').map((fd) => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`);
    } catch {
      // This descriptor was used to list the directory.
      return '';
    }
  });
}

/** Two daemons on one host. */
export async function openTwice(options: Partial<FileStoreOptions> = {}, parent?: string): Promise<StoreUnderTest> {
  const directory = freshDirectory(parent);
  const [first, second] = await Promise.all([openFiles(directory, options), openFiles(directory, options)]);
  return {
    first,
    second,
    async end() {
      await Promise.all([first.close(), second.close()]);
      removeDirectory(directory);
    },
  };
}

/**
 * Returns the real file system calls with every sync routed through `by`, which receives a description: `data PATH`,
 * `directory PATH` or `file system PATH`.
 */
export function filesSyncing(by: (what: string, sync: () => Promise<void>) => Promise<void>): FileSystem {
  type Sync = FileSystem['fsync'];
  const through =
    (what: string, sync: Sync): Sync =>
    (fd, done) => {
      const call = () =>
        new Promise<void>((resolve, reject) => sync(fd, (error) => (error === null ? resolve() : reject(error))));
      by(`${what} ${readlinkSync(`/proc/self/fd/${fd}`)}`, call).then(() => done(null), done);
    };
  return {
    ...systemFiles,
    fdatasync: through('data', systemFiles.fdatasync),
    fsync: through('directory', systemFiles.fsync),
    syncfs: (path, marker, fd) => by(`file system ${path}`, () => systemFiles.syncfs(path, marker, fd)),
  };
}

/** Syncs that a test can fail or block, selected by their description. */
export class FaultySyncs {
  readonly log: string[] = [];
  /** Fails every sync whose description matches. */
  failing: RegExp | null = null;
  /** Blocks every sync whose description matches, until `resume`. */
  holding: RegExp | null = null;
  /** Called for every successful sync. */
  doing: (what: string) => void = () => undefined;
  private held: (() => void)[] = [];

  readonly files = filesSyncing((what, sync) => this.call(what, sync));

  get heldCount(): number {
    return this.held.length;
  }

  resume(): void {
    this.holding = null;
    for (const go of this.held.splice(0)) go();
  }

  private async call(what: string, sync: () => Promise<void>): Promise<void> {
    this.log.push(what);
    if (this.holding?.test(what)) await new Promise<void>((resolve) => this.held.push(resolve));
    if (this.failing?.test(what)) throw Object.assign(new Error('EIO: i/o error, fdatasync'), { code: 'EIO' });
    // A real syncfs could take long, because other processes write to the same file system.
    if (!what.startsWith('file system')) await sync();
    this.doing(what);
  }
}
