/**
 * Which handles may read a cached chunk. Another owner may overwrite a live generation without notice, so its chunks
 * are private to the ownership that has cached them, until that owner has confirmed that they are immutable.
 */
export class Scope {
  /** The chunks of lower generations are immutable, so all handles may read them, also after a restart. */
  sharedBelow: number;
  isClosed = false;
  /** The reads that wait for the cache disk. */
  pendingHits = 0;
  private idle: PromiseWithResolvers<void> | null = null;

  constructor(sharedBelow = 0) {
    this.sharedBelow = sharedBelow;
  }

  isShared(generation: number): boolean {
    return generation < this.sharedBelow;
  }

  hitEnded(): void {
    if (--this.pendingHits === 0) this.idle?.resolve();
  }

  /** Ends all use of the chunks that were not shared, and waits for the pending hits, which have a deadline. */
  async close(): Promise<void> {
    this.isClosed = true;
    if (this.pendingHits === 0) return;
    this.idle ??= Promise.withResolvers();
    await this.idle.promise;
  }
}

/** The scope of the handles of immutable objects. */
export const SHARED = new Scope(Number.POSITIVE_INFINITY);
