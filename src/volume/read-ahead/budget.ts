/** The memory that the sequential streams of all volumes of a process share, and their statistics. */
import { BufferPool, type Clock, type Timer } from '../../base/index.ts';

/** A stream loses its data after a whole interval without a read. */
export const IDLE_INTERVAL_MS = 1000;

/** Powers of two. */
export interface ReadAheadSizes {
  readonly minPrefetchBytes: number;
  readonly maxPrefetchBytes: number;
  /** How far prefetches may lead a stream. */
  readonly maxWindowBytes: number;
}

const SIZES: ReadAheadSizes = { minPrefetchBytes: 64 << 10, maxPrefetchBytes: 1 << 20, maxWindowBytes: 4 << 20 };

export interface ReadAheadStatistics {
  /** The buffers of all prefetches, in flight or completed. */
  memoryBytes: number;
  fetchedBytes: number;
  hitBytes: number;
  failures: number;
}

export interface BudgetUser {
  /** Set by the budget, and cleared by each read. */
  isIdle: boolean;
  /** Drops all prefetched data, and leaves the budget. */
  reset(): void;
}

export class ReadAheadBudget {
  readonly sizes: ReadAheadSizes;
  readonly statistics: ReadAheadStatistics = { memoryBytes: 0, fetchedBytes: 0, hitBytes: 0, failures: 0 };
  private readonly clock: Clock;
  private readonly limitBytes: number;
  private readonly users = new Set<BudgetUser>();
  /** Null while no stream is active. */
  private buffers: BufferPool | null = null;
  private timer: Timer | null = null;

  constructor(clock: Clock, limitBytes: number, sizes = SIZES) {
    this.clock = clock;
    this.limitBytes = limitBytes;
    this.sizes = sizes;
  }

  /** Registers a stream, if it is new, and returns its share of the memory. */
  join(user: BudgetUser): number {
    this.users.add(user);
    this.timer ??= this.clock.setTimer(IDLE_INTERVAL_MS, () => this.dropIdle());
    return this.limitBytes / this.users.size;
  }

  leave(user: BudgetUser): void {
    this.users.delete(user);
  }

  /** Returns null if the budget is exhausted. */
  take(bytes: number): Uint8Array | null {
    if (this.statistics.memoryBytes + bytes > this.limitBytes) return null;
    this.statistics.memoryBytes += bytes;
    this.buffers ??= new BufferPool(this.limitBytes);
    return this.buffers.take(bytes);
  }

  release(buffer: Uint8Array): void {
    this.statistics.memoryBytes -= buffer.byteLength;
    this.buffers?.release(buffer);
  }

  /** Must be called when a block object may have been healed, which changes data without a write to a volume. */
  dropAll(): void {
    for (const user of this.users) user.reset();
  }

  private dropIdle(): void {
    for (const user of this.users) {
      if (user.isIdle) user.reset();
      else user.isIdle = true;
    }
    this.timer = this.users.size > 0 ? this.clock.setTimer(IDLE_INTERVAL_MS, () => this.dropIdle()) : null;
    if (this.timer === null) this.buffers = null;
  }
}
