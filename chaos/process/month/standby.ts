/** The second site: one node on a directory store, which follows the backups of the busy disks and the database. */
import type { Cluster } from '../cluster.ts';
import { Ending } from '../ending.ts';
import { expectSame, poll } from './commands.ts';
import { type Month, UPGRADE_DAY } from './context.ts';
import { DATABASE, type Database, recoverDatabase, verifyDatabase } from './guests/database.ts';
import type { Disk, States } from './guests/disk.ts';
import { collectGarbage } from './upkeep.ts';

export const STANDBY_NODE = 'n1';
const DRILL = '-drill';
const NO_FAULTS = { since: () => [] };

type DiskStates = ReadonlyMap<Disk, States>;

export async function startStandby(month: Month): Promise<void> {
  await month.standby.up('--nodes', '1');
  await follow(month, month.standby);
}

export async function follow({ diskBackups }: Month, site: Cluster): Promise<void> {
  await site.json('standby', 'follow', '--from', diskBackups.target, '--schedule', diskBackups.name);
}

/** Compares the clones of a drill with the disks' `states` during the last run, and frees the older replicas. */
export async function drillStandby(month: Month, states: DiskStates): Promise<void> {
  const { standby, violation, count } = month;
  const { request } = standby.admin(STANDBY_NODE);
  const { problem, pendingRun } = await request('syncStandby');
  if (problem !== null || pendingRun !== null) violation('standby', JSON.stringify({ problem, pendingRun }));
  const { volumes } = await request('drillStandby', { body: { suffix: DRILL } });
  count('drilledDisks', await verifyDisks(month, states, volumes, DRILL));
  for (const { name } of volumes) await request('removeVolume', { name, query: { permanent: true } });
  await poll(
    () => request('listVolumes', { query: { kind: 'snapshot', fields: 'name' } }),
    (replicas) => replicas.length <= volumes.length,
  );
  await collectGarbage({ ...month, request, faults: NO_FAULTS }, true);
  const { findings } = await request('health');
  // The free space is that of this machine.
  const explained = ['store-nearly-full', ...(month.day === UPGRADE_DAY ? ['upgrade-unfinished'] : [])];
  for (const { code, message } of findings)
    if (!explained.includes(code)) violation('standby', `the standby reports ${code}: ${message}`);
}

/** Follows the guide after the loss of the site. The volumes must have the data of the last run. */
export async function promoteStandby(month: Month, states: DiskStates, transactions: Database['transactions']) {
  const { standby, violation, count, atEnd } = month;
  const { request } = standby.admin(STANDBY_NODE);
  await request('syncStandby');
  const { ok, volumes, warnings } = await request('promoteStandby', { body: {} });
  if (!ok) violation('standby', `the promotion has failed: ${JSON.stringify({ volumes, warnings })}`);
  count('promotedDisks', await verifyDisks(month, states, volumes, ''));
  const shutdown = new Ending();
  atEnd(() => shutdown.run());
  const server = await recoverDatabase(standby.uri(DATABASE.name, STANDBY_NODE), shutdown.add);
  count('promotedTransactions', await verifyDatabase(server, transactions));
  await shutdown.run();
}

/** Returns the number of correct disks. */
async function verifyDisks(month: Month, states: DiskStates, volumes: readonly { name: string }[], suffix: string) {
  const expected = [DATABASE, ...states.keys()].map(({ name }) => [name + suffix, true] as const);
  expectSame(month, 'volumes of the standby', new Map(volumes.map(({ name }) => [name, true])), new Map(expected));
  let correct = 0;
  for (const [disk, candidates] of states)
    if (await disk.verifyCopy(month.standby.uri(disk.name + suffix, STANDBY_NODE), candidates)) correct++;
  return correct;
}
