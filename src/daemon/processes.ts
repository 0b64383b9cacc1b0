/** Tracks daemon processes. Pids are reused, so `node.pid` also stores the process's start time and the boot id. */
import { closeSync, openSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { ArchipelagoError, isSystemError, pathExists, permissionHint, writeAtomically } from '../base/index.ts';
import { bootId } from './boot-id.ts';

export interface ProcessIdentity {
  pid: number;
  /** Clock ticks from boot to start: field 22 of /proc/PID/stat. */
  startTime: string;
  bootId: string;
}

export interface ProcessActivity {
  pid: number;
  /** `busy`: one of its threads is runnable or waiting for the disk. `paused`: stopped by a signal or a debugger. */
  state: 'sleeping' | 'busy' | 'paused';
  /** CPU time so far, in clock ticks. */
  cpuTicks: number;
}

/** The relevant fields of /proc/PID/stat. */
interface ProcessStat {
  state: string;
  group: number;
  threads: number;
  cpuTicks: number;
  startTime: string;
}

/** Returns null if the process has exited. A zombie counts as exited once its last thread has. */
export function identityOf(pid: number): ProcessIdentity | null {
  const stat = readStat(pid);
  return stat === null || isDead(stat) ? null : { pid, startTime: stat.startTime, bootId: bootId() };
}

export function isRunning(identity: ProcessIdentity): boolean {
  try {
    const current = identityOf(identity.pid);
    return current !== null && current.startTime === identity.startTime && current.bootId === identity.bootId;
  } catch {
    // A lack of descriptors must not start a successor beside the process. This check needs none.
    return pathExists(`/proc/${identity.pid}`);
  }
}

/** Returns true if the process is stopped by a signal or a debugger, or has exited. */
export function isStopped(pid: number): boolean {
  try {
    const stat = readStat(pid);
    return stat === null || /[TtZX]/.test(stat.state);
  } catch {
    // The state is unknown, which is no reason to kill the process.
    return false;
  }
}

/** Returns the live members of the process group that `leader` led. Empty after a reboot or if its pid was reused. */
export function groupMembers(leader: ProcessIdentity): number[] {
  if (leader.bootId !== bootId()) return [];
  const stat = readStat(leader.pid);
  if (stat !== null && stat.startTime !== leader.startTime) return [];
  const pids = readdirSync('/proc').filter((entry) => /^\d+$/.test(entry));
  return pids.map(Number).filter((pid) => {
    const member = readStat(pid);
    return member !== null && member.group === leader.pid && !isDead(member);
  });
}

/** Returns the current scheduler state of each live member of the leader's process group. */
export function groupActivity(leader: ProcessIdentity): ProcessActivity[] {
  return groupMembers(leader).flatMap((pid) => activityOf(pid) ?? []);
}

/** Returns null if the process has exited. `isRunnable`: one of its threads is running, or waiting for a CPU. */
export function activityOf(pid: number): (ProcessActivity & { isRunnable: boolean }) | null {
  const stat = readStat(pid);
  if (stat === null) return null;
  const states = threadStates(pid);
  return {
    pid,
    state: /[Tt]/.test(states) ? 'paused' : /[RD]/.test(states) ? 'busy' : 'sleeping',
    cpuTicks: stat.cpuTicks,
    isRunnable: states.includes('R'),
  };
}

/** Returns one state letter per thread. */
function threadStates(pid: number): string {
  try {
    return readdirSync(`/proc/${pid}/task`)
      .map((thread) => readStat(`${pid}/task/${thread}`)?.state ?? '')
      .join('');
  } catch {
    // The process has just exited.
    return '';
  }
}

/** Returns false if the process does not exist. */
export function signalProcess(pid: number, signal: NodeJS.Signals): boolean {
  try {
    process.kill(pid, signal);
    return true;
  } catch (error) {
    if (isSystemError(error, 'ESRCH')) return false;
    throw error;
  }
}

export function readPidFile(path: string): ProcessIdentity | null {
  let value: Partial<ProcessIdentity> | null;
  try {
    value = JSON.parse(readFileSync(path, 'utf8')) as Partial<ProcessIdentity> | null;
  } catch (error) {
    // The file is missing, or was truncated by a power failure, which also ended its process.
    if (error instanceof SyntaxError || isSystemError(error, 'ENOENT', 'ENOTDIR')) return null;
    const { code, message } = ArchipelagoError.from(error, `cannot check whether the process of ${path} runs`);
    const hint = permissionHint(error) ?? 'if it does not run, delete the file';
    throw new ArchipelagoError(code, message, { cause: error, hint });
  }
  const { pid, startTime, bootId: boot } = value ?? {};
  return typeof pid === 'number' && typeof startTime === 'string' && typeof boot === 'string'
    ? { pid, startTime, bootId: boot }
    : null;
}

export function writePidFile(path: string, identity: ProcessIdentity): void {
  writeAtomically(path, `${JSON.stringify(identity)}\n`);
}

export function removePidFile(path: string): void {
  rmSync(path, { force: true });
}

/** Returns the last lines of a log, for an error message. */
export function tailOf(path: string, lines: number, from = 0): string[] {
  let text: string;
  try {
    text = readFileSync(path).subarray(from).toString('utf8');
  } catch {
    // A daemon that never ran has no log.
    return [];
  }
  return text.trimEnd().split('\n').filter(Boolean).slice(-lines);
}

export function openLog(path: string): { descriptor: number; close(): void } {
  const descriptor = openSync(path, 'a', 0o640);
  return { descriptor, close: () => closeSync(descriptor) };
}

/**
 * The state is that of the main thread, which exits immediately when the process is killed. Another thread may still be
 * in a disk write, and the process keeps its ports and locks until that completes.
 */
function isDead({ state, threads }: ProcessStat): boolean {
  return (state === 'Z' || state === 'X') && threads <= 1;
}

/** `entry` is a pid, or the path of a thread below /proc. */
function readStat(entry: number | string): ProcessStat | null {
  let text: string;
  try {
    text = readFileSync(`/proc/${entry}/stat`, 'latin1');
  } catch (error) {
    // The process has exited, or `hidepid` hides it because it belongs to another user.
    if (isSystemError(error, 'ENOENT', 'ESRCH', 'EACCES', 'EPERM')) return null;
    throw error;
  }
  // The second field is the command name in parentheses, which may itself contain spaces and parentheses.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const cpuTicks = Number(fields[11]) + Number(fields[12]);
  return { state: fields[0]!, group: Number(fields[2]), threads: Number(fields[17]), cpuTicks, startTime: fields[19]! };
}
