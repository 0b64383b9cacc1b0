/**
 * Processes that outlive their units and use a volume, such as containers. systemd would terminate them only after the
 * node has stopped.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { type Clock, isSystemError, retryUntil } from '../../base/index.ts';
import type { Mount } from '../host-device/mounts.ts';

const POLL_MS = 100;
/** How long processes get to exit after each signal. */
const SIGNALS = [
  ['SIGTERM', 30_000],
  ['SIGKILL', 10_000],
] as const;
/** Nodes, fronts and device helpers: the flush needs them. */
const OWN_CGROUP = /\/archipelago[-@][^/]*\.(service|scope)$/m;

export type ProcessTest = (pid: string) => Promise<boolean>;

/** A process may exit at any time, and a failed file system gives errors: neither counts as a use. */
const orNull = <Value>(promise: Promise<Value>) => promise.catch(() => null);

/** MAJOR:MINOR in the encoding of `st_dev`. */
function deviceNumber({ device }: Mount): number {
  const [major = 0, minor = 0] = device.split(':').map(Number);
  return major * 2 ** 8 + (minor % 256) + Math.floor(minor / 256) * 2 ** 20;
}

export function hasFilesOn(mounts: readonly Mount[]): ProcessTest {
  const devices = new Set(mounts.map(deviceNumber));
  return async (pid) => {
    const descriptors = (await orNull(readdir(`/proc/${pid}/fd`))) ?? [];
    const links = ['cwd', 'root', 'exe', ...descriptors.map((descriptor) => `fd/${descriptor}`)];
    const files = await Promise.all(links.map((link) => orNull(stat(`/proc/${pid}/${link}`))));
    return files.some((file) => file !== null && devices.has(file.dev));
  };
}

/** Matches by device number, because a container has its own device node. */
export async function hasDeviceOpen(paths: readonly string[]): Promise<ProcessTest> {
  const nodes = await Promise.all(paths.map((path) => orNull(stat(path))));
  const devices = new Set(nodes.map((node) => node?.rdev));
  return async (pid) => {
    const descriptors = (await orNull(readdir(`/proc/${pid}/fd`))) ?? [];
    const files = await Promise.all(descriptors.map((descriptor) => orNull(stat(`/proc/${pid}/fd/${descriptor}`))));
    return files.some((file) => file?.isBlockDevice() === true && devices.has(file.rdev));
  };
}

/** Matches processes that keep a file system in their own mount namespace after the host has unmounted it. */
export function hasMounted(mounts: readonly Mount[]): ProcessTest {
  const devices = new Set(mounts.map(({ device }) => device));
  return async (pid) => {
    const lines = ((await orNull(readFile(`/proc/${pid}/mountinfo`, 'utf8'))) ?? '').split('\n');
    return lines.some((line) => devices.has(line.split(' ')[2] ?? ''));
  };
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
  for (const pid of await readdir('/proc')) {
    if (!/^\d+$/.test(pid) || pid === '1' || Number(pid) === process.pid || !(await matches(pid))) continue;
    if (!OWN_CGROUP.test((await orNull(readFile(`/proc/${pid}/cgroup`, 'utf8'))) ?? '')) found.push(pid);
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
