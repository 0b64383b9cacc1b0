/**
 * Distinguishes a slow start from a hung one. Killing a process that is only short of CPU time or disk bandwidth gains
 * nothing: its successor must repeat the same work under the same load.
 */
import { activityOf } from './processes.ts';

/** Limits the start of a process that spins. */
const MAX_EXTENSION_MS = 600_000;

export class SlowStart {
  private readonly pid: number;
  private cpuTicks = 0;
  private extensionMs = 0;

  constructor(pid: number) {
    this.pid = pid;
  }

  /** Returns true if the interval that has just ended must not count toward the timeout of the start. */
  excuses(intervalMs: number): boolean {
    if (this.extensionMs >= MAX_EXTENSION_MS || !this.isWorking()) return false;
    this.extensionMs += intervalMs;
    return true;
  }

  /** A process that waits for the disk or is paused must have run since the last sample, unlike on a dead mount. */
  private isWorking(): boolean {
    try {
      const activity = activityOf(this.pid);
      if (activity === null) return false;
      const hasRun = activity.cpuTicks > this.cpuTicks;
      this.cpuTicks = activity.cpuTicks;
      return activity.isRunnable || (hasRun && activity.state !== 'sleeping');
    } catch {
      // The state is unknown, which is no reason to kill the process.
      return true;
    }
  }
}
