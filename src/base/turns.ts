/** Enough to keep another thread busy while this one is. */
const MOST_BESIDE = 4;

/**
 * Lets one caller a turn of the event loop go on. Work that takes the thread for milliseconds, asked for many times at
 * once, would otherwise be one long turn in which this process answers nobody: neither clients, nor the control
 * process, which takes it for dead.
 *
 * A turn is for what this process does by itself. Nobody has one while he waits for others, who may be waiting for
 * theirs.
 */
export class Turns {
  private readonly later: (run: () => void) => void;
  private readonly waiting: Waiting[] = [];
  private readonly afterwards: (() => void)[] = [];
  private taken = false;
  private besides = 0;
  private isPaused = false;

  /** `later` runs something in a later turn, after all that has happened by then. */
  constructor(later: (run: () => void) => void = setImmediate) {
    this.later = later;
  }

  /**
   * Resolves at once if nobody else has had this turn, or in a later one. `sinceMs` tells since when somebody has
   * waited for what the caller does, whenever it is asked: who has waited longest comes first, and those for whom
   * nobody waits come last, each in the order of calls.
   */
  next(sinceMs = nobodyWaits): Promise<void> {
    return new Promise((resolve) => {
      this.waiting.push({ resolve, sinceMs });
      if (!this.taken) this.goOn();
    });
  }

  /**
   * For what a turn has passed to another thread. Turns pause while that has enough to do: in its queue nobody could go
   * first any more.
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

  /** Resolves when nobody waits for a turn any more. */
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

/** A turn of the event loop, for others: in the middle of long work, or before what is no hurry. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
