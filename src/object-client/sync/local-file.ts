/**
 * A local file that is read and hashed in blocks. Only reads go through the thread pool, because they may wait for the
 * disk. The other calls find the inode cached, and the round trip would cost several times as much as the call.
 */
import { createHash, hash } from 'node:crypto';
import { closeSync, constants, fstatSync, lstatSync, openSync, read, readSync, type Stats } from 'node:fs';
import { promisify } from 'node:util';
import { ArchipelagoError, forEachBounded, isSystemError } from '../../base/index.ts';
import { BLOCK_BYTES, blockLength, countBlocks, type Hashmap } from '../blocks.ts';
import type { RemoteObject } from '../container.ts';
import { hashBlock } from '../hashmap.ts';
import { SIGNATURE_BYTES } from './metadata.ts';
import type { Advance, SyncRun } from './run.ts';
import { SMALL_FILE_BYTES } from './upload-steps.ts';

/** One block is read while the previous one is hashed. */
const PARALLEL_READS = 2;
/** The path may have become a symbolic link or a FIFO since the folder was read. */
export const SAFE_OPEN = constants.O_NOFOLLOW | constants.O_NONBLOCK;

const readAsync = promisify(read);

/** The attributes that show a change of a file. The ctime also shows a restored mtime. */
export type FileVersion = Pick<Stats, 'size' | 'mtimeMs' | 'ctimeMs' | 'nlink' | 'ino'>;

export function versionOf({ size, mtimeMs, ctimeMs, nlink, ino }: Stats): FileVersion {
  return { size, mtimeMs, ctimeMs, nlink, ino };
}

export function isSameVersion(a: FileVersion, b: FileVersion): boolean {
  return a.size === b.size && a.mtimeMs === b.mtimeMs && a.ctimeMs === b.ctimeMs;
}

/**
 * Returns whether the path exists, and throws unless it is the file that the run has examined. The caller must replace
 * or delete it with a blocking call at once, so that the gap stays as short as the kernel allows.
 */
export function checkExamined(path: string, examined: FileVersion | null): boolean {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return false;
  if (examined === null) throw unexaminedError(path);
  // The run itself changes the ctime when it removes or renames another hard link.
  const isLinked = examined.nlink > 1 && examined.ino === stats.ino;
  if (stats.isFile() && isSameVersion(stats, isLinked ? { ...examined, ctimeMs: stats.ctimeMs } : examined))
    return true;
  throw new ArchipelagoError('conflict', `${path} changed during the run, and was kept`, {
    hint: 'save the change elsewhere, because the next run discards it',
  });
}

export function unexaminedError(path: string): ArchipelagoError {
  const cause = 'it was created during the run, or the file system ignores case and has it under another spelling';
  return new ArchipelagoError('conflict', `${path} was kept: ${cause}`, {
    hint: 'rename or exclude one of the two names; --delete replaces a name that the source lacks',
  });
}

export class LocalFile {
  readonly path: string;
  /** The attributes when the file was opened. */
  readonly stats: Stats;
  readonly bytes: number;
  private readonly descriptor: number;

  constructor(path: string, descriptor: number) {
    this.path = path;
    this.descriptor = descriptor;
    this.stats = fstatSync(descriptor);
    this.bytes = this.stats.size;
  }

  static open(path: string): LocalFile {
    const descriptor = openSync(path, constants.O_RDONLY | SAFE_OPEN);
    try {
      const file = new LocalFile(path, descriptor);
      if (!file.stats.isFile()) throw new ArchipelagoError('conflict', `${path} is not a regular file`);
      return file;
    } catch (error) {
      closeSync(descriptor);
      throw error;
    }
  }

  static async use<Result>(path: string, work: (file: LocalFile) => Result | Promise<Result>): Promise<Result> {
    const file = LocalFile.open(path);
    try {
      return await work(file);
    } finally {
      file.close();
    }
  }

  /** Returns the part of `buffer` that has the block. */
  async readBlock(index: number, buffer: Buffer): Promise<Buffer> {
    const block = buffer.subarray(0, blockLength(this.bytes, index));
    for (let done = 0; done < block.byteLength; ) {
      const position = index * BLOCK_BYTES + done;
      const { bytesRead } = await readAsync(this.descriptor, block, done, block.byteLength - done, position);
      if (bytesRead === 0) throw this.changedError();
      done += bytesRead;
    }
    return block;
  }

  /** Reads a small file. */
  readAll(run: SyncRun): Buffer | Promise<Buffer> {
    const content = Buffer.allocUnsafe(this.bytes);
    const bytesRead = run.readIfCached(() => readSync(this.descriptor, content, 0, this.bytes, 0));
    return bytesRead === this.bytes ? content : this.readBlock(0, content);
  }

  /** Returns the first bytes in hex. */
  async readSignature(): Promise<string> {
    return (await this.readBlock(0, Buffer.alloc(SIGNATURE_BYTES))).toString('hex');
  }

  async hash(run: SyncRun, advance: Advance = () => {}): Promise<Hashmap> {
    if (this.bytes > 0 && this.bytes <= SMALL_FILE_BYTES)
      return { bytes: this.bytes, hashes: [hashBlock(await this.readAll(run))] };
    const hashes = new Array<string>(countBlocks(this.bytes));
    await forEachBounded(hashes.keys(), PARALLEL_READS, (index) =>
      run.withBuffer(async (buffer) => {
        hashes[index] = hashBlock(await this.readBlock(index, buffer));
        advance(1 / hashes.length);
      }),
    );
    return { bytes: this.bytes, hashes };
  }

  async md5(run: SyncRun, advance: Advance): Promise<string> {
    const [md5, blocks] = [createHash('md5'), countBlocks(this.bytes)];
    for (let index = 0; index < blocks; index++) {
      await run.withBuffer(async (buffer) => md5.update(await this.readBlock(index, buffer)));
      advance(1 / blocks);
    }
    this.checkUnchanged();
    return md5.digest('hex');
  }

  /** Throws unless all reads so far are of one version of the file. */
  checkUnchanged(): void {
    if (!isSameVersion(fstatSync(this.descriptor), this.stats)) throw this.changedError();
  }

  changedError(): ArchipelagoError {
    return new ArchipelagoError('conflict', `${this.path} changed while it was read`, {
      hint: 'run the command again when no program writes to the file',
    });
  }

  close(): void {
    closeSync(this.descriptor);
  }
}

/** Returns whether a checksum of the object proves that it has this content, of at most one block. */
export function hasContent(object: RemoteObject, content: Uint8Array): boolean {
  if (object.bytes !== content.byteLength) return false;
  if (object.merkleHash === null) return object.etag === hash('md5', content);
  return object.merkleHash === hashBlock(content);
}

/** Resolves to null if the path does not exist. */
export function unlessMissing<Result>(operation: Promise<Result>): Promise<Result | null> {
  return operation.catch((error: NodeJS.ErrnoException) => {
    if (isSystemError(error, 'ENOENT')) return null;
    throw error;
  });
}
