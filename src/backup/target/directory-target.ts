/** A backup target in a local or network file system. Its files have the content of disks, so they are private. */
import { constants, type Stats } from 'node:fs';
import { lchown, lstat, mkdir, open, readdir, realpath, rename, rmdir, stat, unlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ArchipelagoError, isOutOfSpace, isSystemError, syncDirectory } from '../../base/index.ts';
import { DirectoryRoot, displaced, refuseUnmountedTarget } from './directory-root.ts';
import { fullTarget } from './errors.ts';
import { CHUNKS, INCOMPLETE, MANIFESTS, randomId } from './format.ts';
import { type Retrier, TransientError } from './retries.ts';
import { TARGET_FILE } from './target-file.ts';
import type { FileEntry, FileStatus, Transport } from './transport.ts';

/** The errors of a network file system without its server, and of a host that is short of resources. */
const TRANSIENT_ERRORS = [
  ...(['ESTALE', 'ETIMEDOUT', 'ENOTCONN', 'ECONNABORTED', 'ECONNRESET', 'ECONNREFUSED', 'EHOSTDOWN'] as const),
  ...(['EHOSTUNREACH', 'ENETDOWN', 'ENETUNREACH', 'EAGAIN', 'EINTR', 'EMFILE', 'ENFILE', 'ENOMEM'] as const),
] as const;
/** A mount point may have other files. */
const OWN_ENTRIES = [TARGET_FILE, MANIFESTS, INCOMPLETE];
/** Opening a named pipe would block. */
const READ_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK;

type Verb = 'resolving' | 'creating' | 'reading' | 'examining' | 'writing' | 'removing' | 'listing' | 'syncing';
/** Gets the pinned paths of a file and of the target. */
type FileCall<Result> = (path: string, root: string) => Promise<Result>;

export class DirectoryTarget implements Transport {
  readonly name: string;
  readonly listsByPrefix = false;
  private readonly retrier: Retrier | undefined;
  private readonly directories = new Map<string, Promise<void>>();
  private readonly root: DirectoryRoot;
  private owner: Stats | null = null;
  private hasFiles = false;

  constructor(path: string, retrier?: Retrier) {
    this.retrier = retrier;
    this.name = path;
    this.root = new DirectoryRoot(path);
  }

  canonicalName(): Promise<string> {
    return this.retry(() => this.translate('resolving', '', resolveLinks(this.name)));
  }

  async prepare(directories: readonly string[]): Promise<void> {
    if (!this.hasFiles) await refuseUnmountedTarget(await this.canonicalName());
    if (!this.root.wasOpened) await this.retry(() => this.translate('creating', '', createDurably(this.name)));
    await this.refuseLostManifests();
    await this.guard('creating', '', async (root) => {
      for (const directory of directories) await this.makeDirectory(root, directory);
      await syncIfSupported(root);
    });
  }

  read(key: string, maxBytes: number): Promise<Buffer | null> {
    return this.retrier?.read(key, maxBytes, (...request) => this.readOnce(...request)) ?? this.readOnce(key, maxBytes);
  }

  private readOnce(key: string, maxBytes: number): Promise<Buffer | null> {
    return this.attempt('reading', key, async (path, root) => {
      const file = await this.unlessMissing(root, () => open(path, READ_FLAGS));
      if (file === null) return null;
      this.hasFiles = true;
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

  /** NFS revalidates a file when it is opened, but not for a plain stat. */
  stat(key: string): Promise<FileStatus | null> {
    return this.guard('examining', key, async (path, root) => {
      const file = await this.unlessMissing(root, () => open(path, READ_FLAGS));
      return file && statusOf(await file.stat().finally(() => file.close()));
    });
  }

  write(key: string, content: Uint8Array): Promise<void> {
    return this.change('writing', key, async (path, root) => {
      const temporary = join(root, INCOMPLETE, randomId());
      for (const directory of [INCOMPLETE, dirname(key)]) await this.makeDirectory(root, directory);
      const file = await open(temporary, 'wx', 0o600);
      try {
        await this.inheritOwner(root, temporary, (uid, gid) => file.chown(uid, gid))
          .then(() => file.writeFile(content))
          .then(() => file.sync())
          .finally(() => file.close());
        await rename(temporary, path);
        this.hasFiles = true;
      } catch (error) {
        await unlink(temporary).catch(() => undefined); // A later prune removes it.
        throw error;
      }
    });
  }

  async remove(key: string): Promise<void> {
    await this.change('removing', key, (path, root) => this.unlessMissing(root, () => unlink(path)));
  }

  retainsRemovedFiles(): boolean {
    return false;
  }

  async *list(directory: string, namePrefix = ''): AsyncIterable<FileEntry> {
    const entries = await this.guard('listing', directory, (path, root) =>
      this.unlessMissing(root, () => readdir(path, { withFileTypes: true })),
    );
    if (entries === null && directory === MANIFESTS) await this.refuseLostManifests();
    for (const entry of entries ?? []) {
      if (!entry.name.startsWith(namePrefix)) continue;
      const key = `${directory}/${entry.name}`;
      if (entry.isDirectory()) yield* this.list(key);
      else yield { key, stat: () => this.statListed(key) };
    }
  }

  async sync(directory: string): Promise<void> {
    await this.guard('syncing', directory, (path, root) => this.unlessMissing(root, () => syncIfSupported(path)));
  }

  /** If a missing directory of manifests counted as empty, a prune would delete all chunks. */
  private async refuseLostManifests(): Promise<void> {
    // In this order: the first backup creates the directory before it writes a chunk.
    const shards = await this.guard('listing', CHUNKS, (path, root) => this.unlessMissing(root, () => readdir(path)));
    if (!shards?.length || (await this.statListed(MANIFESTS)) !== null) return;
    throw new ArchipelagoError('corrupt', `${this.name} has chunks, but no directory '${MANIFESTS}'`, {
      hint: 'put the directory back; if the target has no backups, create an empty one',
    });
  }

  private async statListed(key: string): Promise<FileStatus | null> {
    const stats = await this.guard('examining', key, (path, root) => this.unlessMissing(root, () => stat(path)));
    return stats && statusOf(stats);
  }

  private makeDirectory(root: string, key: string): Promise<void> {
    const made =
      this.directories.get(key) ??
      this.createDirectory(root, join(root, key)).catch((error: NodeJS.ErrnoException) => {
        if (isSystemError(error, 'EEXIST')) return;
        this.directories.delete(key);
        throw error;
      });
    this.directories.set(key, made);
    return made;
  }

  private async createDirectory(root: string, path: string): Promise<void> {
    await this.refuseEmptied(root);
    await mkdir(path, 0o700);
    try {
      await this.inheritOwner(root, path, (uid, gid) => lchown(path, uid, gid));
    } catch (error) {
      await rmdir(path).catch(() => undefined); // The first error is the one to report.
      throw error;
    }
  }

  /** Otherwise one backup by root would lock the service user out of the target of its schedules. */
  private async inheritOwner(
    root: string,
    path: string,
    change: (uid: number, gid: number) => Promise<void>,
  ): Promise<void> {
    if (process.geteuid?.() !== 0) return;
    this.owner ??= await stat(root);
    const { uid, gid } = this.owner;
    if (uid === 0) return;
    await change(uid, gid).catch(async (cause: NodeJS.ErrnoException) => {
      // Some file systems have fixed owners, and NFS may map root to the owner.
      if ((await lstat(path)).uid === uid) return;
      if (isOutOfSpace(cause) || isSystemError(cause, 'EIO', ...TRANSIENT_ERRORS)) throw cause;
      const message = `${this.name} belongs to uid ${uid}, but changing the owner of ${path} failed (${cause.code})`;
      throw new ArchipelagoError('forbidden', message, {
        cause,
        hint: `run the command as uid ${uid}, which could not read the new files otherwise`,
      });
    });
  }

  /** Resolves to null for a missing file in an existing target. */
  private async unlessMissing<Result>(root: string, call: () => Promise<Result>): Promise<Result | null> {
    try {
      return await call();
    } catch (error) {
      if (!isSystemError(error, 'ENOENT')) throw error;
    }
    await this.refuseEmptied(root);
    return null;
  }

  private retry<Result>(attempt: () => Promise<Result>): Promise<Result> {
    return this.retrier?.run(attempt) ?? attempt();
  }

  private guard<Result>(verb: Verb, key: string, call: FileCall<Result>): Promise<Result> {
    return this.retry(() => this.attempt(verb, key, call));
  }

  private change<Result>(verb: Verb, key: string, call: FileCall<Result>): Promise<Result> {
    const attempt = () => this.attempt(verb, key, call);
    return this.retrier?.change(key, attempt, (...request) => this.readOnce(...request)) ?? attempt();
  }

  /** A directory that has lost its content must neither receive files nor count as a target without any. */
  private async refuseEmptied(root: string): Promise<void> {
    if (!this.hasFiles) return;
    const [listing] = await Promise.allSettled([readdir(root)]);
    if (listing.status === 'fulfilled' && listing.value.some((name) => OWN_ENTRIES.includes(name))) return;
    throw displaced(`${this.name} has become empty or unreadable`);
  }

  private attempt<Result>(verb: Verb, key: string, call: FileCall<Result>): Promise<Result> {
    const request = this.root.use((root) => call(join(root, key), root));
    return this.translate(verb, key, request);
  }

  private async translate<Result>(verb: Verb, key: string, request: Promise<Result>): Promise<Result> {
    const path = join(this.name, key);
    try {
      return await request;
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
      // A sync that follows a failed one may succeed without having written anything.
      const isFault = isSystemError(cause, 'EIO') && verb !== 'syncing';
      if (!isFault && !isSystemError(cause, ...TRANSIENT_ERRORS))
        throw error.code === 'no-space' ? fullTarget(this, cause) : error;
      throw new TransientError(isFault ? 'fault' : 'unreachable', error.message, { cause });
    }
  }
}

const statusOf = ({ size, mtimeMs }: Stats): FileStatus => ({ sizeBytes: size, modifiedAtMs: mtimeMs });

async function createDurably(directory: string): Promise<void> {
  const first = await mkdir(directory, { recursive: true, mode: 0o700 });
  for (let path = directory; first !== undefined && path.length >= first.length; path = dirname(path))
    await syncIfSupported(dirname(path));
}

/** Also accepts a path that does not exist yet. */
function resolveLinks(path: string): Promise<string> {
  return realpath(path).catch(async (error: unknown) => {
    if (!isSystemError(error, 'ENOENT')) throw error;
    return join(await resolveLinks(dirname(path)), basename(path));
  });
}

async function syncIfSupported(directory: string): Promise<void> {
  try {
    await syncDirectory(directory);
  } catch (error) {
    // Some network file systems change directories synchronously, and refuse this call.
    if (!isSystemError(error, 'EINVAL')) throw error;
  }
}
