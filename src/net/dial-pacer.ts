/**
 * Limits the rate of dials that can wait. A handshake costs milliseconds of CPU time, so a voter that dialled a
 * thousand members at once would miss its heartbeats, and every attempt would time out.
 */

/** The dials for each tick of the host's timer: 64 a second by default. */
const DIALS_PER_TICK = 16;

export class DialPacer {
  private available = DIALS_PER_TICK;
  /** In order of arrival, with at most one entry for each peer. */
  private readonly waiting = new Set<() => void>();

  /** Returns true if a dial may start now. Otherwise `retry` is called when it may. */
  take(retry: () => void): boolean {
    if (this.available === 0) {
      this.waiting.add(retry);
      return false;
    }
    this.available--;
    return true;
  }

  tick(): void {
    this.available = DIALS_PER_TICK;
    for (const retry of this.waiting) {
      if (this.available === 0) return;
      this.waiting.delete(retry);
      retry();
    }
  }
}
