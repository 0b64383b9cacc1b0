/**
 * The objects of a process that hold what may not be on the disk yet. The kernel tells a write-back that has failed
 * once to each who had the file open then, and to nobody once nobody uses it, so each of these keeps its descriptor
 * until it was synced by that. Therefore they are bounded: at the bound the oldest are synced by themselves, and a
 * write that would add one waits.
 */

export interface UnsyncedFile {
  readonly isSyncing: boolean;
  /** Never rejects: of a failure its owner learns. */
  syncAlone(): Promise<void>;
}

export class UnsyncedFiles {
  private readonly limit: number;
  private readonly parallelism: number;
  /** The oldest first. */
  private readonly files = new Set<UnsyncedFile>();
  private readonly waiting: (() => void)[] = [];
  private syncing = 0;

  constructor(limit: number, parallelism: number) {
    this.limit = limit;
    this.parallelism = parallelism;
  }

  /** True where a write to this file has to wait. */
  hasNoRoomFor(file: UnsyncedFile): boolean {
    return this.files.size >= this.limit && !this.files.has(file);
  }

  add(file: UnsyncedFile): void {
    this.files.add(file);
    this.syncOldest();
  }

  /** It was synced, or nobody needs it any more. */
  delete(file: UnsyncedFile): void {
    if (!this.files.delete(file)) return;
    while (this.files.size < this.limit && this.waiting.length > 0) this.waiting.shift()?.();
  }

  /** Calls `go` when there may be room. */
  wait(go: () => void): void {
    this.waiting.push(go);
  }

  private syncOldest(): void {
    if (this.files.size < this.limit) return;
    for (const file of this.files) {
      if (this.syncing >= this.parallelism) return;
      if (file.isSyncing) continue;
      // What is written again and again stays, and others get their turn.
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
