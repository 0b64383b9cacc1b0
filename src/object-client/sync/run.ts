/** The state that the transfers of one `sync` share: options, buffers, progress, totals and failures. */
import { ArchipelagoError, type ErrorCode, forEachBounded, isOutOfSpace } from '../../base/index.ts';
import { BLOCK_BYTES } from '../hashmap.ts';

/** Up to this size a file is transferred in one request, because a hashmap would cost more than it can save. */
export const SMALL_FILE_BYTES = 1 << 20;
/** The limit for one file, and for all files together. */
export const PARALLEL_BLOCKS = 6;
const PARALLEL_FILES = 16;
const MAX_LISTED_FAILURES = 20;
/** These failures would repeat for every other file. */
const FATAL: readonly ErrorCode[] = ['unavailable', 'no-space', 'unsupported-version', 'read-only', 'internal'];

export interface SyncOptions {
  readonly deletes: boolean;
  readonly isDryRun: boolean;
  /** The server verifies the objects of unchanged files, and damaged ones are uploaded again. */
  readonly verifies: boolean;
  readonly signal: AbortSignal;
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
  /** The symbolic links and special files of the source. */
  skipped: number;
  dryRun: boolean;
  /** Only in a dry run. */
  changes?: Change[];
}

/** Reports that a fraction of the work on one file is done. */
export type Advance = (fraction: number) => void;

export class SyncRun {
  readonly options: SyncOptions;
  readonly result: SyncResult;
  private readonly failures: ArchipelagoError[] = [];
  private failureCount = 0;
  private readonly buffers: Buffer[] = [];
  private readonly waiting: ((buffer: Buffer) => void)[] = [];
  private allocated = 0;

  constructor(options: SyncOptions) {
    this.options = options;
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
    if (FATAL.includes(error.code)) throw error;
    if (this.failureCount++ < MAX_LISTED_FAILURES) this.failures.push(error);
  }

  /** Throws if anything has failed so far. */
  checkFailures(consequence = ''): void {
    const [first] = this.failures;
    if (first === undefined) return;
    const more = this.failureCount - this.failures.length;
    const lines = [
      ...(this.failureCount > 1 ? [`${this.failureCount} paths failed:`] : []),
      ...this.failures.map(({ message }) => message),
      ...(more > 0 ? [`and ${more} more`] : []),
    ];
    const code = this.failures.every((each) => each.code === first.code) ? first.code : 'io-error';
    const hint = [...new Set([...this.failures.map((each) => each.hint), consequence])].filter(Boolean).join('; ');
    throw new ArchipelagoError(code, lines.join('\n'), { cause: first, ...(hint !== '' && { hint }) });
  }

  /** Runs `work` for several items at a time, and records its failures. */
  forEach<Item extends { readonly path: string }>(items: Iterable<Item>, work: (item: Item) => Promise<void>) {
    return forEachBounded(items, PARALLEL_FILES, async (item) => {
      this.options.signal.throwIfAborted();
      await work(item).catch((error) => this.fail(localError(item.path, error)));
    });
  }

  /** Like `forEach`, with progress. Files count by their size, however little of them is transferred. */
  transfer<File extends { readonly path: string; readonly bytes: number }>(
    files: readonly File[],
    work: (file: File, advance: Advance) => Promise<void>,
  ): Promise<void> {
    const totalBytes = files.reduce((sum, { bytes }) => sum + bytes, 0);
    let doneBytes = 0;
    this.options.onProgress(doneBytes, totalBytes);
    return this.forEach(files, async (file) => {
      let restBytes = file.bytes;
      const advance: Advance = (fraction) => {
        const bytes = Math.min(restBytes, Math.round(fraction * file.bytes));
        restBytes -= bytes;
        doneBytes += bytes;
        this.options.onProgress(doneBytes, totalBytes);
      };
      await work(file, advance);
      advance(1);
    });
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
