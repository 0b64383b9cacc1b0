/** The state that the transfers of one `sync` share: options, buffers, progress, totals and failures. */
import { ArchipelagoError, type Clock, forEachBounded, isOutOfSpace, nextTurn, plural } from '../../base/index.ts';
import { BLOCK_BYTES } from '../blocks.ts';
import { Failures } from '../failures.ts';
import { compileExclusions, type IsExcluded } from './exclusions.ts';

/** The limit for one file, and for all files together. */
export const PARALLEL_BLOCKS = 6;
const PARALLEL_FILES = 16;
const FILES_PER_TURN = 64;
/** A longer read has probably waited for the disk, and this many of the next reads use the thread pool. */
const CACHED_READ_MS = 0.1;
const POOLED_READS = 64;

export interface SyncOptions {
  readonly deletes: boolean;
  readonly isDryRun: boolean;
  /** The server verifies the objects of unchanged files, and damaged ones are uploaded again. */
  readonly verifies: boolean;
  /** Whether an upload by hashmap stores an MD5 for other clients, as it does by default. */
  readonly storesMd5?: boolean | undefined;
  readonly excludes?: readonly string[];
  readonly maxDeletions?: number | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Called before a run that would delete every file of the destination. */
  confirmEmptying(deletions: number): Promise<boolean>;
  /** Called before renames that would expose what a share hides. Without it, they are left out. */
  confirmExposure?(description: string): Promise<boolean>;
  onProgress(doneBytes: number, totalBytes: number): void;
  onWarning(message: string): void;
}

interface Change {
  readonly action: 'copy' | 'mkdir' | 'delete';
  /** The local path or the object location in the destination. */
  readonly path: string;
}

/** In a dry run, the numbers describe what a real run would do. */
export interface SyncResult {
  /** The files that were created or replaced, and their total size. */
  files: number;
  bytes: number;
  /** The content that was sent or received, without headers, hashmaps and retries. */
  transferredBytes: number;
  unchanged: number;
  deleted: number;
  /** The symbolic links and special files of the source, and an unreadable `lost+found`. */
  skipped: number;
  dryRun: boolean;
  /** Only in a dry run. */
  changes?: Change[];
}

/** Reports that a fraction of the work on one file is done. */
export type Advance = (fraction: number) => void;

interface Comparable {
  isUnchanged(): Promise<boolean>;
}

export class SyncRun {
  /** The new names of the renames for which the user has confirmed an exposure. */
  readonly exposedNames = new Set<string>();
  readonly options: SyncOptions;
  readonly result: SyncResult;
  readonly isExcluded: IsExcluded;
  private readonly failures = new Failures();
  private pooledReads = 0;
  private checkpoints = 0;
  private turn: Promise<void> | undefined;
  private readonly buffers: Buffer[] = [];
  private readonly waiting: ((buffer: Buffer) => void)[] = [];
  private allocated = 0;

  constructor(options: SyncOptions) {
    this.options = options;
    this.isExcluded = compileExclusions(options.excludes ?? []);
    const totals = { files: 0, bytes: 0, transferredBytes: 0, unchanged: 0, deleted: 0, skipped: 0 };
    this.result = { ...totals, dryRun: options.isDryRun, ...(options.isDryRun && { changes: [] }) };
  }

  record(action: Change['action'], path: string, bytes = 0): void {
    this.result.changes?.push({ action, path });
    this.result.bytes += bytes;
    if (action === 'copy') this.result.files++;
    if (action === 'delete') this.result.deleted++;
  }

  /** Records a failure that concerns one file. The other files are still transferred. */
  fail(error: ArchipelagoError): void {
    this.options.signal.throwIfAborted();
    this.failures.add(error);
  }

  /** After any failure, the run deletes nothing more. */
  get mayDelete(): boolean {
    return this.options.deletes && this.failures.count === 0;
  }

  /** Throws if anything has failed so far. */
  checkFailures(consequence = ''): void {
    const { files, dryRun } = this.result;
    const copied = `${plural(files, 'other file was', 'other files were')} copied`;
    this.failures.check([files === 0 || dryRun ? '' : copied, consequence]);
  }

  /** Must be called between the transfers and the deletions. */
  checkTransfers(): void {
    const exception = this.result.deleted > 0 ? ', except the old names of renamed files' : '';
    this.checkFailures(this.options.deletes ? `nothing was deleted${exception}` : '');
  }

  /** Must be called before the first change. `keepsFiles` means that a file stays, under any name. */
  async approveDeletions(destination: string, deletions: number, keepsFiles: boolean): Promise<void> {
    const { maxDeletions = deletions, isDryRun, confirmEmptying } = this.options;
    if (deletions > maxDeletions)
      throw new ArchipelagoError(
        'conflict',
        `${destination}: the number of files to delete is ${deletions}, which exceeds --max-delete ${maxDeletions}`,
        { hint: 'nothing was deleted or copied; check the source, or raise the limit' },
      );
    if (deletions === 0 || keepsFiles || isDryRun || (await confirmEmptying(deletions))) return;
    const cause = `the deletion of its ${plural(deletions, 'file')} was not confirmed`;
    throw new ArchipelagoError('conflict', `${destination} was not emptied: ${cause}`, {
      hint: 'nothing was deleted or copied; check that the source is complete and mounted, or pass --yes to confirm',
    });
  }

  /** Files are listed and deleted with blocking calls, so loops must leave time for signals, timers and sockets. */
  checkpoint(): Promise<void> | undefined {
    this.options.signal.throwIfAborted();
    if (++this.checkpoints % FILES_PER_TURN === 0) this.turn = nextTurn();
    return this.turn;
  }

  /** A blocking read is the fastest from the page cache. Returns null while concurrent reads would be faster. */
  readIfCached(read: () => number): number | null {
    if (this.pooledReads-- > 0) return null;
    const startMs = this.options.clock.nowMs();
    const bytesRead = read();
    if (this.options.clock.nowMs() - startMs > CACHED_READ_MS) this.pooledReads = POOLED_READS;
    return bytesRead;
  }

  /** Runs `work` for several items at a time, and records its failures. */
  forEach<Item extends { readonly path: string }>(items: Iterable<Item>, work: (item: Item) => Promise<void>) {
    return forEachBounded(items, PARALLEL_FILES, async (item) => {
      await this.checkpoint();
      await work(item).catch((error) => this.fail(localError(item.path, error)));
    });
  }

  /**
   * Starts the progress, and returns the transfers whose files differ from the destination. Files count by their size,
   * however little of them is transferred.
   */
  async compare<File extends { readonly path: string; readonly bytes: number }, Transfer extends Comparable>(
    files: readonly File[],
    transferOf: (file: File, advance: Advance) => Transfer,
  ): Promise<Transfer[]> {
    const totalBytes = files.reduce((sum, { bytes }) => sum + bytes, 0);
    let doneBytes = 0;
    this.options.onProgress(doneBytes, totalBytes);
    const changed: Transfer[] = [];
    await this.forEach(files, async (file) => {
      let restBytes = file.bytes;
      const advance: Advance = (fraction) => {
        const bytes = Math.min(restBytes, Math.round(fraction * file.bytes));
        restBytes -= bytes;
        doneBytes += bytes;
        this.options.onProgress(doneBytes, totalBytes);
      };
      const transfer = transferOf(file, advance);
      if (await transfer.isUnchanged()) {
        this.result.unchanged++;
        advance(1);
      } else changed.push(transfer);
    });
    return changed;
  }

  /** Lends a buffer of one block. This bounds the memory and the blocks in flight. `work` must not borrow another. */
  async withBuffer<Result>(work: (buffer: Buffer) => Promise<Result>): Promise<Result> {
    const buffer = await this.takeBuffer();
    try {
      this.options.signal.throwIfAborted();
      return await work(buffer);
    } finally {
      const next = this.waiting.shift();
      if (next === undefined) this.buffers.push(buffer);
      else next(buffer);
    }
  }

  private async takeBuffer(): Promise<Buffer> {
    if (this.buffers.length === 0 && this.allocated < PARALLEL_BLOCKS) {
      this.allocated++;
      return Buffer.allocUnsafeSlow(BLOCK_BYTES);
    }
    return this.buffers.pop() ?? new Promise((resolve) => this.waiting.push(resolve));
  }
}

export function localError(path: string, error: unknown): ArchipelagoError {
  if (!isOutOfSpace(error)) return ArchipelagoError.from(error, path);
  return new ArchipelagoError('no-space', `${path}: no space left`, {
    cause: error,
    hint: 'free space in the local file system; the next run resumes',
  });
}
