/** A condition variable: wakes the callers that wait for a change of state. */
import type { Clock } from '../base/index.ts';

export class ChangeSignal {
  private readonly clock: Clock;
  private readonly waiters = new Set<() => void>();
  private beganMs = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The time since which callers have been waiting; infinity if none is. */
  get sinceMs(): number {
    return this.waiters.size === 0 ? Number.POSITIVE_INFINITY : this.beganMs;
  }

  /** Resolves at the next change or at the deadline. */
  next(deadlineMs: number): Promise<void> {
    return new Promise((resolve) => {
      const changed = (): void => {
        timer.cancel();
        this.waiters.delete(changed);
        resolve();
      };
      const timer = this.clock.setTimer(Math.max(1, deadlineMs - this.clock.nowMs()), changed);
      if (this.waiters.size === 0) this.beganMs = this.clock.nowMs();
      this.waiters.add(changed);
    });
  }

  notify(): void {
    for (const waiter of [...this.waiters]) waiter();
  }
}
