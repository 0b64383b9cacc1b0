/** The Ceph cluster of a test file: the first test that needs it starts it, and it ends with the file. */
import { mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll } from 'vitest';
import { type CephCluster, type CephOptions, startCeph, stopCeph } from '../../../chaos/ceph/cluster.ts';
import { run } from './processes.ts';

const BUILD = join(import.meta.dirname, '../../../scripts/build-rados.sh');

/** The tools that suites on Ceph need, for `requireTools`. */
export const CEPH_TOOLS = ['ceph-mon', 'ceph-osd', 'ceph', 'rados', 'g++'];

let directory: string | null = null;

// Each test file evaluates this module again.
afterAll(() => (directory === null ? undefined : stopCeph(directory, true)));

export async function buildBinding(): Promise<void> {
  await run('sh', [BUILD]);
}

/** Builds the binding, and starts the cluster's daemons that do not run. Only the first call's options count. */
export async function sharedCeph(options: Omit<CephOptions, 'directory'> = { osds: 1 }): Promise<CephCluster> {
  await buildBinding();
  directory ??= mkdtempSync(join(tmpdir(), 'archipelago-ceph-'));
  return startCeph({ directory, ...options });
}

function osdCommand({ confFile }: CephCluster, ...command: string[]): Promise<string> {
  const socket = join(dirname(confFile), 'run/ceph-osd.0.asok');
  return run('ceph', ['--conf', confFile, '--admin-daemon', socket, ...command]);
}

/** Returns the bytes that the first OSD stores, without holes. `ceph df` derives STORED from the same count. */
export async function osdStoredBytes(ceph: CephCluster): Promise<number> {
  const counters = await osdCommand(ceph, 'perf', 'dump', 'bluestore', 'bluestore_stored');
  return (JSON.parse(counters) as { bluestore: { bluestore_stored: number } }).bluestore.bluestore_stored;
}

/** Returns the number of client operations that the first OSD has completed. */
export async function osdOperations(ceph: CephCluster): Promise<number> {
  return (JSON.parse(await osdCommand(ceph, 'perf', 'dump', 'osd')) as { osd: { op: number } }).osd.op;
}

/** Returns how many buffers the first OSD copies while `body` runs, because they are not aligned for direct I/O. */
export async function osdAlignmentCopies(ceph: CephCluster, body: () => Promise<void>): Promise<number> {
  const count = () =>
    readFileSync(join(dirname(ceph.confFile), 'log/osd.0.log'), 'latin1').split('rebuilding buffer').length;
  const before = count();
  await osdCommand(ceph, 'config', 'set', 'debug_bdev', '20');
  await body();
  await osdCommand(ceph, 'config', 'set', 'debug_bdev', '1');
  return count() - before;
}

/** Pauses daemons of the cluster while `body` runs. */
export async function whileStopped<Result>(pids: readonly number[], body: () => Promise<Result>): Promise<Result> {
  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  try {
    return await body();
  } finally {
    for (const pid of pids) process.kill(pid, 'SIGCONT');
  }
}
