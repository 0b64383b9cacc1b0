/** When CPU time is scarce, volume I/O in the data process takes precedence over the other work of a node. */
import { readdirSync } from 'node:fs';
import { constants, getPriority, setPriority } from 'node:os';
import { isSystemError } from '../base/index.ts';

/** On Linux each thread has its own priority, which the threads that it creates inherit. */
export function lowerCpuPriority(): void {
  const priority = Math.max(getPriority(), constants.priority.PRIORITY_BELOW_NORMAL);
  for (const thread of readdirSync('/proc/self/task')) {
    try {
      setPriority(Number(thread), priority);
    } catch (error) {
      // The thread has exited since the listing.
      if (!isSystemError(error, 'ESRCH')) throw error;
    }
  }
}
