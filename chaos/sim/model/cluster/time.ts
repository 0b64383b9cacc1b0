/** Simulated time for code that the caller awaits: timers fire only while the caller waits through this class. */
import { Stuck } from '../../scenario.ts';
import { Scheduler } from '../../scheduler.ts';
import { nextTurn } from '../../turns.ts';

/** Longer than every timeout of the product. */
const STUCK_MS = 30 * 60_000;
/** Time starts slowly, so that work that needs only event loop iterations does not time out. */
const SLOW_STEPS = 100;
const SLOW_STEP_MS = 2;
const STEP_MS = 250;
const TURNS_AFTER_TIMER = 4;

export class Time {
  readonly scheduler = new Scheduler();

  /** Advances time until `work` has ended. */
  async until<Result>(work: Promise<Result>): Promise<Result> {
    const { scheduler } = this;
    let hasEnded = false;
    const end = () => {
      hasEnded = true;
    };
    work.then(end, end);
    const deadlineMs = scheduler.nowMs + STUCK_MS;
    for (let steps = 0; ; steps++) {
      await nextTurn();
      if (hasEnded) return work;
      if (scheduler.nowMs > deadlineMs) throw new Stuck(`a request has not ended after ${STUCK_MS / 60_000} minutes`);
      scheduler.step(scheduler.nowMs + (steps < SLOW_STEPS ? SLOW_STEP_MS : STEP_MS));
    }
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.scheduler.nowMs + ms;
    do {
      for (let turn = 0; turn < TURNS_AFTER_TIMER; turn++) await nextTurn();
    } while (this.scheduler.step(untilMs));
  }
}
