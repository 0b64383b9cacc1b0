/** A Ceph that takes nothing more. */
import { eventually } from '../process/wait.ts';
import { type CephCluster, ceph } from './cluster.ts';

/** Lets the OSDs believe that they are full, by what counts as full, until every pool says so. */
export async function setFull({ confFile }: CephCluster, full: boolean): Promise<void> {
  const ratios = {
    nearfull: full ? '0.0000001' : '0.85',
    backfillfull: full ? '0.0000002' : '0.9',
    full: full ? '0.000001' : '0.95',
  };
  // One after the other, never out of their order.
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
