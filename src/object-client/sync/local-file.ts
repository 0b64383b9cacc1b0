/** A local file that is read and hashed in blocks. */
import { hash } from 'node:crypto';
import { type BigIntStats, constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { ArchipelagoError, forEachBounded, isSystemError } from '../../base/index.ts';
import type { RemoteObject } from '../container.ts';
import { BLOCK_BYTES, blockLength, countBlocks, type Hashmap, hashBlock, merkleHash } from '../hashmap.ts';
import type { Advance, SyncRun } from './run.ts';

/** One block is read while the previous one is hashed. */
const PARALLEL_READS = 2;
/** The path may have become a symbolic link or a FIFO since the folder was read. */
export const SAFE_OPEN = constants.O_NOFOLLOW | constants.O_NONBLOCK;

export class LocalFile {
  readonly path: string;
  /** The attributes when the file was opened. */
  readonly stats: BigIntStats;
  readonly bytes: number;
  private readonly handle: FileHandle;

  constructor(path: string, handle: FileHandle, stats: BigIntStats) {
    this.path = path;
    this.handle = handle;
    this.stats = stats;
    this.bytes = Number(stats.size);
  }

  static async open(path: string): Promise<LocalFile> {
    const handle = await open(path, constants.O_RDONLY | SAFE_OPEN);
    try {
      const stats = await handle.stat({ bigint: true });
      if (!stats.isFile()) throw new ArchipelagoError('conflict', `${path} is not a regular file`);
      return new LocalFile(path, handle, stats);
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /** Returns the part of `buffer` that has the block. */
  async readBlock(index: number, buffer: Buffer): Promise<Buffer> {
    const block = buffer.subarray(0, blockLength(this.bytes, index));
    for (let done = 0; done < block.byteLength; ) {
      const { bytesRead } = await this.handle.read(block, done, block.byteLength - done, index * BLOCK_BYTES + done);
      if (bytesRead === 0) throw this.changedError();
      done += bytesRead;
    }
    return block;
  }

  /** Reads a file of at most one block. */
  readAll(): Promise<Buffer> {
    return this.readBlock(0, Buffer.allocUnsafe(this.bytes));
  }

  async hash(run: SyncRun, advance: Advance): Promise<Hashmap> {
    const hashes = new Array<string>(countBlocks(this.bytes));
    await forEachBounded(hashes.keys(), PARALLEL_READS, (index) =>
      run.withBuffer(async (buffer) => {
        hashes[index] = hashBlock(await this.readBlock(index, buffer));
        advance(1 / hashes.length);
      }),
    );
    return { bytes: this.bytes, hashes };
  }

  /** Throws unless all reads so far are of one version of the file. The ctime also shows a restored mtime. */
  async checkUnchanged(): Promise<void> {
    const { size, mtimeNs, ctimeNs } = await this.handle.stat({ bigint: true });
    if (size !== this.stats.size || mtimeNs !== this.stats.mtimeNs || ctimeNs !== this.stats.ctimeNs)
      throw this.changedError();
  }

  changedError(): ArchipelagoError {
    return new ArchipelagoError('conflict', `${this.path} changed while it was read`, {
      hint: 'run the command again when no program writes to the file',
    });
  }

  close(): Promise<void> {
    return this.handle.close();
  }
}

/** Returns whether a checksum of the object proves that it has this content, of at most one block. */
export function hasContent(object: RemoteObject, content: Buffer): boolean {
  if (object.bytes !== content.byteLength) return false;
  if (object.merkleHash === null) return object.etag === hash('md5', content);
  return object.merkleHash === merkleHash([hashBlock(content)]);
}

/** Resolves to null if the path does not exist. */
export function unlessMissing<Result>(operation: Promise<Result>): Promise<Result | null> {
  return operation.catch((error: NodeJS.ErrnoException) => {
    if (isSystemError(error, 'ENOENT')) return null;
    throw error;
  });
}
