/**
 * Which handles may read a cached chunk. Another owner may overwrite a live generation without notice, so its chunks
 * are private to the ownership that has cached them, until that owner has confirmed that they are immutable.
 */
export class Scope {
  /** The chunks of lower generations are immutable, so all handles may read them, also after a restart. */
  sharedBelow: number;
  isClosed = false;

  constructor(sharedBelow = 0) {
    this.sharedBelow = sharedBelow;
  }

  isShared(generation: number): boolean {
    return generation < this.sharedBelow;
  }
}

/** The scope of the handles of immutable objects. */
export const SHARED = new Scope(Number.POSITIVE_INFINITY);
