/**
 * The objects of a process that have unsynced data. The kernel reports a write-back error once to each descriptor that
 * was open at the time, and may drop it once the file is closed. Each of these objects therefore keeps its descriptor
 * until it has been synced through it, so their number must be bounded. At the limit the oldest are synced
 * individually, and a write that would add another object waits.
 */

export interface UnsyncedFile {
  readonly isSyncing: boolean;
  /** Never rejects: a failure is reported to the file's owner. */
  syncAlone(): Promise<void>;
}

export class UnsyncedFiles {
  private readonly limit: number;
  private readonly parallelism: number;
  /** Oldest first. */
  private readonly files = new Set<UnsyncedFile>();
  private readonly waiting: (() => void)[] = [];
  private syncing = 0;

  constructor(limit: number, parallelism: number) {
    this.limit = limit;
    this.parallelism = parallelism;
  }

  /** Returns true if a write to this file must wait. */
  isFullFor(file: UnsyncedFile): boolean {
    return this.files.size >= this.limit && !this.files.has(file);
  }

  add(file: UnsyncedFile): void {
    this.files.add(file);
    this.syncOldest();
  }

  /** Removes a file that has been synced or is no longer needed. */
  delete(file: UnsyncedFile): void {
    if (!this.files.delete(file)) return;
    while (this.files.size < this.limit && this.waiting.length > 0) this.waiting.shift()?.();
  }

  /** Calls `go` when a slot may be free. */
  wait(go: () => void): void {
    this.waiting.push(go);
  }

  private syncOldest(): void {
    if (this.files.size < this.limit) return;
    for (const file of this.files) {
      if (this.syncing >= this.parallelism) return;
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
