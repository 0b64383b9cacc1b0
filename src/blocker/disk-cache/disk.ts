/** The files of the disk cache, behind an interface that a simulated disk implements too. */
import { subtle } from 'node:crypto';
import { constants, read } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rename, rm, stat, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hex16, isSystemError, type Log, type Pin, withUnpinnedPaths } from '../../base/index.ts';
import type { ReadHelper } from '../file/reads/read-helper.ts';
import { ReadRing } from '../file/reads/read-ring.ts';
import type { Reader } from '../file/system/transfer.ts';
import { keepMount, readIfPresent } from './mount.ts';

/** A stalled disk must leave threads for the rest of the process. */
const MAX_READ_THREADS = 4;
const FILE_NAME = /^(?<segment>[0-9a-f]{16})\.(chunks|index|index-new|digest)$/;
const DIGESTS = 'cache-digests';
const PRIVATE_FILE = 0o600;
const PRIVATE_DIRECTORY = 0o700;

export type ReadDone = (error: Error | null, count: number) => void;

/** Takes the arguments of a `ReadDone`, and the length of its read. */
export function readProblem(error: Error | null, count: number, length: number): string | null {
  return error?.message ?? (count < length ? 'a file is truncated' : null);
}

/** The chunks of one segment. Buffers are page-aligned, and positions and lengths are multiples of a chunk. */
export interface SegmentFile {
  /** Never calls `done` before it has returned. */
  read(into: Uint8Array, offset: number, length: number, position: number, done: ReadDone): void;
  write(bytes: Uint8Array, position: number): Promise<void>;
  /** Makes the written chunks durable, and then replaces the segment's index atomically. */
  saveIndex(bytes: Uint8Array): Promise<void>;
  /** Waits for the reads in flight. */
  close(): Promise<void>;
}

export interface CacheDisk {
  readonly location: string;
  /** Creates the directory if it is missing, and returns the numbers of its segments in ascending order. */
  list(): Promise<number[]>;
  create(segment: number): Promise<SegmentFile>;
  open(segment: number): Promise<SegmentFile>;
  /** Returns null if the segment has no index, or one that a rollback of the node has outdated. */
  readIndex(segment: number): Promise<Uint8Array | null>;
  /** Rejects if the segment's file has been deleted, which reads and writes would not notice. */
  expect(segment: number): Promise<void>;
  remove(segment: number): Promise<void>;
  space(): Promise<{ readonly totalBytes: number; readonly freeBytes: number }>;
}

/**
 * Other files in the directory are never touched.
 *
 * A rollback of the store and the registry keeps the stamp, and the cluster then gives other content to the names of
 * later objects. So an index counts only with its digest in the node's Raft directory, which is rolled back together
 * with the registry. A missing or outdated digest costs only its segment, at the next start. So a digest needs no sync,
 * and a failure to write or remove it is no fault of the cache.
 */
export class CacheDirectory implements CacheDisk {
  readonly location: string;
  private readonly home: Pin;
  private readonly log: Log;
  private readonly reader: Reader;
  private hasDigestFailed = false;

  /** `home` is the Raft directory. With the read helper, reads use the one io_uring of this process. */
  constructor(directory: string, home: Pin, helper: ReadHelper | null, log: Log) {
    this.location = directory;
    this.home = home;
    this.log = log;
    const threads = new ReadThreads();
    const ring = helper && new ReadRing(helper, threads);
    this.reader = ring?.status === 0 ? ring : threads;
  }

  async list(): Promise<number[]> {
    const digests = await this.listDigests().catch((error: unknown) => {
      throw withUnpinnedPaths(this.home, error);
    });
    const files = [...(await listDirectory(this.location)), ...digests];
    const names = files.flatMap((name) => FILE_NAME.exec(name)?.groups?.['segment'] ?? []);
    const numbers = Array.from(new Set(names), (name) => Number.parseInt(name, 16));
    return numbers.filter((number) => number < 2 ** 52).sort((a, b) => a - b);
  }

  async create(segment: number): Promise<SegmentFile> {
    await writeFile(this.pathOf(segment, 'chunks'), '', { flag: 'wx', mode: PRIVATE_FILE });
    return this.open(segment);
  }

  /** The page cache would keep a second copy of what the guests cache already. */
  async open(segment: number): Promise<SegmentFile> {
    const path = this.pathOf(segment, 'chunks');
    const handle = await open(path, constants.O_RDWR | constants.O_DIRECT).catch((error: unknown) => {
      if (!isSystemError(error, 'EINVAL')) throw error;
      return open(path, constants.O_RDWR);
    });
    const saveDigest = (digest: Uint8Array) =>
      this.changeDigest(writeFile(this.pathOf(segment, 'digest'), digest, { mode: PRIVATE_FILE }));
    return new OpenSegment(handle, this.reader, this.pathOf(segment, 'index'), saveDigest);
  }

  async readIndex(segment: number): Promise<Uint8Array | null> {
    const digest = await readIfPresent(this.pathOf(segment, 'digest'));
    const index = digest && (await readIfPresent(this.pathOf(segment, 'index')));
    return index && digest?.equals(await digestOf(index)) ? index : null;
  }

  async expect(segment: number): Promise<void> {
    await stat(this.pathOf(segment, 'chunks'));
  }

  async remove(segment: number): Promise<void> {
    await this.changeDigest(rm(this.pathOf(segment, 'digest'), { force: true }));
    for (const kind of ['index-new', 'index', 'chunks']) await rm(this.pathOf(segment, kind), { force: true });
  }

  async space() {
    const { bsize, blocks, bavail } = await statfs(this.location);
    return { totalBytes: bsize * blocks, freeBytes: bsize * bavail };
  }

  private async listDigests(): Promise<string[]> {
    const names = await listDirectory(join(this.home.path, DIGESTS));
    await keepMount(this.location, join(this.home.path, DIGESTS, 'mount'));
    return names;
  }

  private async changeDigest(change: Promise<void>): Promise<void> {
    try {
      await change;
      this.hasDigestFailed = false;
    } catch (cause) {
      const error = withUnpinnedPaths(this.home, cause);
      if (!this.hasDigestFailed)
        this.log.warn({ error }, "the node's directory is faulty: a restart will drop a part of the disk cache");
      this.hasDigestFailed = true;
    }
  }

  private pathOf(segment: number, kind: string): string {
    return join(kind === 'digest' ? join(this.home.path, DIGESTS) : this.location, `${hex16(segment)}.${kind}`);
  }
}

/** Creates a missing directory, but not its parent, which is probably a missing mount. */
async function listDirectory(path: string): Promise<string[]> {
  await mkdir(path, { mode: PRIVATE_DIRECTORY }).catch((error: unknown) => {
    if (!isSystemError(error, 'EEXIST')) throw error;
  });
  return readdir(path);
}

/** Hashes in the thread pool: a full index would block the event loop for milliseconds. */
async function digestOf(index: Uint8Array): Promise<Uint8Array> {
  return new Uint8Array(await subtle.digest('SHA-256', index as Uint8Array<ArrayBuffer>));
}

class OpenSegment implements SegmentFile {
  private readonly handle: FileHandle;
  private readonly reader: Reader;
  private readonly indexPath: string;
  private readonly saveDigest: (digest: Uint8Array) => Promise<void>;
  private reads = 0;
  private whenIdle: (() => void) | null = null;

  constructor(
    handle: FileHandle,
    reader: Reader,
    indexPath: string,
    saveDigest: (digest: Uint8Array) => Promise<void>,
  ) {
    this.handle = handle;
    this.reader = reader;
    this.indexPath = indexPath;
    this.saveDigest = saveDigest;
  }

  read(into: Uint8Array, offset: number, length: number, position: number, done: ReadDone): void {
    this.reads++;
    this.reader.read(this.handle.fd, into, offset, length, position, (error, count) => {
      if (--this.reads === 0) this.whenIdle?.();
      done(error, count);
    });
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    for (let at = 0; at < bytes.byteLength; )
      at += (await this.handle.write(bytes, at, bytes.byteLength - at, position + at)).bytesWritten;
  }

  async saveIndex(bytes: Uint8Array): Promise<void> {
    const digest = await digestOf(bytes);
    await this.handle.datasync();
    await writeFile(`${this.indexPath}-new`, bytes, { mode: PRIVATE_FILE, flush: true });
    await rename(`${this.indexPath}-new`, this.indexPath);
    await this.saveDigest(digest);
  }

  async close(): Promise<void> {
    if (this.reads > 0) await new Promise<void>((resolve) => (this.whenIdle = resolve));
    await this.handle.close();
  }
}

/** The caller bounds the reads in flight, and with them the queue. */
class ReadThreads implements Reader {
  private readonly waiting: Parameters<Reader['read']>[] = [];
  private running = 0;

  read(...request: Parameters<Reader['read']>): void {
    if (this.running === MAX_READ_THREADS) {
      this.waiting.push(request);
      return;
    }
    const [fd, into, offset, length, position, done] = request;
    this.running++;
    read(fd, into, offset, length, position, (error, count) => {
      this.running--;
      const next = this.waiting.shift();
      if (next !== undefined) this.read(...next);
      done(error, count);
    });
  }
}
