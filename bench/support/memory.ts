/** Memory use of processes. */
import { readFileSync, writeFileSync } from 'node:fs';

/** Uses the proportional set size, which divides shared pages among their processes. */
export function pssMib(pid: number): number {
  const text = readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1');
  return Number(/^Pss:\s+(\d+) kB/m.exec(text)?.[1] ?? 0) / 1024;
}

/** Returns the largest resident set size since the process started, or since `resetPeakRss`. */
export function peakRssMib(pid: number): number {
  return Number(/^VmHWM:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1]) / 1024;
}

/** Like `peakRssMib`, but returns 0 for a process that has ended. */
export function peakUnlessEnded(pid: number): number {
  try {
    return peakRssMib(pid);
  } catch {
    // An earlier sample has the peak of a process that has ended.
    return 0;
  }
}

export function resetPeakRss(pid: number): void {
  writeFileSync(`/proc/${pid}/clear_refs`, '5');
}

/** Returns the resident memory that no file backs. Unlike PSS, it does not depend on what else runs on the host. */
export function anonymousMib(pid: number): number {
  return Number(/^RssAnon:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1]) / 1024;
}
