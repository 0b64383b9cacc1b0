/** The runs of the primary, the passes of the standby, and the faults that hit both. */
import { releaseBases } from '../../../../src/backup/create/bases.ts';
import { runIdOf } from '../../../../src/backup/history/timeline.ts';
import { restoreBackup } from '../../../../src/backup/restore.ts';
import { removeWithParts } from '../../../../src/backup/site/retention.ts';
import { ArchipelagoError, type VolumeId } from '../../../../src/base/index.ts';
import { BACKUP_WORKER_JOB } from '../../../../src/services/schedules/backups/methods.ts';
import { STANDBY_JOB } from '../../../../src/services/standby/methods.ts';
import { FAILED } from '../run.ts';
import { captureOf, checkDisk, checkTarget, compare } from './checks.ts';
import { CHUNK_BYTES } from './images.ts';
import { type JobProcess, killNode, runCommand } from './jobs.ts';
import { imageOf, type Pair, SCHEDULE, type Site } from './sites.ts';
import { COVERED, removeDisk, write } from './volumes.ts';

const TARGET = '/memory';
/** The starts of the requests before which a process may be suspended. */
const POINTS = {
  [STANDBY_JOB.name]: [
    'read chunks',
    'beginRestore',
    'disk write',
    'snapshotVolume',
    'propose',
    'propose',
    'endRestore',
  ],
  [BACKUP_WORKER_JOB.name]: ['beginBackup', 'disk read', 'write manifests', 'finishBackup', 'remove manifests'],
};

/** It also runs by itself, and those runs defer their sweeps. */
export async function createSchedule(site: Site): Promise<void> {
  const options = { keep: 1 + site.random.below(3), parallel: 1 + site.random.below(2) };
  site.note('schedule create', JSON.stringify(options));
  const body = {
    ...{ name: SCHEDULE, labels: COVERED, groupBy: 'vm', cron: '* * * * *', target: TARGET },
    ...{ chunkBytes: CHUNK_BYTES, ...options },
  };
  await site.succeed(site.anyNode().admin.request('createSchedule', { body }));
}

export async function follow(site: Site): Promise<void> {
  site.note('standby follow');
  await site.succeed(site.anyNode().admin.request('followStandby', { body: { target: TARGET, schedule: SCHEDULE } }));
}

/** Does nothing if a run is in flight. */
async function startRun(site: Site): Promise<void> {
  const request = site.anyNode().admin.request('runSchedule', { name: SCHEDULE });
  await site.attempt(request, true);
}

const isIdle = (site: Site) => site.schedule!.runningSince === null;

/** Also waits for a suspended or stalled run, but not for long. */
export async function runSchedule(site: Site): Promise<void> {
  const { last } = site.schedule!;
  const isAutomatic = site.random.chance(0.25);
  site.note(isAutomatic ? 'automatic run' : 'schedule run');
  if (!isAutomatic) await startRun(site);
  await site.passUntil(() => site.schedule!.last !== last, isAutomatic ? 65_000 : 10_000);
  if (site.schedule!.last?.pruned) site.count('run that pruned');
}

/** Returns the start of a run that began after this call. No fault may be active. */
async function completeRun(site: Site): Promise<string> {
  const sinceMs = site.pair.nowMs;
  await site.expectWithin(120, 'the end of its run', () => isIdle(site));
  await site.cluster.time.pass(1000);
  await startRun(site);
  const isNew = () => (site.runStartsMs.get(site.schedule!.last?.startedAt) ?? 0) > sinceMs;
  await site.expectWithin(120, 'a new run', () => isNew() && isIdle(site));
  const { failures, startedAt } = site.schedule!.last!;
  if (failures.length > 0) site.violate('available', `the run fails: ${JSON.stringify(failures)}`);
  return startedAt;
}

export async function sync({ secondary, isFollowing }: Pair): Promise<void> {
  if (!isFollowing) return;
  secondary.note('standby sync');
  await secondary.succeed(secondary.anyNode().admin.request('syncStandby'));
}

export function endOutage(site: Site): void {
  for (const process of site.processes) process.failsOnce = false;
  if (site.outage === null) return;
  site.note('target returns');
  site.outage.end.resolve();
  site.outage = null;
}

export function beginOutage(site: Site): void {
  if (site.outage !== null) return;
  site.outage = { fails: site.random.chance(0.5), end: Promise.withResolvers() };
  site.note(site.outage.fails ? 'target fails' : 'target hangs');
}

export async function restart(site: Site, name = site.anyNode().name): Promise<void> {
  site.note('kill and restart', name);
  killNode(site, name);
  await site.succeed(site.cluster.start(name));
}

/** The previous leader may keep working for a while, beside the new one. */
export function elect(site: Site): void {
  const { cluster } = site;
  const previous = cluster.nodes.get(cluster.log.leader!)!;
  const next = site.pick([...cluster.nodes.values()].filter((node) => node !== previous))!;
  const lateMs = site.pick([0, 0, 3000, 20_000])!;
  site.note(lateMs === 0 ? 'elect' : 'second leader', `${next.name}, after ${previous.name}`);
  cluster.log.leader = next.name;
  cluster.log.term++;
  previous.services.cluster.clock.setTimer(lateMs, () => {
    if (cluster.log.leader !== previous.name) previous.leaderChanged(false);
  });
  next.leaderChanged(false);
  next.leaderChanged(true);
}

/** Suspends the follower or a backup worker in the middle of a run, for the duration of `meanwhile`. */
export async function whileSuspended(site: Site, kind: string, meanwhile: (process: JobProcess) => Promise<unknown>) {
  const { pair } = site;
  const point = site.pick(POINTS[kind]!)!;
  let skipped = site.pick([0, 0, 1, 2, 3])!;
  const caught: JobProcess[] = [];
  await write(pair.primary);
  pair.trap = (process, request) => {
    if (process.site !== site || process.kind !== kind || !request.startsWith(point) || skipped-- !== 0) return false;
    caught.push(process);
    return true;
  };
  await startRun(pair.primary);
  await site.passUntil(() => caught.length > 0, kind === STANDBY_JOB.name ? 22_000 : 3000);
  pair.trap = null;
  const [process] = caught;
  if (process === undefined) return false;
  site.note(`${kind} suspended`, `at ${process.node.name}, before ${point}`);
  await meanwhile(process);
  site.note(`${kind} resumed`);
  process.suspended!.resolve();
  await site.cluster.time.pass(500);
  return true;
}

/** Removes backups or whole runs. Without any, it only prunes. */
export async function removeBackups(site: Site): Promise<void> {
  if (site.outage !== null) return;
  const { received, files } = site.model.target;
  const present = received.filter(({ id }) => files.has(`manifests/${id}`));
  const share = site.pick([0, 0.15, 0.5])!;
  const candidates = site.random.chance(0.5) ? present.map(runIdOf) : present.map(({ id, part }) => (part ? null : id));
  const ids = [...new Set(candidates)].flatMap((id) => (id !== null && site.random.chance(share) ? id : []));
  site.note(ids.length === 0 ? 'backup prune' : 'backup rm', ids.join(' '));
  const removing = runCommand(site, (context) =>
    removeWithParts(ids, context, { onRemoved: (removed) => releaseBases(removed, context) }).catch(
      (error: unknown) => {
        // A standby pins its runs, and the retention may have been faster.
        if (!(error instanceof ArchipelagoError && ['in-use', 'not-found'].includes(error.code))) throw error;
        site.note(`removal refused with ${error.code}`);
      },
    ),
  );
  if ((await site.succeed(removing))?.removedChunks) site.count('prune that deleted chunks');
  await checkTarget(site);
}

export async function restore(site: Site): Promise<void> {
  const { files } = site.model.target;
  const isPresent = (id: string) => files.has(`manifests/${id}`);
  const id = site.pick([...site.pair.backups.keys()].filter(isPresent));
  if (id === undefined || site.outage !== null) return;
  site.note('backup restore', id);
  const request = { id, name: `r${site.uniqueNumber()}` };
  const restoring = runCommand(site, (context) => restoreBackup(request, context)).catch((error: unknown) => {
    if (isPresent(id)) throw error;
  });
  const view = await site.succeed(restoring);
  if (view === undefined) return;
  await checkDisk(site, Number(view.id) as VolumeId, imageOf(site.pair.backups.get(id)!));
  await removeDisk(site, Number(view.id) as VolumeId);
}

export async function drill({ secondary: site, isFollowing }: Pair): Promise<void> {
  const names = site.replicas.map(({ replica }) => replica.settings.name);
  if (!isFollowing || names.length === 0) return;
  site.note('standby drill');
  const { log } = site.cluster;
  const { afterCommit } = log;
  // The follower may replace the replicas as soon as they are cloned.
  const expected = new Map<VolumeId, ReturnType<typeof captureOf>>();
  log.afterCommit = () => {
    afterCommit!();
    for (const replica of site.replicas)
      for (const id of site.registry.indexes.byOrigin.ids(replica.id) as Iterable<VolumeId>)
        if (site.registry.byId(id)?.name.endsWith('-drill'))
          expected.set(id, expected.get(id) ?? captureOf(site, replica));
  };
  const request = site.anyNode().admin.request('drillStandby', { body: { suffix: '-drill' } });
  const result = await site.attempt(request, new Set(names).size < names.length).finally(() => {
    log.afterCommit = afterCommit;
  });
  if (result === FAILED) return;
  if (result.volumes.length !== expected.size) site.violate('available', 'the drill has not cloned current replicas');
  for (const [id, capture] of expected) {
    await checkDisk(site, id, imageOf(capture));
    await removeDisk(site, id);
  }
}

/** Without faults and without a request, the standby must reach the present state of the primary. */
export async function catchUp(pair: Pair): Promise<void> {
  const { primary, secondary } = pair;
  if (!pair.isFollowing || primary.coveredVolumes.length === 0) return;
  pair.sites.forEach(endOutage);
  secondary.note('catch up');
  // A deposed leader has stopped by then.
  await pair.time.pass(20_000);
  const startedAt = await completeRun(primary);
  await checkTarget(primary);
  await secondary.expectWithin(60, `the run of ${startedAt}`, () => {
    const { applied, problem } = secondary.registry.standby!;
    return applied !== null && applied.startedAt >= startedAt && problem === null;
  });
  const describe = ({ name, labels }: { name: string; labels: Record<string, string> }) => `${name}/${labels['vm']}`;
  const found = secondary.replicas.map(({ replica }) => describe(replica.settings)).sort();
  const wanted = primary.coveredVolumes.map(describe).sort();
  if (found.join() !== wanted.join()) secondary.violate('available', `the replicas are ${found}, not ${wanted}`);
  for (const record of secondary.replicas) {
    const capture = captureOf(secondary, record);
    compare(secondary, record.name, imageOf(capture), primary.volumes.get(capture.volumeId)!.image);
  }
}
