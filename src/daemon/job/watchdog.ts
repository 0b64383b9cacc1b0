import type { Clock, Timer } from '../../base/index.ts';
import type { Handlers, MethodTable } from '../../rpc/index.ts';
import { SlowStart } from '../slow-start.ts';

const START_SAMPLE_MS = 1000;

interface WatchdogOptions {
  readonly pid: number | undefined;
  readonly startMs: number;
  readonly stallMs: number;
}

/** Detects a stalled job: one that neither calls its parent nor waits for it. The job's total time has no limit. */
export class Watchdog {
  private readonly startTimer: () => Timer;
  private timer: Timer;
  private pendingCalls = 0;
  private isStopped = false;

  constructor(clock: Clock, { pid, startMs, stallMs }: WatchdogOptions, onStall: () => void) {
    this.startTimer = () => clock.setTimer(stallMs, onStall);
    const awaitStart = (start: SlowStart, leftMs: number): Timer => {
      const intervalMs = Math.min(leftMs, START_SAMPLE_MS);
      return clock.setTimer(intervalMs, () => {
        const nextMs = start.excuses(intervalMs) ? leftMs : leftMs - intervalMs;
        if (nextMs > 0) this.timer = awaitStart(start, nextMs);
        else onStall();
      });
    };
    this.timer = pid === undefined ? clock.setTimer(startMs, onStall) : awaitStart(new SlowStart(pid), startMs);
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
