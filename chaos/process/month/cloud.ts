/** The cloud on top of the site, and its daily routine. */
import { FIRST_VOLUME, type Prng } from '../../../src/base/index.ts';
import type { AtEnd } from '../ending.ts';
import { PREVIOUS_LEVEL } from '../released.ts';
import { sleep } from '../wait.ts';
import { addClass, moveDisks } from './classes.ts';
import { FINISH_DAY, SWITCH_DAY, UPGRADE_DAY } from './context.ts';
import type { DailyFaults } from './faults/index.ts';
import type { Figures } from './figures/index.ts';
import { Database } from './guests/database.ts';
import { Fleet, type FleetContext } from './guests/fleet.ts';
import { runGreedyGuest } from './guests/greedy.ts';
import type { Phases } from './phases.ts';
import { Schedules } from './schedules.ts';
import { configureHosts, expectLevel, upgradeNodes } from './site.ts';
import { drillStandby, startStandby } from './standby.ts';
import { switchAndReturn } from './switch.ts';
import { GreedyTenant } from './tenants/greedy.ts';
import { Tenants } from './tenants/index.ts';
import { awaitTrashExpiry, checkDiskCaches, checkWriteLog, collectGarbage, scrub } from './upkeep.ts';

/** For each disk, once in the morning and once during the fault. */
const REQUESTS = 6;
const WORKDAY_MS = 16_000;
const DATABASE_BATCHES = 4;
const VERIFY_DAYS = 5;
/** On these days, each kind of fault hits an additional site backup. */
const DAYTIME_BACKUP_DAYS = [7, 8, 9, 10, 11, 12];
const MAX_BACKUP_LEAD_SECONDS = 12;

export interface CloudContext extends FleetContext {
  readonly faults: DailyFaults;
  readonly figures: Figures;
  readonly phases: Phases;
}

export interface Cloud {
  readonly tenants: Tenants;
  readonly fleet: Fleet;
  readonly database: Database;
  readonly schedules: Schedules;
  readonly greedy: GreedyTenant;
}

export async function createCloud(month: CloudContext, prng: Prng, atLoss: AtEnd): Promise<Cloud> {
  const { phases, request } = month;
  await phases.require('hosts', () => configureHosts(month));
  await request('removeVolume', { name: FIRST_VOLUME.name, query: { permanent: true } });
  const tenants = await phases.require('tenants', () => Tenants.create(month, prng.fork()));
  const greedy = await phases.require('greedy tenant', () => GreedyTenant.create(month));
  const fleet = new Fleet(month, prng.fork(), tenants);
  await phases.require('disks', () => fleet.populate());
  const database = await phases.require('database', () => Database.create(month, atLoss));
  const schedules = new Schedules(month, fleet);
  await phases.require('schedules', () => schedules.create());
  await phases.require('first backup', () => schedules.backUpDisks());
  await phases.require('standby', () => startStandby(month));
  await expectLevel(month, PREVIOUS_LEVEL);
  return { tenants, fleet, database, schedules, greedy };
}

export async function spendDay(month: CloudContext, cloud: Cloud): Promise<void> {
  const { day, phases, figures } = month;
  if (day === UPGRADE_DAY) await phases.require('upgrade', () => upgrade(month, cloud));
  if (day === FINISH_DAY) await phases.require('finish', () => finishUpgrade(month, cloud));
  if (day === SWITCH_DAY) await phases.require('SWITCH', () => switchAndReturn(month, cloud));
  await phases.run('morning', () => figures.measure('guests', () => cloud.fleet.use(REQUESTS)));
  await phases.run('undelete', () => cloud.fleet.exchangeTrashed());
  await phases.require('WORKDAY', () => workThroughFault(month, cloud));
  await phases.require('NIGHT', () => spendNight(month, cloud));
}

/** Runs `work` while the busy disks and the database are written. */
export function underLoad<Result>({ fleet, database }: Cloud, work: () => Promise<Result>): Promise<Result> {
  return beside((until) => Promise.all([fleet.keepBusy(until), database.work(Infinity, until)]), work);
}

async function upgrade(month: CloudContext, cloud: Cloud): Promise<void> {
  const { fleet, tenants } = cloud;
  await underLoad(cloud, () =>
    upgradeNodes(month.cluster, async () => {
      await Promise.all([fleet.use(1), fleet.migrate()]);
      await tenants.work();
    }),
  );
  await upgradeNodes(month.standby);
}

async function finishUpgrade(month: CloudContext, cloud: Cloud): Promise<void> {
  const { cluster, standby, faults } = month;
  // The disks' backups have a plain target.
  const consent = cluster.isEncrypted ? ['--allow-plain'] : [];
  await underLoad(cloud, () => cluster.json('cluster', 'upgrade', '--finish', ...consent));
  await standby.json('cluster', 'upgrade', '--finish');
  await expectLevel(month, PREVIOUS_LEVEL + 1);
  await addClass(month);
  faults.watchHealth();
}

/** Everything runs at once, so that the fault can hit any of it. */
async function workThroughFault(month: CloudContext, cloud: Cloud): Promise<void> {
  const { fleet, database, tenants, schedules, greedy } = cloud;
  const { day, seed, phases, faults } = month;
  const repair = Promise.withResolvers<void>();
  const start = Promise.withResolvers<void>();
  const hasBackup = DAYTIME_BACKUP_DAYS.includes(day);
  const backup = hasBackup && phases.run('site backup', () => schedules.backUpSite(repair.promise));
  // The fault hits a different phase of each run.
  if (hasBackup) await Promise.race([backup, sleep(((seed + 5 * day) % MAX_BACKUP_LEAD_SECONDS) * 1000)]);
  const repaired = beside(
    (until) => fleet.keepBusy(until),
    () => phases.require('fault', () => faults.inject(start.resolve)),
  );
  repair.resolve(repaired);
  await Promise.race([start.promise, repair.promise]);
  const work = phases.runTogether({
    guests: () => fleet.useSlowly(REQUESTS, WORKDAY_MS),
    database: () => database.work(DATABASE_BATCHES).then(() => database.maintain()),
    tenants: () => tenants.work(),
    'greedy tenant': () => greedy.flood(),
    'greedy guest': () => runGreedyGuest(month),
    turnover: () => fleet.replace(),
    migrations: () => fleet.migrate(),
    ...(day >= FINISH_DAY && { moves: () => moveDisks(month, fleet) }),
    snapshots: () => schedules.takeSnapshots(repaired),
    'disk backups': () => schedules.backUpDisks(repaired),
    scrub: () => scrub(month, repaired),
    GC: () => collectGarbage(month, false),
  });
  await Promise.all([repair.promise, work, backup]);
}

async function spendNight(month: CloudContext, { fleet, tenants, schedules, greedy }: Cloud): Promise<void> {
  const { day, days, cluster, phases, faults, figures } = month;
  await phases.runTogether({
    'disk checks': () => fleet.verify(day < days ? VERIFY_DAYS : 1),
    'snapshot checks': () => schedules.auditSnapshots(),
    'object checks': () => tenants.verify(cluster),
    'quota checks': () => greedy.audit(),
    trash: () => awaitTrashExpiry(month, fleet.trashed?.name),
  });
  await phases.run('site backup', () => figures.measure('backup', () => schedules.backUpSite()));
  await phases.runTogether({
    'backup checks': () => schedules.auditSiteBackups(),
    drill: () => drillStandby(month, schedules.backedUpStates),
    GC: () => collectGarbage(month, true),
  });
  if (day % VERIFY_DAYS === 0) await phases.run('caches', () => checkDiskCaches(month));
  if (day >= FINISH_DAY) await phases.run('write log', () => checkWriteLog(month));
  await phases.run('health', () => faults.expectHealthy());
  await phases.run('figures', () => figures.record());
}

async function beside<Result>(load: (until: AbortSignal) => Promise<unknown>, work: () => Promise<Result>) {
  const done = new AbortController();
  const [, result] = await Promise.all([load(done.signal), work().finally(() => done.abort())]);
  return result;
}
