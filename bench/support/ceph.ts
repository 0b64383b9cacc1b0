/** A real Ceph cluster with one OSD and a pool for RBD images. */
import { join } from 'node:path';
import { ceph, startCeph, startManager, stopCeph } from '../../chaos/ceph/cluster.ts';
import { callDaemon } from '../../chaos/ceph/counters.ts';
import { run } from '../../chaos/process/programs.ts';
import { createDirectory, type Undoing } from './interruptible.ts';

export const RBD_POOL = 'rbd';
const OSD_BYTES = 32 * 2 ** 30;
const PLACEMENT_GROUPS = '16';

/** Builds the librados binding of a checkout, unless it is up to date. */
export async function buildBinding(checkout = join(import.meta.dirname, '../..')): Promise<void> {
  await run('sh', [join(checkout, 'scripts/build-rados.sh')]);
}

/** Returns the path of the cluster's configuration file. */
export async function startBenchCeph({ atEnd, signal }: Undoing, osdEnvironment = {}): Promise<string> {
  const directory = createDirectory(atEnd);
  atEnd(() => stopCeph(directory, false));
  const { confFile } = await startCeph({ directory, osds: 1, osdSizeBytes: OSD_BYTES, osdEnvironment });
  signal.throwIfAborted();
  await ceph(confFile, 'osd', 'pool', 'create', RBD_POOL, PLACEMENT_GROUPS, PLACEMENT_GROUPS, 'replicated');
  await ceph(confFile, 'osd', 'pool', 'application', 'enable', RBD_POOL, 'rbd');
  // Without the manager's statistics the free space is unknown, and no write is logged.
  await startManager({ confFile });
  return confFile;
}

/** By default the monitor commits one RBD snapshot per second, and the OSD pauses for seconds while it trims them. */
export async function speedUpSnapshots(confFile: string): Promise<void> {
  const shorten = (option: string) => ({ prefix: 'config set', var: option, val: ['0.001'] });
  await callDaemon(confFile, 'mon.a', shorten('paxos_propose_interval'));
  await callDaemon(confFile, 'mon.a', shorten('paxos_min_wait'));
  await callDaemon(confFile, 'osd.0', shorten('osd_snap_trim_sleep'));
}
