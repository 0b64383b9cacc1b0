/**
 * Processes that outlive their units and use a volume, such as containers. systemd would terminate them only after the
 * node has stopped.
 */
import { type Clock, isSystemError, retryUntil } from '../../base/index.ts';
import { type Mount, parseMounts } from '../host-device/mounts.ts';
import { ProcessFiles, readProcessFile } from '../host-device/process-files.ts';
import { numberOf } from '../host-device/users.ts';

const POLL_MS = 100;
/** How long processes get to exit after each signal. */
const SIGNALS = [
  ['SIGTERM', 30_000],
  ['SIGKILL', 10_000],
] as const;
/** Nodes, fronts and device helpers: the flush needs them. */
const OWN_CGROUP = /\/archipelago[-@][^/]*\.(service|scope)$/m;

export type ProcessTest = (files: ProcessFiles, pid: string) => Promise<boolean>;

export function hasFilesOn(mounts: readonly Mount[]): ProcessTest {
  const devices = new Set(mounts.map(({ device }) => device));
  return (files, pid) => files.hasFilesOn(pid, devices);
}

export async function hasDeviceOpen(paths: readonly string[]): Promise<ProcessTest> {
  const devices = new Set((await Promise.all(paths.map(numberOf))).filter((number) => number !== null));
  return (files, pid) => files.hasDeviceOpen(pid, devices);
}

/** Matches processes that keep a file system in their own mount namespace after the host has unmounted it. */
export function hasMounted(mounts: readonly Mount[]): ProcessTest {
  const devices = new Set(mounts.map(({ device }) => device));
  return async (_, pid) =>
    parseMounts(await readProcessFile(pid, 'mountinfo')).some(({ device }) => devices.has(device));
}

export async function terminate(matches: ProcessTest, clock: Clock, report: (line: string) => void): Promise<void> {
  for (const [signal, graceMs] of SIGNALS) {
    const pids = await find(matches);
    if (pids.length === 0) return;
    report(`Sending ${signal} to processes that still use a volume: ${pids.join(', ')}`);
    for (const pid of pids) send(Number(pid), signal);
    await retryUntil(
      { clock, timeoutMs: graceMs, intervalMs: POLL_MS },
      async () => (await find(matches)).length === 0,
    );
  }
}

async function find(matches: ProcessTest): Promise<string[]> {
  const found: string[] = [];
  const files = await ProcessFiles.scan();
  for (const pid of files.pids) {
    if (pid === '1' || Number(pid) === process.pid || !(await matches(files, pid))) continue;
    if (!OWN_CGROUP.test(await readProcessFile(pid, 'cgroup'))) found.push(pid);
  }
  return found;
}

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (!isSystemError(error, 'ESRCH')) throw error;
  }
}
