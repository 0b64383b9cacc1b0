/** CPU time of processes. */
import { readFileSync } from 'node:fs';

const CLOCK_TICKS_A_SECOND = 100;

/** Returns the user and system time of all threads of a process, with a resolution of 10 ms. */
export function cpuSeconds(pid: number): number {
  const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) / CLOCK_TICKS_A_SECOND;
}
