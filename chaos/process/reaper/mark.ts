/**
 * Identifies the processes of one run of tests, of a soak or of a benchmark.
 *
 * A run's mark is a random soft limit of RLIMIT_LOCKS, which Linux does not enforce. Each descendant inherits it, and
 * /proc shows it to any user. Unlike a process group or a variable, it survives `setsid`, `env -i` and a new process
 * title, and unlike a cgroup it needs no privilege.
 *
 * Invariant: only a process with the mark, or a descendant of one, belongs to the run.
 */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';

/** No real limit is this high. */
const FIRST_MARK = 1n << 62n;

export interface MarkedProcess {
  readonly pid: number;
  readonly parent: number;
  readonly mark: string | null;
}

export const createMark = (): string => String(FIRST_MARK + (randomBytes(8).readBigUInt64BE() >> 2n));

export function markOf(pid: number): string | null {
  const limit = /^Max file locks +(\d+)/m.exec(readFileSync(`/proc/${pid}/limits`, 'latin1'))?.[1];
  return limit !== undefined && BigInt(limit) >= FIRST_MARK ? limit : null;
}

export function listProcesses(): MarkedProcess[] {
  const pids = readdirSync('/proc').filter((entry) => /^\d+$/.test(entry));
  return pids.map(Number).flatMap((pid) => {
    try {
      const parent = Number(/^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1]);
      return { pid, parent, mark: markOf(pid) };
    } catch {
      // The process has exited.
      return [];
    }
  });
}

/** Descendants count too, because PAM and container managers reset the limits of their children. */
export function membersOf(mark: string, processes: readonly MarkedProcess[]): number[] {
  const members = new Set(processes.filter((each) => each.mark === mark).map(({ pid }) => pid));
  // The iteration also visits the members that it adds.
  for (const member of members) for (const { pid, parent } of processes) if (parent === member) members.add(pid);
  return [...members];
}
