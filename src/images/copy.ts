/**
 * Sparse copy of a disk image from a source to a sink: known holes are not read, and zeros are not written. Several
 * requests are in flight, and memory is bounded.
 */
import { ArchipelagoError, assert, splitZeroRuns } from '../base/index.ts';
import type { NbdExtent } from '../nbd/client.ts';

/** Size of one read. */
const PIECE_BYTES = 1024 * 1024;
/** The sub-block size of a volume. */
const GRAIN_BYTES = 64 * 1024;
/** Maximum number of reads and writes in flight. Memory use is this times PIECE_BYTES. */
const MAX_IN_FLIGHT = 16;
/** Range covered by one extent query. */
const MAP_WINDOW_BYTES = 1024 * 1024 * 1024;

export interface ImageSource {
  /** Null for a stream of unknown size. */
  readonly sizeBytes: number | null;
  /** Allocated bytes, if known; defaults to the full size. */
  readonly dataBytes?: number;
  /** Maximum read size; unlimited if absent. */
  readonly maxRequestBytes?: number;
  /** Returns the extents from an offset, covering at least one byte and at most `lengthBytes`. */
  extents?(offsetBytes: number, lengthBytes: number): Promise<NbdExtent[]>;
  /**
   * A short read means the end of the source. Calls have ascending offsets and may overlap in time. `into`, if given,
   * is a large enough buffer that saves an allocation.
   */
  read(offsetBytes: number, lengthBytes: number, into?: Uint8Array): Promise<Uint8Array>;
  /** Returns the next bytes of a stream without consuming them. */
  peek?(lengthBytes: number): Promise<Uint8Array>;
  /** Fails reads that could block forever, such as on an idle pipe. */
  abort?(): void;
  close(): Promise<void>;
}

export interface ImageSink {
  /** True for a stream, which needs one call at a time and no gaps. Otherwise calls are concurrent and unordered. */
  readonly sequential: boolean;
  /** A write to a part of such a block is slow. At most 64 KiB. */
  readonly blockBytes?: number;
  write(offsetBytes: number, data: Uint8Array): Promise<void>;
  zero(offsetBytes: number, lengthBytes: number): Promise<void>;
  /** Called after the last write. Sets the size if the sink has no fixed size, and makes the data durable. */
  finish(sizeBytes: number): Promise<void>;
  close(): Promise<void>;
}

/** Progress in bytes of data. Holes take no time and are not counted. */
export interface CopyProgress {
  readonly doneBytes: number;
  /** Null if the total is unknown. */
  readonly totalBytes: number | null;
}

export interface CopyOptions {
  readonly source: ImageSource;
  readonly sink: ImageSink;
  /** Number of bytes to copy instead of the source's size. A shorter source is padded with zeros. */
  readonly sizeBytes?: number;
  readonly onProgress?: (progress: CopyProgress) => void;
  readonly signal?: AbortSignal;
}

export interface CopyResult {
  readonly sizeBytes: number;
  /** Bytes of data; the remainder is zeros. */
  readonly dataBytes: number;
}

/**
 * Copies the image and finishes the sink, but closes neither end. Fails with the first error, after all requests in
 * flight have ended.
 */
export async function copyImage(options: CopyOptions): Promise<CopyResult> {
  const copier = new Copier(options);
  return copier.run();
}

class Copier {
  private readonly options: CopyOptions;
  private readonly totalBytes: number | null;
  private readonly pieceBytes: number;
  private readonly inFlight = new Set<Promise<void>>();
  /** Reusable buffers. Faulting in fresh memory costs about as much as the copy itself. */
  private readonly spare: Uint8Array[] = [];
  private failure: ArchipelagoError | null = null;
  private doneBytes = 0;
  /** Bytes that were read and stored. */
  private copiedBytes = 0;
  private dataBytes = 0;
  /** Set after a short read. */
  private endBytes: number | null = null;
  /** The latest step, which the next step of a sequential sink waits for. */
  private turn: Promise<void> = Promise.resolve();

  constructor(options: CopyOptions) {
    this.options = options;
    this.totalBytes = options.sizeBytes ?? options.source.sizeBytes;
    const limit = Math.min(PIECE_BYTES, options.source.maxRequestBytes ?? PIECE_BYTES);
    // Use whole grains if the source's request limit allows.
    this.pieceBytes = limit >= GRAIN_BYTES ? limit - (limit % GRAIN_BYTES) : limit;
  }

  async run(): Promise<CopyResult> {
    const { source, sink, signal } = this.options;
    const abort = (): void => {
      this.failure ??= new ArchipelagoError('unavailable', 'stopped');
      source.abort?.();
    };
    signal?.addEventListener('abort', abort, { once: true });
    try {
      if (signal?.aborted === true) abort();
      this.throwIfFailed();
      await this.copyAll(source.sizeBytes);
    } catch (error) {
      this.failure ??= ArchipelagoError.from(error, 'copying');
    }
    await Promise.all(this.inFlight);
    signal?.removeEventListener('abort', abort);
    this.throwIfFailed();
    const sizeBytes = this.totalBytes ?? this.endBytes ?? this.doneBytes;
    if (this.doneBytes < sizeBytes) await this.zero(this.doneBytes, sizeBytes - this.doneBytes);
    await sink.finish(sizeBytes);
    this.options.onProgress?.({ doneBytes: this.copiedBytes, totalBytes: this.copiedBytes });
    return { sizeBytes, dataBytes: this.dataBytes };
  }

  private async copyAll(sourceBytes: number | null): Promise<void> {
    const { source } = this.options;
    const end = Math.min(this.totalBytes ?? Number.MAX_SAFE_INTEGER, sourceBytes ?? Number.MAX_SAFE_INTEGER);
    let at = 0;
    while (at < end && this.endBytes === null) {
      const window = Math.min(MAP_WINDOW_BYTES, end - at);
      const extents =
        source.extents === undefined ? [{ lengthBytes: window, allocated: true }] : await source.extents(at, window);
      assert(extents.length > 0, 'a source describes at least one extent');
      for (const { lengthBytes, allocated } of extents) {
        if (!allocated) await this.track(this.skipHole(at, lengthBytes));
        else await this.copyRun(at, lengthBytes);
        at += lengthBytes;
      }
    }
  }

  private async copyRun(start: number, length: number): Promise<void> {
    const end = start + length;
    let at = start;
    while (at < end && this.endBytes === null) {
      // Align pieces to their size, so that grains coincide with the volume's sub-blocks.
      const next = Math.min(end, at - (at % this.pieceBytes) + this.pieceBytes);
      await this.track(this.copyPiece(at, next - at));
      at = next;
    }
  }

  /** Adds a step to those in flight, and waits while their number is at the limit. */
  private async track(step: Promise<void>): Promise<void> {
    const guarded: Promise<void> = step.then(() => {
      this.inFlight.delete(guarded);
    });
    this.inFlight.add(guarded);
    while (this.inFlight.size >= MAX_IN_FLIGHT) await Promise.race(this.inFlight);
    this.throwIfFailed();
  }

  private throwIfFailed(): void {
    if (this.failure !== null) throw this.failure;
  }

  private copyPiece(offset: number, length: number): Promise<void> {
    return this.runInOrder(async (previous) => {
      const buffer = this.spare.pop() ?? Buffer.allocUnsafeSlow(this.pieceBytes);
      const data = await this.options.source.read(offset, length, buffer);
      if (data.length < length)
        this.endBytes = Math.min(this.endBytes ?? Number.MAX_SAFE_INTEGER, offset + data.length);
      await previous;
      await this.store(offset, data);
      this.spare.push(buffer);
      this.copiedBytes += data.length;
      const known = this.options.source.dataBytes ?? this.totalBytes;
      this.options.onProgress?.({
        doneBytes: this.copiedBytes,
        totalBytes: known === null ? null : Math.max(known, this.copiedBytes),
      });
    });
  }

  private skipHole(offset: number, length: number): Promise<void> {
    return this.runInOrder(async (previous) => {
      await previous;
      await this.zero(offset, length);
    });
  }

  /**
   * Runs a step, in order if the sink is sequential. A failure is recorded before the next step proceeds, so that
   * nothing is written after a gap.
   */
  private async runInOrder(step: (previous: Promise<void>) => Promise<void>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const previous = this.options.sink.sequential ? this.turn : Promise.resolve();
    this.turn = promise;
    try {
      await step(previous);
    } catch (error) {
      this.failure ??= ArchipelagoError.from(error, 'copying');
    } finally {
      resolve();
    }
  }

  /** Writes the non-zero runs, and zeroes the others. */
  private async store(offset: number, data: Uint8Array): Promise<void> {
    const { sink } = this.options;
    const steps: Promise<void>[] = [];
    if (this.failure !== null) return;
    for (const { start, end, isZero } of splitZeroRuns(offset, data, sink.blockBytes)) {
      const step = isZero
        ? this.zero(offset + start, end - start)
        : this.write(offset + start, data.subarray(start, end));
      if (sink.sequential) await step;
      else steps.push(step);
    }
    await Promise.all(steps);
  }

  private async write(offset: number, data: Uint8Array): Promise<void> {
    await this.options.sink.write(offset, data);
    this.dataBytes += data.length;
    this.doneBytes += data.length;
  }

  private async zero(offset: number, length: number): Promise<void> {
    if (this.failure !== null) return;
    await this.options.sink.zero(offset, length);
    this.doneBytes += length;
  }
}
