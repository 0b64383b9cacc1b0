/** A bounded cache of the file descriptors of objects. They are reference-counted while in use and closed when idle. */
import { readFileSync } from 'node:fs';
import type { FileStoreParts } from './parts.ts';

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

/** All holders of an open descriptor, in eviction order. Above `limit`, each insertion evicts a holder. */
export class DescriptorCache {
  readonly limit: number;
  private readonly holders = new Set<DescriptorHolder>();

  constructor(limit: number) {
    this.limit = limit;
  }

  get size(): number {
    return this.holders.size;
  }

  add(holder: DescriptorHolder): void {
    this.holders.add(holder);
    // Evict up to two, so that an excess from a busy period shrinks again.
    for (let count = 0; count < 2 && this.holders.size > this.limit; count++) this.evictOne(holder);
  }

  delete(holder: DescriptorHolder): void {
    this.holders.delete(holder);
  }

  /** Closes the descriptors that have no handle and are not busy. */
  closeIdle(): void {
    for (const holder of [...this.holders]) {
      if (holder.isBusy || holder.isHeld) continue;
      this.holders.delete(holder);
      holder.evict();
    }
  }

  private evictOne(newest: DescriptorHolder): void {
    let scanned = 0;
    for (const holder of this.holders) {
      scanned++;
      if (scanned > MAX_SCANNED) return;
      if (holder === newest || holder.isBusy || (holder.recentlyUsed && scanned <= CHANCES)) {
        holder.recentlyUsed = false;
        this.holders.delete(holder);
        this.holders.add(holder);
        continue;
      }
      this.holders.delete(holder);
      holder.evict();
      return;
    }
  }
}

/** Objects get half of the process's open-file limit. The rest is for connections, logs and libraries. */
export function defaultDescriptorLimit(): number {
  const limits = readFileSync('/proc/self/limits', 'utf8');
  const soft = /^Max open files\s+(\d+)/m.exec(limits)?.[1];
  return Math.max(16, Math.min(4096, Math.floor(Number(soft ?? 1024) / 2)));
}
