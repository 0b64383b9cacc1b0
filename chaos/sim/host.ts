/** A simulated host that can crash and pause, and whose clock drifts. */
import type { Clock, Timer } from '../../src/base/index.ts';
import { type Scheduler, Task } from './scheduler.ts';

export class Host {
  readonly id: string;
  readonly scheduler: Scheduler;
  /** The clock rate: 1.1 gains six minutes per hour. */
  private readonly clockRate: number;
  /** Called before every event of the process. */
  readonly touched: () => void;
  /** Incremented at each crash. Tasks scheduled before a crash never run. */
  life = 0;
  private pausedUntilMs = 0;
  private busyUntilMs = 0;

  constructor(id: string, scheduler: Scheduler, clockRate: number, touched: () => void) {
    this.touched = touched;
    this.id = id;
    this.scheduler = scheduler;
    this.clockRate = clockRate;
  }

  /** True while the process is stopped or busy, and so handles no events. */
  get isPaused(): boolean {
    return this.pauseLeftMs > 0;
  }

  get pauseLeftMs(): number {
    return Math.max(this.pausedUntilMs, this.busyUntilMs) - this.scheduler.nowMs;
  }

  /** True while the process is stopped, as opposed to busy. */
  get isStopped(): boolean {
    return this.scheduler.nowMs < this.pausedUntilMs;
  }

  /** Kills the current process. */
  crash(): void {
    this.life++;
    this.pausedUntilMs = 0;
    this.busyUntilMs = 0;
  }

  pause(durationMs: number): void {
    this.pausedUntilMs = Math.max(this.pausedUntilMs, this.scheduler.nowMs + durationMs);
  }

  /** Occupies the CPU for this long, after any work already queued. */
  compute(durationMs: number): void {
    this.busyUntilMs = Math.max(this.busyUntilMs, this.scheduler.nowMs) + durationMs;
  }

  /** Returns a function that reports whether the current process is still alive. */
  lifeline(): () => boolean {
    const { life } = this;
    return () => this.life === life;
  }

  /** Runs a callback in the current process, after a delay in scheduler time and after any pause. */
  in(delayMs: number, run: () => void): Timer {
    const task = new LifeTask(this, run);
    this.scheduler.add(delayMs, task);
    return task;
  }

  readonly clock: Clock = {
    nowMs: () => this.scheduler.nowMs * this.clockRate,
    wallMs: () => this.scheduler.nowMs * this.clockRate + this.scheduler.wallOffsetMs,
    setTimer: (delayMs, callback) => this.in(delayMs / this.clockRate, callback),
  };
}

class LifeTask extends Task implements Timer {
  private readonly host: Host;
  private readonly life: number;
  private readonly callback: () => void;
  private cancelled = false;

  constructor(host: Host, callback: () => void) {
    super();
    this.host = host;
    this.life = host.life;
    this.callback = callback;
  }

  run(): void {
    const { host } = this;
    if (this.cancelled || host.life !== this.life) return;
    if (host.isPaused) {
      host.scheduler.add(host.pauseLeftMs, this);
      return;
    }
    host.touched();
    this.callback();
  }

  cancel(): void {
    this.cancelled = true;
  }
}
