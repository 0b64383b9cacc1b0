/** A real Ceph cluster with one OSD and a pool for RBD images. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ceph, startCeph, stopCeph } from '../../chaos/ceph/cluster.ts';
import { run } from '../../chaos/process/programs.ts';
import type { Undoing } from './interruptible.ts';

export const RBD_POOL = 'rbd';
const OSD_BYTES = 32 * 2 ** 30;
const PLACEMENT_GROUPS = '16';

/** Builds the librados binding of a checkout, unless it is up to date. */
export async function buildBinding(checkout = join(import.meta.dirname, '../..')): Promise<void> {
  await run('sh', [join(checkout, 'scripts/build-rados.sh')]);
}

/** Returns the path of the cluster's configuration file. */
export async function startBenchCeph({ atEnd, signal }: Undoing): Promise<string> {
  // The path is short because it holds admin sockets, whose paths have at most 107 bytes.
  const directory = mkdtempSync(join(tmpdir(), 'bench-'));
  atEnd(() => rmSync(directory, { recursive: true, force: true }));
  atEnd(() => stopCeph(directory, false));
  const { confFile } = await startCeph({ directory, osds: 1, osdSizeBytes: OSD_BYTES });
  signal.throwIfAborted();
  await ceph(confFile, 'osd', 'pool', 'create', RBD_POOL, PLACEMENT_GROUPS, PLACEMENT_GROUPS, 'replicated');
  await ceph(confFile, 'osd', 'pool', 'application', 'enable', RBD_POOL, 'rbd');
  return confFile;
}
