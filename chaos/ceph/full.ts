/** Simulates a full Ceph cluster. */
import { eventually } from '../process/wait.ts';
import { type CephCluster, ceph } from './cluster.ts';

/** Changes the full ratios of the OSDs, and waits until every pool reports the new state. */
export async function setFull({ confFile }: CephCluster, full: boolean): Promise<void> {
  const ratios = {
    nearfull: full ? '0.0000001' : '0.85',
    backfillfull: full ? '0.0000002' : '0.9',
    full: full ? '0.000001' : '0.95',
  };
  // Set the ratios one at a time, so that they always stay in order.
  const order = full
    ? (['nearfull', 'backfillfull', 'full'] as const)
    : (['full', 'backfillfull', 'nearfull'] as const);
  for (const each of order) await ceph(confFile, 'osd', `set-${each}-ratio`, ratios[each]);
  await eventually(
    `the pools are ${full ? '' : 'not '}full`,
    async () => /flags .*\bfull\b/.test(await ceph(confFile, 'osd', 'dump')) === full,
    60_000,
  );
}
