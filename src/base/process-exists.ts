import { isSystemError } from './system-errors.ts';

/** Probes with signal 0, which also finds another user's process that is hidden in /proc. */
export function processExists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return !isSystemError(error, 'ESRCH');
  }
}
