/**
 * Identifies the process that owns a volume's log, and proves that it is dead. A paused process must never be mistaken
 * for a dead one, so a process counts as alive unless proven dead. That includes a process in another pid namespace,
 * one that we may not inspect, and a zombie, because another of its threads may still be in a write.
 */
import { randomUUID } from 'node:crypto';
import { readFileSync, readlinkSync } from 'node:fs';
import { processExists } from '../../../base/index.ts';

export interface OwnerProcess {
  readonly bootId: string;
  /** A pid is meaningful only within its namespace, and the containers of a host have different ones. */
  readonly pidNamespace: string;
  readonly pid: number;
  /** The start time in clock ticks since boot. It distinguishes the process from a later one with the same pid. */
  readonly startTime: string;
  /** Distinguishes the stores of one process. */
  readonly store: string;
}

export function thisProcess(bootId: string): OwnerProcess {
  const startTime = startTimeOf('self');
  if (startTime === null) throw new Error('/proc/self/stat is not readable');
  return { bootId, pidNamespace: readlinkSync('/proc/self/ns/pid'), pid: process.pid, startTime, store: randomUUID() };
}

/** Returns null unless the text is a valid owner record. */
export function parseOwner(text: string | null): OwnerProcess | null {
  if (text === null) return null;
  try {
    const { bootId, pidNamespace, pid, startTime, store } = JSON.parse(text) as Record<string, unknown>;
    if (
      typeof bootId !== 'string' ||
      typeof pidNamespace !== 'string' ||
      typeof startTime !== 'string' ||
      typeof store !== 'string'
    )
      return null;
    return typeof pid === 'number' && Number.isSafeInteger(pid) && pid > 0
      ? { bootId, pidNamespace, pid, startTime, store }
      : null;
  } catch {
    // The file may be torn, for example by a full disk. The owner is then unknown.
    return null;
  }
}

/** Returns true only if it is proven that no thread of the process is still running. */
export function isDead(owner: OwnerProcess, us: OwnerProcess): boolean {
  if (owner.bootId !== us.bootId) return true;
  if (owner.pidNamespace !== us.pidNamespace) return false;
  if (!processExists(owner.pid)) return true;
  const startTime = startTimeOf(owner.pid);
  return startTime !== null && startTime !== owner.startTime;
}

function startTimeOf(pid: number | 'self'): string | null {
  let text: string;
  try {
    text = readFileSync(`/proc/${pid}/stat`, 'latin1');
  } catch {
    // The process has just exited, or access is denied. Neither is proof.
    return null;
  }
  // The command name, in parentheses, may contain any character.
  return text.slice(text.lastIndexOf(')') + 2).split(' ')[19] ?? null;
}
