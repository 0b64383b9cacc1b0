/**
 * Small reads of block objects. A synchronous read from the page cache costs a fraction of a round trip through libuv's
 * thread pool, but one that waits for the disk stalls every volume of the process.
 */
import type { Clock } from '../../../base/index.ts';
import type { FileSystem } from '../system/file-system.ts';

/** The state that `SmallReads` keeps in each object. */
export interface ReadHistory {
  /** The number of consecutive synchronous reads that did not wait for the disk. */
  cachedReads: number;
  /** Whether the object's current descriptor has `O_NOATIME`. Null until that has been tried. */
  skipsAccessTimes: boolean | null;
  /** The kernel marks a page that it has read ahead. The first read of that page then starts the next read-ahead. */
  mayTriggerReadAhead(position: number, length: number): boolean;
}

export interface SmallReads extends Pick<FileSystem, 'read'> {
  /**
   * Reads synchronously if that is unlikely to block. Unless it returns `length`, the caller must use `read`. Throws
   * system errors.
   */
  tryRead(history: ReadHistory, fd: number, into: Uint8Array, length: number, position: number): number;
}

/** Without the read helper, only the thread pool is certain not to block. */
export function pooledReads(files: FileSystem): SmallReads {
  return { tryRead: () => 0, read: (...read) => files.read(...read) };
}

/** A synchronous read that takes longer has waited for the disk. */
const CACHED_MS = 0.04;
const CACHED_MS_PER_BYTE = 0.001 / 1024;
/** The share of its time that the event loop may spend waiting for the disk. */
const BLOCKED_SHARE = 0.02;
/** An object counts as cached after this many consecutive fast reads. */
const CACHED_STREAK = 8;
/** The blocked time beyond that share at which synchronous reads stop, for other objects and for cached ones. */
const BURST_MS = 0.5;
const CACHED_BURST_MS = 10;
/** Limits the pause after one very long stall. */
const MAX_DEBT_MS = 1000;

/**
 * Node cannot query the page cache, so this reads synchronously and measures the time. A leaky bucket limits the time
 * that wrong guesses cost. Objects that keep being fast have a larger allowance, so that a volume with cold data does
 * not send the reads of the others to the thread pool.
 */
export class TimedReads implements SmallReads {
  readonly read: FileSystem['read'];
  private readonly files: FileSystem;
  private readonly clock: Clock;
  /** The time at which the bucket is empty. */
  private repaidAtMs = Number.NEGATIVE_INFINITY;

  constructor(files: FileSystem, clock: Clock) {
    this.read = (...read) => files.read(...read);
    this.files = files;
    this.clock = clock;
  }

  tryRead(history: ReadHistory, fd: number, into: Uint8Array, length: number, position: number): number {
    const startedMs = this.clock.nowMs();
    const debtMs = Math.max(0, (this.repaidAtMs - startedMs) * BLOCKED_SHARE);
    if (debtMs > (history.cachedReads < CACHED_STREAK ? BURST_MS : CACHED_BURST_MS)) return 0;
    let count: number;
    try {
      count = this.files.readSync(fd, into, 0, length, position);
    } finally {
      // A failing disk may take seconds to return an error.
      const tookMs = this.clock.nowMs() - startedMs;
      if (tookMs > CACHED_MS + length * CACHED_MS_PER_BYTE) {
        history.cachedReads = 0;
        this.repaidAtMs = startedMs + tookMs + Math.min(MAX_DEBT_MS, debtMs + tookMs) / BLOCKED_SHARE;
      } else if (history.cachedReads < CACHED_STREAK) history.cachedReads++;
    }
    return count;
  }
}
