import type { Clock, Timer } from '../../base/index.ts';
import type { Handlers, MethodTable } from '../../rpc/index.ts';

/** Detects a stalled job: one that neither calls its parent nor waits for it. The job's total time has no limit. */
export class Watchdog {
  private readonly startTimer: () => Timer;
  private timer: Timer;
  private pendingCalls = 0;
  private isStopped = false;

  constructor(clock: Clock, { startMs, stallMs }: { startMs: number; stallMs: number }, onStall: () => void) {
    this.startTimer = () => clock.setTimer(stallMs, onStall);
    this.timer = clock.setTimer(startMs, onStall);
  }

  /** Wraps the parent's handlers, so that their calls count as progress. */
  watch(handlers: object): Handlers<MethodTable> {
    return Object.fromEntries(
      Object.entries(handlers).map(([name, handler]) => [
        name,
        (parameters: unknown) => this.suspendDuring(() => handler(parameters)),
      ]),
    );
  }

  stop(): void {
    this.isStopped = true;
    this.timer.cancel();
  }

  private async suspendDuring(call: () => unknown): Promise<unknown> {
    this.pendingCalls++;
    this.timer.cancel();
    try {
      return await call();
    } finally {
      if (--this.pendingCalls === 0 && !this.isStopped) this.timer = this.startTimer();
    }
  }
}
