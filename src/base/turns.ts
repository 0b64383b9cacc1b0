/** The number of offloaded tasks that keeps another thread busy while this one works. */
const MOST_BESIDE = 4;

/**
 * Admits one caller per event loop iteration. Many concurrent tasks of a few milliseconds each would otherwise block
 * the event loop: clients would stall, and the control process would consider this process dead.
 *
 * A turn covers local work only. A task must not hold one while it waits for other tasks, which may need a turn too.
 */
export class Turns {
  private readonly later: (run: () => void) => void;
  private readonly waiting: Waiting[] = [];
  private readonly afterwards: (() => void)[] = [];
  private taken = false;
  private besides = 0;
  private isPaused = false;

  /** `later` schedules a callback for a later event loop iteration, after all events that are pending by then. */
  constructor(later: (run: () => void) => void = setImmediate) {
    this.later = later;
  }

  /**
   * Resolves at once if this iteration is still free, and otherwise in a later one. `sinceMs` returns the time since
   * which a client has waited for the task, and is evaluated at each selection. The longest wait goes first, tasks
   * without a waiting client go last, and ties go in call order.
   */
  next(sinceMs = nobodyWaits): Promise<void> {
    return new Promise((resolve) => {
      this.waiting.push({ resolve, sinceMs });
      if (!this.taken) this.goOn();
    });
  }

  /**
   * Tracks work that a turn has offloaded to another thread. Turns pause while that thread is saturated, because its
   * queue cannot be prioritized.
   */
  async beside<Result>(work: Promise<Result>): Promise<Result> {
    this.besides++;
    try {
      return await work;
    } finally {
      this.besides--;
      if (this.isPaused) this.later(this.goOn);
      this.isPaused = false;
    }
  }

  /** Resolves when no task is waiting for a turn. */
  whenNobodyWaits(): Promise<void> {
    return this.taken ? new Promise((resolve) => void this.afterwards.push(resolve)) : Promise.resolve();
  }

  private readonly goOn = (): void => {
    if (this.besides >= MOST_BESIDE) {
      this.taken = true;
      this.isPaused = true;
      return;
    }
    const first = this.takeFirst();
    this.taken = first !== undefined;
    if (first === undefined) {
      for (const resolve of this.afterwards.splice(0)) resolve();
      return;
    }
    this.later(this.goOn);
    first.resolve();
  };

  private takeFirst(): Waiting | undefined {
    let first = 0;
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const [place, { sinceMs }] of this.waiting.entries()) {
      const ms = sinceMs();
      if (ms < earliestMs) [first, earliestMs] = [place, ms];
    }
    return this.waiting.splice(first, 1)[0];
  }
}

interface Waiting {
  readonly resolve: () => void;
  readonly sinceMs: () => number;
}

const nobodyWaits = () => Number.POSITIVE_INFINITY;

/** Yields to the event loop, during long work or before work that is not urgent. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
