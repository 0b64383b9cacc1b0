/** A bounded cache of the file descriptors of objects. They are reference-counted while in use and closed when idle. */
import type { FileStoreParts } from '../parts.ts';

/**
 * An open file descriptor. Every asynchronous operation counts as a user, so that the descriptor stays open until the
 * operation completes.
 */
export class Descriptor {
  readonly fd: number;
  users = 0;
  private retired = false;
  private readonly parts: FileStoreParts;

  constructor(fd: number, parts: FileStoreParts) {
    this.fd = fd;
    this.parts = parts;
  }

  /** Ends one use. */
  leave(): void {
    this.users--;
    if (this.retired && this.users === 0) this.closeNow();
  }

  /** Closes the descriptor once it has no users. Must be called only once. */
  retire(): void {
    this.retired = true;
    if (this.users === 0) this.closeNow();
  }

  /**
   * Like `retire`, but bypasses the thread pool in a process that may block. Its opens bypass the pool too, so the
   * evicted descriptors would pile up while syncs occupy the pool.
   */
  retireAtOnce(): void {
    const { files, mayBlock, log } = this.parts;
    if (!mayBlock || this.users > 0) {
      this.retire();
      return;
    }
    try {
      files.closeSync(this.fd);
    } catch (error) {
      log.warn({ error, fd: this.fd }, 'closing an object failed');
    }
  }

  private closeNow(): void {
    // close(2) reports no error that fdatasync would miss, and it releases the descriptor in any case.
    const { files, log } = this.parts;
    files.close(this.fd, (error) => {
      if (error !== null) log.warn({ error, fd: this.fd }, 'closing an object failed');
    });
  }
}

export interface DescriptorHolder {
  /**
   * The reference bit of the second-chance algorithm: set on each use after the first, cleared by the eviction scan.
   * Exact LRU order would add a cost to every use.
   */
  recentlyUsed: boolean;
  readonly isBusy: boolean;
  readonly isUnsynced: boolean;
  /** True if a handle exists, so that the descriptor may be used again at any time. */
  readonly isHeld: boolean;
  /** Closes the holder's descriptor. */
  evict(): void;
}

/**
 * How many holders the scan skips before it evicts the next idle one, and before it exceeds the limit because all are
 * busy.
 */
const CHANCES = 64;
const MAX_SCANNED = 256;

/** All holders of an open descriptor, in eviction order. Above `capacity`, each insertion evicts a holder. */
export class DescriptorCache {
  readonly limit: number;
  private readonly holders = new Set<DescriptorHolder>();
  /**
   * The position of the oldest holder. A new iterator would first have to skip the gaps that all earlier evictions have
   * left in the set. An idle iterator retains the set's old tables, so other removals discard it.
   */
  private oldest: Iterator<DescriptorHolder> | null = null;
  /** The number of descriptors that are open outside the cache, at its expense. */
  lent = 0;

  constructor(limit: number) {
    this.limit = limit;
  }

  get capacity(): number {
    return Math.max(this.limit - this.lent, this.limit / 2);
  }

  lend(): void {
    this.lent++;
    this.trim(null);
  }

  takeBack(count: number): void {
    this.lent -= count;
  }

  add(holder: DescriptorHolder): void {
    this.holders.add(holder);
    this.trim(holder);
  }

  delete(holder: DescriptorHolder): void {
    this.holders.delete(holder);
    this.oldest = null;
  }

  /** Closes the descriptors that have no handle, no unsynced data and no operation in flight. */
  closeIdle(): void {
    for (const holder of [...this.holders]) {
      if (holder.isBusy || holder.isHeld || holder.isUnsynced) continue;
      this.delete(holder);
      holder.evict();
    }
  }

  /** Evicts up to two holders, so that an excess from a busy period shrinks again. */
  private trim(newest: DescriptorHolder | null): void {
    for (let count = 0; count < 2 && this.holders.size > this.capacity; count++) this.evictOne(newest);
  }

  private evictOne(newest: DescriptorHolder | null): void {
    for (let scanned = 1; scanned <= MAX_SCANNED; scanned++) {
      this.oldest ??= this.holders.values();
      const holder: DescriptorHolder = this.oldest.next().value;
      this.holders.delete(holder);
      if (holder !== newest && !(holder.recentlyUsed && scanned <= CHANCES) && !holder.isBusy) {
        holder.evict();
        return;
      }
      holder.recentlyUsed = false;
      this.holders.add(holder);
    }
  }
}
