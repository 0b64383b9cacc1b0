/** A real Ceph cluster with a pool for RBD images. */
import { dirname, join } from 'node:path';
import { ceph, osdNumbers, startCeph, startManager, stopCeph } from '../../chaos/ceph/cluster.ts';
import { callDaemon } from '../../chaos/ceph/counters.ts';
import { run } from '../../chaos/process/programs.ts';
import { createDirectory, type Undoing } from './interruptible.ts';

export const RBD_POOL = 'rbd';
const OSD_BYTES = 32 * 2 ** 30;
const PLACEMENT_GROUPS = '16';
/** BlueStore's defaults for an SSD. */
const SSD_SETTINGS = {
  bluestore_prefer_deferred_size_hdd: 0,
  bluestore_deferred_batch_ops: 16,
  bluestore_throttle_cost_per_io: 4000,
};

/** Builds the librados binding of a checkout, unless it is up to date. */
export async function buildBinding(checkout = join(import.meta.dirname, '../..')): Promise<void> {
  await run('sh', [join(checkout, 'scripts/build-rados.sh')]);
}

/** Returns the path of the cluster's configuration file. Pools have a replica on each OSD, up to three. */
export async function startBenchCeph({ atEnd, signal }: Undoing, osdEnvironment = {}, osds = 1): Promise<string> {
  const directory = createDirectory(atEnd);
  atEnd(() => stopCeph(directory, false));
  const { confFile } = await startCeph({ directory, osds, osdSizeBytes: OSD_BYTES, osdEnvironment });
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
  await configureOsds(confFile, { osd_snap_trim_sleep: 0.001 });
}

/** Virtual disks often claim to rotate. BlueStore then defers small writes, and completes them after their response. */
export function useSsdSettings(confFile: string): Promise<void> {
  return configureOsds(confFile, SSD_SETTINGS);
}

async function configureOsds(confFile: string, settings: Readonly<Record<string, number>>): Promise<void> {
  for (const osd of osdNumbers(dirname(confFile))) {
    for (const [option, value] of Object.entries(settings))
      await callDaemon(confFile, `osd.${osd}`, { prefix: 'config set', var: option, val: [`${value}`] });
  }
}
