/** An ordered stream of messages to one process. They may arrive late, and wait while the process is stalled. */
import type { Clock } from '../../../../src/base/index.ts';

export class Delivery {
  private readonly clock: Clock;
  private readonly nextLagMs: () => number;
  private readonly waiting: { readonly dueMs: number; readonly arrive: () => void }[] = [];
  /** The number of messages that arrive before a stall. */
  private allowed = Number.POSITIVE_INFINITY;

  constructor(clock: Clock, nextLagMs: () => number) {
    this.clock = clock;
    this.nextLagMs = nextLagMs;
  }

  /** A stall keeps a message waiting. */
  get isBlocked(): boolean {
    return this.allowed === 0 && this.waiting.length > 0;
  }

  /** A message without a lag arrives within this call, unless earlier ones are waiting. */
  send(arrive: () => void, lagMs = this.nextLagMs()): void {
    this.waiting.push({ dueMs: this.clock.nowMs() + lagMs, arrive });
    if (lagMs === 0) this.deliver();
    else this.clock.setTimer(lagMs, () => this.deliver());
  }

  /** Resolves when all earlier messages have arrived. */
  flush(): Promise<void> {
    return new Promise((resolve) => this.send(resolve, 0));
  }

  stall(afterMessages = 0): void {
    this.allowed = afterMessages;
  }

  resume(): void {
    this.allowed = Number.POSITIVE_INFINITY;
    this.deliver();
  }

  private deliver(): void {
    while (this.allowed > 0 && this.waiting.length > 0 && this.waiting[0]!.dueMs <= this.clock.nowMs()) {
      this.allowed--;
      this.waiting.shift()!.arrive();
    }
  }
}
