/** Runs and times the steps of a day. A step that fails is a violation, and one that is stuck ends the month. */
import { ArchipelagoError } from '../../../src/base/index.ts';
import { sleep } from '../wait.ts';
import type { Month } from './context.ts';

/** Allows for a busy machine. */
const STUCK_MS = 8 * 60_000;

export class Phases {
  private readonly month: Month;
  private readonly running = new Set<string>();
  private readonly times: string[] = [];
  private startedMs = performance.now();

  constructor(month: Month) {
    this.month = month;
  }

  /** Runs a step on which the rest of the month depends. */
  async require<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
    this.month.signal.throwIfAborted();
    const startedMs = performance.now();
    const ended = new AbortController();
    const stuck = sleep(STUCK_MS, null, { signal: AbortSignal.any([ended.signal, this.month.signal]) }).then(() =>
      Promise.reject(new Stuck(`stuck in ${[...this.running].join(', ')}`)),
    );
    this.running.add(name);
    try {
      return await Promise.race([work(), stuck]);
    } finally {
      ended.abort();
      this.running.delete(name);
      this.times.push(`${name} ${secondsSince(startedMs)}`);
    }
  }

  async run(name: string, work: () => Promise<unknown>): Promise<void> {
    await this.require(name, work).catch((error: Error) => {
      if (error instanceof Stuck || this.month.signal.aborted) throw error;
      this.month.violation('outcome', `${name}: ${error instanceof ArchipelagoError ? error.message : error.stack}`);
    });
  }

  async runTogether(steps: Record<string, () => Promise<unknown>>): Promise<void> {
    await Promise.all(Object.entries(steps).map(([name, work]) => this.run(name, work)));
  }

  /** Prints the times since the last call. */
  print(title: string): void {
    this.month.note(`${title} took ${secondsSince(this.startedMs)} s: ${this.times.splice(0).join(', ')}`);
    this.startedMs = performance.now();
  }
}

class Stuck extends Error {}

const secondsSince = (startedMs: number) => ((performance.now() - startedMs) / 1000).toFixed(1);
