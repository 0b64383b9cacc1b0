/** A planned switch of the busy disks and the database to the standby, and their return, with the guide's commands. */
import type { ScheduleView } from '../../../src/api/schedules.ts';
import type { Promotion } from '../../../src/api/standby.ts';
import type { Cleanup } from '../../../src/api/standby-cleanup.ts';
import type { Cluster, VolumeInfo } from '../cluster.ts';
import type { Cloud, CloudContext } from './cloud.ts';
import { expectSame } from './commands.ts';
import type { Symptoms } from './faults/health.ts';
import { DATABASE } from './guests/database.ts';
import { WORKING_SET } from './guests/disk.ts';
import { WITH_BACKUPS } from './guests/fleet.ts';
import { follow, STANDBY_NODE } from './standby.ts';

const REQUESTS = 12;
/** A part of the working set, so that the guests' other data passes through the switch. */
const LAST_WRITE = { offset: WORKING_SET.offset, length: 4096 };

export async function switchAndReturn(month: CloudContext, cloud: Cloud): Promise<void> {
  const { cluster, standby, phases, faults, diskBackups } = month;
  const homes = new Map([...cloud.fleet.busy, cloud.database].map(({ drive }) => [drive, drive.node]));
  const symptoms: Symptoms = {
    code: 'schedule-paused',
    subjects: [diskBackups.name],
    consequences: ['schedule-superseded', 'standby-lagging', 'promotion-unfinished'],
    aftermath: [],
  };
  await faults.explain(symptoms, async () => {
    await phases.require('switch', async () => {
      await handOver(month, cloud, cluster, standby);
      await createSchedule(month, cloud);
      for (const drive of homes.keys()) Object.assign(drive, { site: standby, node: STANDBY_NODE });
      await resumeService(month, cloud, standby, cluster);
    });
    await phases.require('return', async () => {
      await handOver(month, cloud, standby, cluster);
      for (const [drive, node] of homes) Object.assign(drive, { site: cluster, node });
      await resumeService(month, cloud, cluster, standby);
    });
  });
  await cloud.schedules.retireSnapshots();
  await phases.require('clean-up', () => Promise.all([cleanUp(month, cluster), cleanUp(month, standby)]));
  await standby.json('trash', 'empty');
}

/** Stops the guests, and promotes the other site with their last writes. */
async function handOver(month: CloudContext, cloud: Cloud, from: Cluster, to: Cluster): Promise<void> {
  const { fleet, database } = cloud;
  const { name } = month.diskBackups;
  await write(cloud);
  await Promise.all([database.stop(), ...fleet.busy.map((disk) => disk.detach())]);
  const { lastRun } = await from.json<ScheduleView>('schedule', 'run', name);
  await from.json('schedule', 'pause', name);
  await to.json('standby', 'sync');
  const { volumes, warnings } = await to.json<Promotion>('standby', 'promote', '--yes', '--run', lastRun!.id!);
  const namesOf = (list: readonly { name: string }[]) => new Map(list.map(({ name }) => [name, true]));
  expectSame(month, 'promoted volumes', namesOf(volumes), namesOf([DATABASE, ...fleet.busy]));
  if (warnings.length > 0) month.violation('standby', `a planned promotion warns: ${warnings.join('; ')}`);
}

/** The standby needs a schedule of its own after its first promotion. A failback resumes the existing one. */
async function createSchedule({ standby, diskBackups, plan }: CloudContext, { schedules }: Cloud): Promise<void> {
  const labels = Object.entries(WITH_BACKUPS).flatMap((label) => ['--label', label.join('=')]);
  const settings = ['--cron', schedules.cron, '--keep', String(plan.keptBackups), '--to', diskBackups.target];
  if (standby.isEncrypted) settings.push('--allow-plain');
  await standby.json('schedule', 'create', diskBackups.name, ...labels, ...settings);
  await standby.json('schedule', 'run', diskBackups.name);
}

/** Starts and checks the guests. The other site then follows, and applies a run with new writes. */
async function resumeService(month: CloudContext, cloud: Cloud, primary: Cluster, other: Cluster): Promise<void> {
  const { fleet, database } = cloud;
  await Promise.all(fleet.busy.map((disk) => disk.verify()));
  month.count('switchedDisks', fleet.busy.length);
  await database.start();
  month.count('switchedTransactions', await database.verify());
  await follow(month, other);
  await write(cloud);
  await primary.json('schedule', 'run', month.diskBackups.name);
  await other.json('standby', 'sync');
}

/** Changes every followed volume, so that the data of any earlier run differs from the model. */
async function write({ fleet, database }: Cloud): Promise<void> {
  const guests = fleet.busy.map(async (disk) => {
    for (let sent = 0; sent < REQUESTS; sent++) await disk.use();
    await disk.fill(LAST_WRITE, 'write');
  });
  await Promise.all([database.work(1), ...guests]);
}

/** A planned switch leaves no diverged writes, so only origins of clones and snapshots without a backup stay. */
async function cleanUp({ count, violation }: CloudContext, site: Cluster): Promise<void> {
  const { items } = await site.json<Cleanup>('standby', 'cleanup', '--yes');
  const volumes = await site.json<VolumeInfo[]>('volume', 'ls');
  const origins = new Set(volumes.flatMap(({ kind, origin }) => (kind === 'volume' && origin) || []));
  for (const { kind, name, state, reason } of items) {
    if (state === 'removed') count('removedLeftovers');
    else if (origins.has(name) || (kind === 'snapshot' && reason?.startsWith('no backup of it was')))
      await site.json('volume', 'rm', name);
    else violation('standby', `the clean-up leaves ${name}: ${reason}`);
  }
}
