/** Memory use of processes. */
import { readFileSync } from 'node:fs';

/** Uses the proportional set size, which divides shared pages among their processes. */
export function pssMib(pid: number): number {
  const text = readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1');
  return Number(/^Pss:\s+(\d+) kB/m.exec(text)?.[1] ?? 0) / 1024;
}
