/** Bounds the chunks that all users of `readAhead` prefetch beyond their first, and shares them equally. */
import type { Clock } from './clock.ts';

/** A user that has not advanced for this long loses its reads to others. */
export const STALLED_MS = 1000;

export interface SpareReadsUser {
  /** Frees the chunks, which are read again later. Returns false if the user is waiting for a read. */
  dropSpareReads(): boolean;
}

export class SpareReads {
  private readonly clock: Clock;
  private readonly limit: number;
  private free: number;
  /** The users that want spare reads, by the time of their last request. */
  private readonly grants = new Map<SpareReadsUser, { readonly reads: number; readonly atMs: number }>();

  constructor(clock: Clock, limit: number) {
    this.clock = clock;
    this.limit = limit;
    this.free = limit;
  }

  /** Replaces the user's grant, and returns the new one. It keeps `inUse` reads of the old grant in any case. */
  request(user: SpareReadsUser, inUse: number, wanted: number): number {
    this.leave(user);
    if (wanted === 0) return 0;
    const atMs = this.clock.nowMs();
    for (const [other, grant] of this.grants) {
      if (this.available >= wanted || atMs - grant.atMs < STALLED_MS) break;
      if (other.dropSpareReads()) this.leave(other);
    }
    const reads = Math.max(inUse, Math.min(wanted, this.available));
    this.free -= reads;
    this.grants.set(user, { reads, atMs });
    return reads;
  }

  leave(user: SpareReadsUser): void {
    this.free += this.grants.get(user)?.reads ?? 0;
    this.grants.delete(user);
  }

  /** The reads that one more user can get. */
  private get available(): number {
    return Math.min(this.free, Math.ceil(this.limit / (this.grants.size + 1)));
  }
}
