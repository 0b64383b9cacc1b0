/** Lets lease renewals share quorum rounds, so that the number of rounds does not grow with the number of nodes. */
import { type Clock, pause } from '../../base/index.ts';

export class SharedRounds {
  private readonly clock: Clock;
  private readonly intervalMs: number;
  private readonly barrier: () => Promise<void>;
  private startedMs = Number.NEGATIVE_INFINITY;
  /** The round that has not started yet. A caller must never join one that has. */
  private planned: Promise<void> | null = null;
  private waitingSinceMs: number | null = null;

  constructor(clock: Clock, intervalMs: number, barrier: () => Promise<void>) {
    this.clock = clock;
    this.intervalMs = intervalMs;
    this.barrier = barrier;
  }

  /** How long rounds have been running without any of them ending. */
  get stalledMs(): number {
    return this.waitingSinceMs === null ? 0 : this.clock.nowMs() - this.waitingSinceMs;
  }

  /** Settles with a round that starts after this call: at once, or one interval after the previous round started. */
  next(): Promise<void> {
    if (this.planned !== null) return this.planned;
    const waitMs = this.startedMs + this.intervalMs - this.clock.nowMs();
    if (waitMs <= 0) return this.start();
    this.planned = pause(this.clock, waitMs).then(() => this.start());
    return this.planned;
  }

  private start(): Promise<void> {
    this.planned = null;
    this.startedMs = this.clock.nowMs();
    this.waitingSinceMs ??= this.startedMs;
    const round = this.barrier();
    const ended = () => {
      this.waitingSinceMs = null;
    };
    round.then(ended, ended);
    return round;
  }
}
