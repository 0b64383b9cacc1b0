/** The number of offloaded tasks that keeps another thread busy while this one works. */
const MAX_OFFLOADED = 4;

/**
 * Admits one caller per event loop iteration. Many concurrent tasks of a few milliseconds each would otherwise block
 * the event loop: clients would stall, and the control process would consider this process dead.
 *
 * A turn covers local work only. A task must not hold one while it waits for other tasks, which may need a turn too.
 */
export class Turns {
  private readonly later: (run: () => void) => void;
  private readonly waiting: Waiter[] = [];
  private readonly afterwards: (() => void)[] = [];
  private taken = false;
  private offloaded = 0;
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
  next(sinceMs = noClientWaits): Promise<void> {
    return new Promise((resolve) => {
      this.waiting.push({ resolve, sinceMs });
      if (!this.taken) this.admitNext();
    });
  }

  /**
   * Tracks work that a turn has offloaded to another thread. Turns pause while that thread is saturated, because its
   * queue cannot be prioritized.
   */
  async offload<Result>(work: Promise<Result>): Promise<Result> {
    this.offloaded++;
    try {
      return await work;
    } finally {
      this.offloaded--;
      if (this.isPaused) this.later(this.admitNext);
      this.isPaused = false;
    }
  }

  /** Resolves when no task is waiting for a turn. */
  whenIdle(): Promise<void> {
    return this.taken ? new Promise((resolve) => void this.afterwards.push(resolve)) : Promise.resolve();
  }

  private readonly admitNext = (): void => {
    if (this.offloaded >= MAX_OFFLOADED) {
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
    this.later(this.admitNext);
    first.resolve();
  };

  private takeFirst(): Waiter | undefined {
    let first = 0;
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const [index, { sinceMs }] of this.waiting.entries()) {
      const ms = sinceMs();
      if (ms < earliestMs) [first, earliestMs] = [index, ms];
    }
    return this.waiting.splice(first, 1)[0];
  }
}

interface Waiter {
  readonly resolve: () => void;
  readonly sinceMs: () => number;
}

const noClientWaits = () => Number.POSITIVE_INFINITY;

/** Yields to the event loop, during long work or before work that is not urgent. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
