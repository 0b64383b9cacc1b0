/** Promotions after a disaster and as planned, and the return of the old primary. */
import { REPLACED_LABEL } from '../../../../src/base/index.ts';
import { openPromotionsOf } from '../../../../src/registry/index.ts';
import { BACKUP_WORKER_JOB } from '../../../../src/services/schedules/backups/methods.ts';
import { STANDBY_JOB } from '../../../../src/services/standby/methods.ts';
import { captureOf, checkDisk, compare } from './checks.ts';
import { beginOutage, catchUp, createSchedule, endOutage, follow, restart, sync, whileSuspended } from './following.ts';
import { killNode } from './jobs.ts';
import { checkReplaced } from './replaced.ts';
import { imageOf, type Pair, SCHEDULE, type Site } from './sites.ts';
import { addVolume, create, remove, write } from './volumes.ts';

const nodeNamesOf = ({ name }: Site) => [`${name}1`, `${name}2`];

/** Right after a failback, the applied run may still be one from before the loss of the primary. */
function canPromote({ isFollowing, primary, secondary }: Pair): boolean {
  const { applied } = secondary.registry.standby ?? {};
  return (
    isFollowing &&
    (primary.runStartsMs.get(applied?.startedAt) ?? 0) > primary.primarySinceMs &&
    secondary.replicas.length > 0
  );
}

/** Kills the node that promotes, after some of its commands. */
async function interruptPromotion(site: Site): Promise<void> {
  const { log } = site.cluster;
  const { afterCommit } = log;
  const node = site.anyNode();
  const killed = Promise.withResolvers<void>();
  let commands = 1 + site.random.below(3);
  site.note('interrupted promotion');
  log.afterCommit = () => {
    afterCommit!();
    if (--commands !== 0) return;
    killNode(site, node.name);
    killed.resolve();
  };
  await site.succeed(Promise.race([node.admin.request('promoteStandby', { body: {} }), killed.promise]));
  log.afterCommit = afterCommit;
  await restart(site, node.name);
}

async function promote(pair: Pair, run?: string): Promise<void> {
  const { secondary: site, primary: old } = pair;
  const previous = [...site.volumes.values()];
  const { log } = site.cluster;
  const { afterCommit } = log;
  // The replicas as of the command that fences the follower.
  let replicas = site.replicas;
  log.afterCommit = () => {
    afterCommit!();
    if (site.registry.standby!.promotion === null) replicas = site.replicas;
  };
  for (const volume of previous) volume.coveredSinceMs = Infinity;
  // In a failback, the promotion resumes the schedule.
  await site.change(async () => {
    if (site.random.chance(0.3)) await interruptPromotion(site);
    site.note(previous.length > 0 ? 'failback' : 'standby promote', site.outage ? 'without the target' : '');
    if (site.outage !== null) site.count('promotion without the target');
    const result = await site.succeed(
      site.anyNode().admin.request('promoteStandby', { body: { ...(run && { run }) } }),
    );
    log.afterCommit = afterCommit;
    if (!result.ok) site.violate('available', `the promotion fails: ${JSON.stringify(result)}`);
    for (const record of replicas) {
      const { name } = record.replica.settings;
      const promoted = site.registry.byName(name);
      if (promoted?.restoredFrom?.backup !== record.replica.backup)
        return site.violate('restorable', `${name} was not promoted from backup ${record.replica.backup}`);
      const { id, image } = addVolume(site, promoted.id, imageOf(captureOf(site, record)));
      await checkDisk(site, id, image);
      if (run !== undefined) compare(site, name, image, old.volumes.get(captureOf(site, record).volumeId)!.image);
    }
  });
  [pair.primary, pair.secondary] = [site, old];
  site.primarySinceMs = pair.nowMs;
  // The old volumes keep their diverged data.
  for (const volume of previous) {
    if (REPLACED_LABEL in site.registry.byId(volume.id)!.labels) await checkReplaced(site, volume);
    else await checkDisk(site, volume.id, volume.image);
    await remove(site, volume);
  }
  if (site.coveredVolumes.length === 0) await create(site);
  endOutage(site);
  if (site.schedule === undefined) await createSchedule(site);
  else if (site.schedule.paused) site.violate('available', 'the failback has not resumed the schedule');
}

/** The primary is lost, often in the middle of a run or of its application. */
export async function disaster(pair: Pair): Promise<void> {
  const { primary, secondary } = pair;
  if (!canPromote(pair)) return;
  const takeOver = async () => {
    if (!canPromote(pair)) return;
    primary.note('site lost');
    for (const name of primary.cluster.names) killNode(primary, name);
    endOutage(primary);
    if (secondary.random.chance(0.4)) beginOutage(secondary);
    else if (secondary.random.chance(0.5)) await sync(pair);
    if (canPromote(pair)) await promote(pair);
    else await startSite(primary);
  };
  const [site, kind] = primary.random.chance(0.5) ? [primary, BACKUP_WORKER_JOB.name] : [secondary, STANDBY_JOB.name];
  if (!(await whileSuspended(site, kind, takeOver))) await takeOver();
}

export async function plannedSwitch(pair: Pair): Promise<void> {
  const { primary, secondary } = pair;
  await catchUp(pair);
  if (!canPromote(pair) || primary.coveredVolumes.length === 0) return;
  primary.note('planned switch');
  await primary.succeed(primary.anyNode().admin.request('pauseSchedule', { name: SCHEDULE }));
  await primary.expectWithin(60, 'the end of its run', () => primary.schedule!.runningSince === null);
  await sync(pair);
  await promote(pair, secondary.registry.standby!.applied!.run);
  await reverse(pair);
}

export async function startSite(site: Site): Promise<void> {
  for (const name of nodeNamesOf(site)) await site.succeed(site.cluster.start(name));
}

/** The old primary follows the new one. If it was lost, it may first diverge, and must notice the promotion. */
export async function reverse(pair: Pair): Promise<void> {
  const { primary, secondary: site } = pair;
  if (pair.isFollowing) return;
  const isSuperseded = () => site.schedule!.paused === true && openPromotionsOf(site.schedule!).length > 0;
  if (site.cluster.nodes.size === 0) {
    site.note('old primary returns');
    await startSite(site);
    for (let count = site.random.below(4); count > 0; count--) await write(site);
  }
  pair.sites.forEach(endOutage);
  await primary.expectWithin(60, 'a recorded promotion', () => primary.registry.standby!.promotion!.isRecorded);
  if (!site.schedule!.paused) await site.expectWithin(180, 'a superseded schedule', isSuperseded);
  await follow(site);
  await site.expectWithin(30, 'a superseded schedule', isSuperseded);
}
