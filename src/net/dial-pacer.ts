/**
 * Limits the rate of dials that can wait. A handshake costs milliseconds of CPU time, so a voter that dialled a
 * thousand members at once would miss its heartbeats, and every attempt would time out.
 */

/** The range of the dials for each tick of the host's timer, which has four ticks a second by default. */
export interface DialRate {
  readonly min: number;
  readonly max: number;
}

/** For the links that the peer is expected to dial. */
export const FALLBACK_RATE: DialRate = { min: 16, max: 16 };
/**
 * For repeated attempts at the other standing links. On a busy host, concurrent handshakes time out together. If all
 * were repeated together, none would ever complete.
 */
export const RETRY_RATE: DialRate = { min: 1 / 4, max: 4 };

export class DialPacer {
  private readonly range: DialRate;
  private rate: number;
  private available: number;
  /** In order of arrival, with at most one entry for each peer. */
  private readonly waiting = new Set<() => void>();

  constructor(range: DialRate) {
    this.range = range;
    this.rate = range.max;
    this.available = range.max;
  }

  /** Returns true if a dial may start now. Otherwise `retry` is called when it may. */
  take(retry: () => void): boolean {
    if (this.available < 1) {
      this.waiting.add(retry);
      return false;
    }
    this.available--;
    return true;
  }

  /** A late tick shows that the process lacks CPU time. The rate then falls quickly, and recovers slowly. */
  tick(isLate: boolean): void {
    const { min, max } = this.range;
    this.rate = isLate ? Math.max(min, this.rate / 4) : Math.min(max, this.rate + min);
    this.available = Math.min(this.available + this.rate, Math.max(1, this.rate));
    for (const retry of this.waiting) {
      if (this.available < 1) return;
      this.waiting.delete(retry);
      retry();
    }
  }
}
