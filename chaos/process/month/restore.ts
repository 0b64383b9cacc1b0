/** The last backup, and its comparison with the site that is restored from it. */
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { FIRST_VOLUME, forEachBounded } from '../../../src/base/index.ts';
import { addClass } from './classes.ts';
import { type Cloud, type CloudContext, underLoad } from './cloud.ts';
import { expectSame, STEADY_NODE } from './commands.ts';
import { DATABASE, recoverDatabase, verifyDatabase } from './guests/database.ts';
import { recordStates } from './guests/disk.ts';
import type { Site } from './site.ts';
import { scrub } from './upkeep.ts';

type LastBackup = Awaited<ReturnType<typeof takeLastBackup>>;

/** Guests write before, during and after the last run of each schedule, so that data of the wrong time differs. */
export async function takeLastBackup({ request }: CloudContext, cloud: Cloud) {
  const { fleet, database, schedules } = cloud;
  const write = () => Promise.all([fleet.use(3), database.work(1)]);
  const record = async (backUp: () => Promise<void>) => {
    const { acknowledged } = database.transactions;
    const { states } = await recordStates(fleet.disks, () => underLoad(cloud, backUp));
    const transactions = { acknowledged, started: database.transactions.started };
    await write();
    return { states, transactions };
  };
  await write();
  const site = await record(() => schedules.backUpSite());
  const { transactions } = await record(() => schedules.backUpDisks());
  const followed = { states: schedules.backedUpStates, transactions };
  return { ...site, followed, settings: await describeSite(request) };
}

/** Follows the disaster recovery guide on a new cluster, which has only the target and its key. */
export async function restoreSite(month: CloudContext, cloud: Cloud, backup: LastBackup, site: Site) {
  const { cluster } = site;
  const { phases, siteBackups, count, atEnd } = month;
  const { request } = cluster.admin(STEADY_NODE);
  const source = ['--from', siteBackups.target, '--key-file', cloud.schedules.keyFile];
  await phases.require('class', () => addClass(site));
  await phases.run('restore', () => cluster.json('backup', 'restore', '--all', ...source));
  await phases.runTogether({
    disks: () =>
      forEachBounded([...backup.states].entries(), 8, async ([place, [disk, states]]) => {
        if (await disk.verifyCopy(cluster.uri(disk.name, cluster.names[place % 3]!), states)) count('restoredDisks');
      }),
    objects: () => cloud.tenants.verify(cluster),
    database: async () => {
      const server = await recoverDatabase(cluster.uri(DATABASE.name, STEADY_NODE), atEnd);
      count('restoredTransactions', await verifyDatabase(server, backup.transactions));
    },
  });
  await phases.run('confirmation', () => cluster.json('backup', 'confirm'));
  expectSame(month, 'restored settings', await describeSite(request), backup.settings);
  await phases.run('object trash', () => cloud.tenants.restoreTrash(cluster));
  await phases.run('scrub', () => scrub({ ...month, request }));
}

async function describeSite(request: AdminRequest): Promise<Map<string, unknown>> {
  const settings = new Map<string, unknown>([['trash', (await request('trashStatus')).retentionMs]]);
  const query = { kind: 'volume', fields: 'name,size,blockSize,class,labels' } as const;
  for (const { name, labels, ...volume } of await request('listVolumes', { query })) {
    // These labels belong to the backups of one cluster.
    const kept = Object.entries(labels).filter(([key]) => !key.startsWith('archipelago/backup-'));
    if (name !== FIRST_VOLUME.name) settings.set(`volume ${name}`, { ...volume, labels: kept.sort() });
  }
  for (const { name, labels, all, cron, keep, target, paused } of await request('listSchedules'))
    settings.set(`schedule ${name}`, { labels, all, cron, keep, target, paused });
  for (const user of await request('listUsers')) settings.set(`user ${user.account}:${user.user}`, user);
  return settings;
}
