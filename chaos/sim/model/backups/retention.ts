/**
 * A backup schedule of the whole site, with interrupted runs, failing volumes and clock jumps. The model takes the order
 * of the backups from the order in which the target has received them.
 */
import { isDeepStrictEqual } from 'node:util';
import type { SiteRestoreRequest } from '../../../../src/api/backups/site.ts';
import { runIdOf, Timeline } from '../../../../src/backup/history/timeline.ts';
import type { Header } from '../../../../src/backup/manifest.ts';
import { contentsOf } from '../../../../src/backup/site/contents.ts';
import { listRuns } from '../../../../src/backup/site/runs.ts';
import { chooseSource } from '../../../../src/backup/site/source.ts';
import { selectBackup } from '../../../../src/backup/volumes/selection.ts';
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { nextTurn } from '../../turns.ts';
import { type ModelBug, replace } from '../planting.ts';
import type { Operation, Run } from '../run.ts';
import { quietCommand } from './commands.ts';
import { checkTarget } from './volume-operations.ts';
import { simulateWorkers } from './workers.ts';

const scheduleId = '0123456789abcdef';
const name = 'nightly';
const DAY_MS = 86_400_000;

const scheduleOf = (run: Run) => run.registry.schedules.get(scheduleId)!;

/** Stays within one year, so that no run becomes due. */
async function setClock(run: Run): Promise<void> {
  const day = run.random.below(300);
  run.note('clock jump', `to day ${day}`);
  run.cluster.time.scheduler.wallOffsetMs = day * DAY_MS;
}

/** It is paused between its runs. */
async function createSchedule(run: Run): Promise<void> {
  const id = await quietCommand(run, ({ target }) => target.identity.initialize());
  const retention = { keep: 1 + run.random.below(3), ...(run.random.chance(0.3) && { keepMonthly: 2 }) };
  run.note('backup schedule created', JSON.stringify(retention));
  const schedule = {
    ...{ scheduleId, name, labels: {}, cron: '@yearly', createdAt: new Date(0).toISOString(), ...retention },
    ...{ target: { location: '/memory', id }, groupBy: 'vm', chunkBytes: 64 << 10, parallel: 1 + run.random.below(2) },
  };
  await run.succeed(
    run.anyNode().propose({ type: 'createSchedule', schedule: { ...schedule, all: true, paused: true } }),
  );
}

async function groupVolumes(run: Run): Promise<void> {
  const pair = run.model
    .ofKind('volume')
    .filter(({ labels }) => !('vm' in labels))
    .slice(0, 2);
  if (pair.length < 2) return;
  run.note('volumes grouped', pair.map((disk) => disk.name).join(' '));
  const body = { vm: `vm${run.uniqueNumber()}` };
  for (const disk of pair) {
    await run.succeed(run.anyNode().admin.request('labelVolume', { name: disk.name, body }));
    disk.labels = { ...disk.labels, ...body };
  }
}

async function runSchedule(run: Run): Promise<void> {
  if (!run.registry.schedules.has(scheduleId)) await createSchedule(run);
  const { cluster } = run;
  const node = run.anyNode();
  const pause = () => node.propose({ type: 'pauseSchedule', scheduleId });
  const fault = run.pick([
    'no fault',
    'no fault',
    'failing volume',
    'interruption',
    'interruption',
    'election',
    'clock jump',
  ])!;
  let victim = run.pick(run.model.ofKind('volume'));
  run.note(`backup run with ${fault}`, `at ${victim?.name}`);
  const restore = simulateWorkers(run, async (id) => {
    if (id !== victim?.id) return;
    if (fault === 'failing volume') throw new ArchipelagoError('io-error', 'the volume is unreadable');
    victim = undefined;
    if (fault === 'interruption') await pause();
    if (fault === 'election') cluster.elect(run.anyNode().name);
    if (fault === 'clock jump') await setClock(run);
  });
  try {
    await cluster.time.pass(2000);
    await run.succeed(
      performRun(run, fault === 'failing volume' && run.random.chance(0.3), () => (victim = undefined)),
    );
    await cluster.time.pass(2000);
  } finally {
    restore();
  }
  const { failures } = scheduleOf(run).last!;
  if (failures.length > 0 && (fault === 'no fault' || fault === 'election'))
    run.violate('available', `the run fails: ${JSON.stringify(failures)}`);
  await checkRuns(run);
  await checkTarget(run);
}

/** After the clock was set back, the leader starts a run by itself. */
async function performRun(run: Run, repeats: boolean, repair: () => void): Promise<void> {
  const node = run.anyNode();
  const finish = async () => {
    while (scheduleOf(run).runningSince !== null && run.cluster.nodes.size > 0) await nextTurn();
  };
  await node.propose({ type: 'resumeSchedule', scheduleId, resumedAt: node.services.cluster.now() });
  await Promise.allSettled([node.admin.request('runSchedule', { name })]);
  await finish();
  if (repeats && scheduleOf(run).last!.failed > 0) {
    run.note('backup run repeated');
    repair();
    await node.admin.request('runSchedule', { name, query: { failed: true } });
    await finish();
  }
  await node.propose({ type: 'pauseSchedule', scheduleId });
  await finish();
}

/** Returns, by volume id, the backups of the last instant that each group has in common. */
function expectedBackups(run: Run, received: readonly Header[]): Map<string, string> {
  const groups = Map.groupBy(run.model.ofKind('volume'), ({ id, labels }) => labels['vm'] ?? id);
  const backups = [...groups.values()].flatMap((members) => {
    const own = received.filter(({ part, volumeId }) => !part && members.some(({ id }) => String(id) === volumeId));
    const instants = [...Map.groupBy(own, ({ id, group }) => group?.id ?? id).values()];
    return instants.findLast(({ length }) => length === members.length) ?? [];
  });
  return new Map(backups.map(({ volumeId, id }) => [volumeId, id]));
}

async function checkRuns(run: Run): Promise<void> {
  const { received, scheduled } = run.model.target;
  const catalogs = received.filter(({ part }) => part === 'catalog');
  const isFinal = ({ catalog }: Header) => (catalog as { finishedAt: unknown }).finishedAt !== null;
  for (const id of new Set(catalogs.filter(isFinal).map((each) => each.run!))) {
    // The leader repeats a failed run when its schedule is resumed. An interrupted repeat adds backups, but no catalog.
    const end = received.findLastIndex((header) => runIdOf(header) === id);
    const lastId = received[end]!.id;
    if (scheduled.get(id)?.lastId === lastId) continue;
    scheduled.set(id, { lastId, backups: expectedBackups(run, received.slice(0, end + 1)) });
  }
  const { runs } = await quietCommand(run, listRuns);
  const listed = runs.map(({ id }) => id);
  const started = [...new Set(catalogs.map(runIdOf))].filter((id) => listed.includes(id!));
  if (!isDeepStrictEqual(listed, started))
    run.violate('restorable', `the runs are listed as ${listed}, not ${started}`);
  const { keep, keepMonthly, last } = scheduleOf(run);
  const newest = [...scheduled.keys()].slice(-keep!);
  for (const id of newest) if (!listed.includes(id)) run.violate('restorable', `run ${id} was pruned too early`);
  if (last!.failures.length === 0 && keepMonthly === undefined && listed.length > newest.length)
    run.violate('available', `${listed.length} runs remain, although the schedule keeps ${keep}`);
  if (last!.pruned > 0) run.count('backup run that pruned');
  for (const { id, startedAt } of runs.filter((each) => scheduled.has(each.id)))
    for (const request of [{ run: id }, { at: startedAt }]) await checkChoice(run, request, scheduled.get(id)!.backups);
  await checkChoice(run, {}, expectedBackups(run, received));
  const backup = received.findLast(({ part }) => part === undefined);
  if (backup === undefined) return;
  const { headers } = await quietCommand(run, (context) => selectBackup(`latest:${backup.volume}`, {}, context));
  if (headers[0]!.id !== backup.id)
    run.violate('restorable', `the latest backup is ${backup.id}, not ${headers[0]!.id}`);
}

async function checkChoice(run: Run, request: SiteRestoreRequest, expected: ReadonlyMap<string, string>) {
  const source = await quietCommand(run, (context) => chooseSource({ all: true, ...request }, null, context));
  const chosen = new Map(contentsOf(source).volumes.map(({ description, header }) => [description.id, header?.id]));
  for (const [volume, id] of expected)
    if (chosen.get(volume) !== id)
      run.violate(
        'restorable',
        `${JSON.stringify(request)} restores id:${volume} from ${chosen.get(volume)}, not ${id}`,
      );
}

export const RETENTION_OPERATIONS: readonly Operation[] = [
  { name: 'clock jump', weight: 4, perform: setClock },
  { name: 'group volumes', weight: 3, prelude: ['create'], perform: groupVolumes },
  { name: 'backup run', weight: 12, prelude: ['write'], perform: runSchedule },
];

export const RETENTION_BUGS: readonly ModelBug[] = [
  {
    name: 'runs-ordered-by-clock',
    mistake: 'the run with the latest date counts as the newest',
    seed: 1,
    caughtBy: 'restorable',
    plant: () => replace(Timeline.prototype, Timeline.prototype.compare, () => 0),
  },
  {
    name: 'backups-ordered-by-clock',
    mistake: 'the backup with the latest date counts as the newest of its volume',
    seed: 2,
    caughtBy: 'restorable',
    plant: () => replace(Timeline.prototype, Timeline.prototype['instantOf'], () => 0),
  },
];
