/** A backup target in a local or network file system. Its files have the content of disks, so they are private. */
import { constants, type Stats } from 'node:fs';
import { lchown, lstat, mkdir, open, readdir, realpath, rename, rmdir, stat, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ArchipelagoError, isOutOfSpace, isSystemError, syncDirectory } from '../../base/index.ts';
import { fullTarget } from './errors.ts';
import { CHUNKS, INCOMPLETE, MANIFESTS, randomId } from './format.ts';
import type { FileEntry, Transport } from './transport.ts';

export class DirectoryTarget implements Transport {
  readonly name: string;
  private readonly directories = new Map<string, Promise<void>>();
  private root: Promise<Stats> | null = null;

  constructor(path: string) {
    this.name = path;
  }

  canonicalName(): Promise<string> {
    return this.guard('resolving', '', (path) => realpath(path));
  }

  prepare(directories: readonly string[]): Promise<void> {
    return this.guard('creating', '', async (root) => {
      const first = await mkdir(root, { recursive: true, mode: 0o700 });
      for (let path = root; first !== undefined && path.length >= first.length; path = dirname(path))
        await syncIfSupported(dirname(path));
      await this.refuseLostManifests();
      for (const directory of directories) await this.makeDirectory(join(root, directory));
      await syncIfSupported(root);
    });
  }

  read(key: string, maxBytes: number): Promise<Buffer | null> {
    return this.guard('reading', key, async (path) => {
      // Opening a named pipe would block.
      const file = await this.unlessMissing(open(path, constants.O_RDONLY | constants.O_NONBLOCK));
      if (file === null) return null;
      try {
        const content = Buffer.allocUnsafe(Math.min((await file.stat()).size, maxBytes));
        let filled = 0;
        while (filled < content.length) {
          const { bytesRead } = await file.read(content, filled, content.length - filled, filled);
          if (bytesRead === 0) break;
          filled += bytesRead;
        }
        return content.subarray(0, filled);
      } finally {
        await file.close();
      }
    });
  }

  write(key: string, content: Uint8Array): Promise<void> {
    return this.guard('writing', key, async (path) => {
      const temporary = join(this.name, INCOMPLETE, randomId());
      for (const each of [temporary, path]) await this.makeDirectory(dirname(each));
      const file = await open(temporary, 'wx', 0o600);
      try {
        await this.inheritOwner(temporary, (uid, gid) => file.chown(uid, gid))
          .then(() => file.writeFile(content))
          .then(() => file.sync())
          .finally(() => file.close());
        await rename(temporary, path);
      } catch (error) {
        await unlink(temporary).catch(() => undefined); // A later prune removes it.
        throw error;
      }
    });
  }

  async remove(key: string): Promise<void> {
    await this.guard('removing', key, (path) => this.unlessMissing(unlink(path)));
  }

  async *list(directory: string): AsyncIterable<FileEntry> {
    const entries = await this.guard('listing', directory, (path) =>
      this.unlessMissing(readdir(path, { withFileTypes: true })),
    );
    if (entries === null && directory === MANIFESTS) await this.refuseLostManifests();
    for (const entry of entries ?? []) {
      const key = `${directory}/${entry.name}`;
      if (entry.isDirectory()) yield* this.list(key);
      else yield { key, stat: () => this.stat(key) };
    }
  }

  async sync(directory: string): Promise<void> {
    await this.guard('syncing', directory, (path) => this.unlessMissing(syncIfSupported(path)));
  }

  /** If a missing directory of manifests counted as empty, a prune would delete all chunks. */
  private async refuseLostManifests(): Promise<void> {
    // In this order: the first backup creates the directory before it writes a chunk.
    const shards = await this.guard('listing', CHUNKS, (path) => this.unlessMissing(readdir(path)));
    if (!shards?.length || (await this.stat(MANIFESTS)) !== null) return;
    throw new ArchipelagoError('corrupt', `${this.name} has chunks, but no directory '${MANIFESTS}'`, {
      hint: 'put the directory back; if the target has no backups, create an empty one',
    });
  }

  private async stat(key: string): ReturnType<FileEntry['stat']> {
    const stats = await this.guard('examining', key, (path) => this.unlessMissing(stat(path)));
    return stats && { sizeBytes: stats.size, modifiedAtMs: stats.mtimeMs };
  }

  /** Not recursive, so that a backup fails if the target disappears. */
  private makeDirectory(path: string): Promise<void> {
    const made =
      this.directories.get(path) ??
      this.createDirectory(path).catch((error: NodeJS.ErrnoException) => {
        if (isSystemError(error, 'EEXIST')) return;
        this.directories.delete(path);
        throw error;
      });
    this.directories.set(path, made);
    return made;
  }

  private async createDirectory(path: string): Promise<void> {
    await mkdir(path, 0o700);
    try {
      await this.inheritOwner(path, (uid, gid) => lchown(path, uid, gid));
    } catch (error) {
      await rmdir(path).catch(() => undefined); // The first error is the one to report.
      throw error;
    }
  }

  /** Otherwise one backup by root would lock the service user out of the target of its schedules. */
  private async inheritOwner(path: string, change: (uid: number, gid: number) => Promise<void>): Promise<void> {
    if (process.geteuid?.() !== 0) return;
    this.root ??= stat(this.name);
    const { uid, gid } = await this.root;
    if (uid === 0) return;
    await change(uid, gid).catch(async (cause: NodeJS.ErrnoException) => {
      // Some file systems have fixed owners, and NFS may map root to the owner.
      if ((await lstat(path)).uid === uid) return;
      if (isOutOfSpace(cause)) throw cause;
      const message = `${this.name} belongs to uid ${uid}, but changing the owner of ${path} failed (${cause.code})`;
      throw new ArchipelagoError('forbidden', message, {
        cause,
        hint: `run the command as uid ${uid}, which could not read the new files otherwise`,
      });
    });
  }

  /** Resolves to null for a missing file in an existing target. */
  private unlessMissing<Result>(call: Promise<Result>): Promise<Result | null> {
    return call.catch(async (error: NodeJS.ErrnoException) => {
      if (!isSystemError(error, 'ENOENT')) throw error;
      await stat(this.name);
      return null;
    });
  }

  private async guard<Result>(verb: string, key: string, call: (path: string) => Promise<Result>): Promise<Result> {
    const path = join(this.name, key);
    try {
      return await call(path);
    } catch (cause) {
      const { path: failedPath } = cause as NodeJS.ErrnoException;
      if (isSystemError(cause, 'ENOENT') && failedPath === this.name)
        throw new ArchipelagoError('not-found', `the target directory ${this.name} does not exist`, { cause });
      if (isSystemError(cause, 'EACCES', 'EPERM'))
        throw new ArchipelagoError('forbidden', `${verb} ${path}: permission denied`, {
          cause,
          hint: 'the target directory must belong to the user who runs the backup',
        });
      const error = ArchipelagoError.from(cause, `${verb} ${path}`);
      throw error.code === 'no-space' ? fullTarget(this, cause) : error;
    }
  }
}

async function syncIfSupported(directory: string): Promise<void> {
  try {
    await syncDirectory(directory);
  } catch (error) {
    // Some network file systems change directories synchronously, and refuse this call.
    if (!isSystemError(error, 'EINVAL')) throw error;
  }
}
