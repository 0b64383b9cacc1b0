/** Time, randomness and counters of a run, and the processes that can be paused and killed in it. */
import { ArchipelagoError, type Clock, type ErrorCode, Prng } from '../../../src/base/index.ts';
import { Scheduler } from '../scheduler.ts';

export class World {
  readonly scheduler = new Scheduler();
  readonly random: Prng;
  readonly counts: Record<string, number> = {};
  /** The probability that an operation of the store fails. */
  errorRate = 0;
  /** The probability that a message takes a hundred times as long. */
  stallRate = 0;
  /** The first violation. A checker must not throw into the code under test. */
  failure: unknown = null;

  constructor(seed: number) {
    this.random = new Prng(seed);
  }

  pick<Value>(values: readonly Value[]): Value {
    return values[this.random.below(values.length)] as Value;
  }

  count(name: string, by = 1): void {
    this.counts[name] = (this.counts[name] ?? 0) + by;
  }

  fail(error: unknown): void {
    this.failure ??= error;
  }

  /** Runs a callback after the latency of one message. */
  send(arrive: () => void): void {
    this.scheduler.in((0.1 + this.random.unit()) * (this.random.chance(this.stallRate) ? 100 : 1), arrive);
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.in(delayMs, resolve));
  }
}

export function injected(code: ErrorCode): ArchipelagoError {
  return new ArchipelagoError(code, `the simulated store reports ${code}`);
}

/** The process of one ownership. Its requests still reach the store after it has died. */
export class Process implements Clock {
  readonly epoch: number;
  isDead = false;
  /** The store has refused one of its appends or write-homes, and no space was freed since. */
  hasSeenFull = false;
  private readonly world: World;
  private deferred: (() => void)[] | null = null;

  constructor(world: World, epoch: number) {
    this.world = world;
    this.epoch = epoch;
  }

  nowMs(): number {
    return this.world.scheduler.nowMs;
  }

  wallMs(): number {
    return this.nowMs();
  }

  setTimer(delayMs: number, callback: () => void) {
    let isCancelled = false;
    this.world.scheduler.in(delayMs, () => this.run(() => isCancelled || callback()));
    return {
      cancel: () => {
        isCancelled = true;
      },
    };
  }

  /** Delivers the response to a request. */
  receive(callback: () => void): void {
    this.world.send(() => this.run(callback));
  }

  pause(): void {
    this.deferred ??= [];
  }

  resume(): void {
    const events = this.deferred ?? [];
    this.deferred = null;
    for (const event of events) this.world.scheduler.in(0, () => this.run(event));
  }

  private run(event: () => void): void {
    if (this.isDead) return;
    if (this.deferred === null) event();
    else this.deferred.push(event);
  }
}
