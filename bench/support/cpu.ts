/** CPU time of processes. */
import { readFileSync } from 'node:fs';

const CLOCK_TICKS_A_SECOND = 100;

/** Returns the user and system time of all threads of a process, with a resolution of 10 ms. */
export function cpuSeconds(pid: number): number {
  return readSeconds(pid, 11);
}

/** Like `cpuSeconds`, for the children of a process that have exited. */
export function exitedChildrenCpuSeconds(pid = process.pid): number {
  return readSeconds(pid, 13);
}

/** Adds the user time in a field, counted from the process state, and the system time in the next field. */
function readSeconds(pid: number, field: number): number {
  const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[field]) + Number(fields[field + 1])) / CLOCK_TICKS_A_SECOND;
}
