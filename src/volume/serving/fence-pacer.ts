/** Lets the background fencing of all volumes of a process take turns, one batch at a time. */
import type { Clock, Timer } from '../../base/index.ts';

/**
 * The minimum pause between batches. The pause is also at least as long as the batch took, which leaves half of the
 * disk time to the guests.
 */
const REST_MS = 10;
/** The longest turn, and the longest pause after it, so that one stalled block does not stop the other volumes. */
const MAX_TURN_MS = 2000;

/** Starts a batch. `done` must be called when the batch has ended, with any result. */
export type FenceTurn = (done: () => void) => void;

export class FencePacer {
  private readonly clock: Clock;
  /** In order of arrival, and at most one for each volume. */
  private readonly waiting = new Set<FenceTurn>();
  /** Ends the current turn or pause. */
  private timer: Timer | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** May start the turn before it returns. */
  request(turn: FenceTurn): void {
    this.waiting.add(turn);
    if (this.timer === null) this.startNext();
  }

  cancel(turn: FenceTurn): void {
    this.waiting.delete(turn);
  }

  private startNext(): void {
    const { clock } = this;
    const [turn] = this.waiting;
    this.timer = null;
    if (turn === undefined) return;
    this.waiting.delete(turn);
    const beganMs = clock.nowMs();
    const limit = clock.setTimer(MAX_TURN_MS, () => this.startNext());
    this.timer = limit;
    turn(() => {
      if (this.timer !== limit) return;
      limit.cancel();
      this.timer = clock.setTimer(Math.max(REST_MS, clock.nowMs() - beganMs), () => this.startNext());
    });
  }
}
