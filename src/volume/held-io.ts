/** Holds I/O in order while no node serves the volume, until one does or the timeout expires. */
import type { Clock, Timer } from '../base/index.ts';
import type { VolumeIo } from './device.ts';
import { IoQueue } from './io-queue.ts';

export class HeldIo {
  private readonly queue = new IoQueue();
  private readonly clock: Clock;
  private readonly timeoutMs: number;
  private readonly onTimeout: () => void;
  private timer: Timer | null = null;
  private beganMs = 0;

  constructor(clock: Clock, timeoutMs: number, onTimeout: () => void) {
    this.clock = clock;
    this.timeoutMs = timeoutMs;
    this.onTimeout = onTimeout;
  }

  /** The time since which I/O has been held; infinity if none is. */
  get sinceMs(): number {
    return this.timer === null ? Number.POSITIVE_INFINITY : this.beganMs;
  }

  push(io: VolumeIo): void {
    this.queue.push(io);
    this.startTimer();
  }

  /** Requeues I/O at the front, because it was submitted before all held I/O. */
  putBack(ios: readonly VolumeIo[]): void {
    if (ios.length === 0) return;
    this.queue.unshiftAll(ios);
    this.startTimer();
  }

  /** Called when the volume is served again, before the held I/O is dequeued. */
  stopTimer(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  shift(): VolumeIo | null {
    return this.queue.shift();
  }

  private startTimer(): void {
    if (this.timer !== null) return;
    this.beganMs = this.clock.nowMs();
    this.timer = this.clock.setTimer(this.timeoutMs, () => {
      this.timer = null;
      this.onTimeout();
    });
  }
}
