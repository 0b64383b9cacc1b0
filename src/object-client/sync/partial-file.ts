/**
 * The file in which a download is assembled, next to its destination. Its name depends only on the destination's, so
 * the next run finds it after an interruption. It needs no state file: that run hashes the blocks that it has.
 */
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { constants, renameSync, type Stats } from 'node:fs';
import { type FileHandle, lstat, open, stat, unlink } from 'node:fs/promises';
import { createServer } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { ArchipelagoError, isSystemError, isZero } from '../../base/index.ts';
import { BLOCK_BYTES, PAGE_BYTES } from '../blocks.ts';
import { checkExamined, type FileVersion, LocalFile, SAFE_OPEN, unlessMissing } from './local-file.ts';

const PERMISSIONS = 0o777;

interface Lock {
  release(): void;
}

export const isPartialName = (name: string): boolean => /^\.archipelago-[0-9a-f]{32}\.partial$/.test(name);

export function partialPathOf(destination: string): string {
  return join(dirname(destination), `.archipelago-${hash('sha256', basename(destination)).slice(0, 32)}.partial`);
}

/**
 * Locks a partial file against other runs on this host, or returns null if one has it. The lock is a socket in the
 * abstract namespace, which the kernel releases when the process dies.
 */
export async function lockPartial(path: string): Promise<Lock | null> {
  const { dev, ino } = await stat(dirname(path), { bigint: true });
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen({ path: `\0${basename(path)}-${dev}-${ino}`, exclusive: true }), 'listening');
  } catch (error) {
    if (isSystemError(error, 'EADDRINUSE')) return null;
    throw error;
  }
  return { release: () => void server.close() };
}

export class PartialFile {
  /** What an earlier run has left, extended or truncated to the size of the download. Null for a new file. */
  readonly resumed: LocalFile | null;
  private readonly destination: string;
  private readonly handle: FileHandle;
  private readonly lock: Lock;

  private constructor(destination: string, handle: FileHandle, resumed: LocalFile | null, lock: Lock) {
    this.destination = destination;
    this.handle = handle;
    this.resumed = resumed;
    this.lock = lock;
  }

  /** The file gets at most the permissions of `mode`, also if an earlier run has created it. */
  static async open(destination: string, bytes: number, mode: number): Promise<PartialFile> {
    const path = partialPathOf(destination);
    const lock = await lockPartial(path);
    if (lock === null) throw new ArchipelagoError('in-use', `another \`archipelago sync\` is writing ${destination}`);
    let handle: FileHandle | undefined;
    try {
      const isResumed = await keepIfResumable(path);
      const creation = isResumed ? 0 : constants.O_CREAT | constants.O_EXCL;
      handle = await open(path, constants.O_RDWR | SAFE_OPEN | creation, mode);
      await handle.truncate(bytes);
      const resumed = isResumed ? new LocalFile(path, handle.fd) : null;
      if (resumed !== null) await handle.chmod(resumed.stats.mode & mode).catch(ignoreUnsupported);
      return new PartialFile(destination, handle, resumed, lock);
    } catch (error) {
      lock.release();
      await handle?.close();
      throw error;
    }
  }

  /** Writes the pages that are not zero, so the others stay holes. The block must have been a hole or cleared. */
  writeBlock(index: number, data: Uint8Array): Promise<void> {
    return this.writeRuns(index, data, data);
  }

  /** Overwrites the data of an earlier run with zeros. `stale` is the block's present content. */
  clearBlock(index: number, stale: Uint8Array): Promise<void> {
    return this.writeRuns(index, stale, new Uint8Array(stale.byteLength));
  }

  /** Makes the content durable, and moves it to the destination. The caller must sync the folder. */
  async commit(modifiedAt: Date | number | null, replaced: Stats | null, examined: FileVersion | null): Promise<void> {
    if (replaced !== null) {
      await this.handle.chown(replaced.uid, replaced.gid).catch(ignoreUnsupported);
      await this.handle.chmod(replaced.mode & PERMISSIONS).catch(ignoreUnsupported);
    }
    if (modifiedAt !== null) await this.handle.utimes(modifiedAt, modifiedAt).catch(ignoreUnsupported);
    await this.handle.sync();
    const path = partialPathOf(this.destination);
    try {
      checkExamined(this.destination, examined);
    } catch (error) {
      // The user may well keep the local file, and then no run would resume this one.
      await unlink(path);
      throw error;
    }
    renameSync(path, this.destination);
  }

  close(): Promise<void> {
    this.lock.release();
    return this.handle.close();
  }

  /** Writes `data` where `mask` has pages that are not zero. */
  private async writeRuns(index: number, mask: Uint8Array, data: Uint8Array): Promise<void> {
    const isHole = (offset: number) => isZero(mask.subarray(offset, offset + PAGE_BYTES));
    for (let start = 0; start < mask.byteLength; start += PAGE_BYTES) {
      let end = start;
      while (!isHole(end)) end = Math.min(end + PAGE_BYTES, mask.byteLength);
      while (start < end)
        start += (await this.handle.write(data, start, end - start, index * BLOCK_BYTES + start)).bytesWritten;
    }
  }
}

/**
 * The name is predictable, so anything but the user's own writable file without other links is removed. A run that was
 * killed within `commit` can also leave such a file.
 */
async function keepIfResumable(path: string): Promise<boolean> {
  const found = await unlessMissing(lstat(path));
  if (found === null) return false;
  const isOwn = found.uid === process.geteuid?.() && (found.mode & 0o600) === 0o600;
  if (found.isFile() && found.nlink === 1 && isOwn) return true;
  await unlink(path);
  return false;
}

/** Only root may give a file away, and some file systems have no owners, permissions or settable times. */
export function ignoreUnsupported(error: NodeJS.ErrnoException): void {
  if (!isSystemError(error, 'EPERM', 'ENOTSUP', 'ENOSYS', 'EINVAL')) throw error;
}
