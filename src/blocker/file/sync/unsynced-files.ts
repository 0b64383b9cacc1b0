/**
 * The objects of a process that have unsynced data. The kernel reports a write-back error once to each descriptor that
 * was open at the time, and may drop it once the file is closed. These objects therefore keep their descriptors as long
 * as there are enough. Beyond that, a volume with more than its share may have them closed, and its next sync then
 * includes the whole file system (ADR 20).
 *
 * The number of unsynced objects is bounded in any case. At the limit the oldest are synced individually, and a write
 * that would add another object waits.
 */
import type { DescriptorCache } from '../system/descriptors.ts';

/** The part of the descriptor cache in which unsynced objects are safe from eviction. */
const PROTECTED_SHARE = 3 / 4;

export interface UnsyncedFile {
  readonly owner: object;
  readonly isSyncing: boolean;
  /** Never rejects: a failure is reported to the file's owner. */
  syncAlone(): Promise<void>;
}

export interface UnsyncedFilesOptions {
  readonly limit: number;
  /** The number of objects that are synced concurrently at the limit. */
  readonly parallelism: number;
  readonly descriptors: Pick<DescriptorCache, 'capacity'>;
  /** If false, `limit` must fit into the descriptor cache. */
  readonly closesUnsynced: boolean;
}

export class UnsyncedFiles {
  private readonly options: UnsyncedFilesOptions;
  private readonly limit: number;
  /** Oldest first. */
  private readonly files = new Set<UnsyncedFile>();
  /** The number of files of each owner that has any. */
  private readonly counts = new Map<object, number>();
  private readonly waiting: (() => void)[] = [];
  private syncing = 0;

  constructor(options: UnsyncedFilesOptions) {
    this.options = options;
    this.limit = options.limit;
  }

  /**
   * Returns true if the descriptor of an unsynced file may be evicted. A volume that flushes often stays within its
   * share, so a neighbor's scattered writes do not make its flushes wait for the whole file system.
   */
  mayClose({ owner }: UnsyncedFile): boolean {
    const protectedCount = this.options.descriptors.capacity * PROTECTED_SHARE;
    if (!this.options.closesUnsynced || this.files.size <= protectedCount) return false;
    return (this.counts.get(owner) ?? 0) > protectedCount / this.counts.size;
  }

  /** Returns true if a write to this file must wait. */
  isFullFor(file: UnsyncedFile): boolean {
    return this.files.size >= this.limit && !this.files.has(file);
  }

  add(file: UnsyncedFile): void {
    if (!this.files.has(file)) this.count(file.owner, 1);
    this.files.add(file);
    this.syncOldest();
  }

  /** Removes a file that has been synced or is no longer needed. */
  delete(file: UnsyncedFile): void {
    if (!this.files.delete(file)) return;
    this.count(file.owner, -1);
    while (this.files.size < this.limit && this.waiting.length > 0) this.waiting.shift()?.();
  }

  /** Calls `go` when a slot may be free. */
  wait(go: () => void): void {
    this.waiting.push(go);
  }

  private count(owner: object, change: number): void {
    const count = (this.counts.get(owner) ?? 0) + change;
    if (count === 0) this.counts.delete(owner);
    else this.counts.set(owner, count);
  }

  private syncOldest(): void {
    if (this.files.size < this.limit) return;
    for (const file of this.files) {
      if (this.syncing >= this.options.parallelism) return;
      if (file.isSyncing) continue;
      // Move the file to the back: one that is rewritten constantly stays unsynced, and must not starve the others.
      this.files.delete(file);
      this.files.add(file);
      this.syncing++;
      void file.syncAlone().then(() => {
        this.syncing--;
        this.syncOldest();
      });
    }
  }
}
