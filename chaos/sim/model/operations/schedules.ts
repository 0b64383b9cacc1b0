/** Snapshot schedules. Runs start on request, so that the model has the content of each snapshot. */
import { ACCOUNT_LABEL, type VolumeId } from '../../../../src/base/index.ts';
import { COMMANDS } from '../../../../src/registry/commands.ts';
import { doubtOf, type Schedule, snapshotsOfSchedule, type VolumeRecord } from '../../../../src/registry/index.ts';
import { nextTurn } from '../../turns.ts';
import type { Disk } from '../model.ts';
import { type ModelBug, replace } from '../planting.ts';
import type { Operation, Run } from '../run.ts';

const NAMES = ['s0', 's1'];
const LABELS = { scheduled: 'yes' };
/** Above it, no run starts. */
const MAX_DISKS = 14;

/** Labels a volume or, to mislead the schedule, a snapshot. */
async function enroll(run: Run): Promise<void> {
  const disk = run.pick(run.model.ofKind(run.random.chance(0.8) ? 'volume' : 'snapshot'));
  if (disk === undefined) return;
  run.note('label for schedules', disk.name);
  await run.succeed(run.anyNode().admin.request('labelVolume', { name: disk.name, body: LABELS }));
  disk.labels = { ...disk.labels, ...LABELS };
}

const scheduleNamed = (run: Run, name: string) =>
  [...run.registry.schedules.values()].find((each) => each.name === name);

/** Replaces a schedule of the same name. */
async function createSchedule(run: Run, name = run.pick(NAMES)!): Promise<Schedule> {
  const { request } = run.anyNode().admin;
  const keep = 1 + run.random.below(2);
  const isReplaced = scheduleNamed(run, name) !== undefined;
  run.note(isReplaced ? 'schedule replaced' : 'schedule created', `${name}, which keeps ${keep}`);
  if (isReplaced) await run.succeed(request('removeSchedule', { name }));
  await run.succeed(request('createSchedule', { body: { name, labels: LABELS, cron: '@yearly', keep } }));
  run.model.scheduledSnapshots.set(scheduleNamed(run, name)!.scheduleId, new Map());
  run.model.confirmedSchedules.add(scheduleNamed(run, name)!.scheduleId);
  return scheduleNamed(run, name)!;
}

async function runSchedule(run: Run): Promise<void> {
  const { model, cluster } = run;
  if (model.disks.size > MAX_DISKS) return;
  const name = NAMES[Number(run.random.chance(0.2))]!;
  const schedule = scheduleNamed(run, name) ?? (await createSchedule(run, name));
  if (schedule.paused) await confirmRecovery(run);
  // Snapshot names have the second of their run.
  await cluster.time.pass(1000);
  const volumes = model.ofKind('volume').filter(({ labels }) => labels['scheduled'] === LABELS.scheduled);
  const before = new Map(Array.from(run.registry.volumes(), (record) => [record.id, record]));
  run.note('scheduled run', `${name} for ${volumes.map((volume) => volume.name).join(' ')}`);
  await run.succeed(run.anyNode().admin.request('runSchedule', { name }));
  await run.succeed(awaitRun(run, name));
  const taken = model.scheduledSnapshots.get(schedule.scheduleId)!;
  const isConfirmed = model.confirmedSchedules.has(schedule.scheduleId);
  const earlier = snapshotsOfSchedule([...before.values()], schedule.scheduleId).sort((a, b) => a.id - b.id);
  const lostNames = findLostNames(run, earlier, volumes);
  const lastOfNames = new Map(earlier.map((each) => [volumeNameOf(each.name), each.id]));
  for (const volume of model.ofKind('volume')) lastOfNames.delete(volume.name);
  for (const volume of volumes) {
    // A run whose snapshot fails for lack of space still prunes.
    const prunes = addSnapshot(run, volume, taken) || cluster.faults.fullFor !== null;
    if (!prunes || !isConfirmed) continue;
    const isDoubtful = (id: VolumeId) => before.has(id) && doubtOf(before.get(id)!) !== null;
    // A recovery can undo a removal, so only the registry knows whether a snapshot has been in the trash.
    const wasTrashed = (id: VolumeId) => before.get(id)?.disconnected !== undefined;
    const own = [...taken].filter(([id, givenName]) => {
      const disk = model.disks.get(id);
      return disk?.originId === volume.id && disk.name === givenName && !isDoubtful(id) && !wasTrashed(id);
    });
    for (const [id, givenName] of own.slice(0, -schedule.keep!)) {
      if (before.get(id)!.protected || lostNames.has(volumeNameOf(givenName))) continue;
      // A name that a rename has vacated keeps its newest snapshot.
      if (lastOfNames.get(volumeNameOf(givenName)) === id) continue;
      run.note('snapshot pruned', givenName);
      model.disks.delete(id);
    }
  }
  if (!isConfirmed) await confirmRetention(run, schedule);
}

const volumeNameOf = (snapshot: string) => snapshot.slice(0, snapshot.lastIndexOf('@'));

/** Returns the names of the volumes outside the schedule whose newest scheduled snapshot is of another volume. */
function findLostNames({ model }: Run, snapshots: VolumeRecord[], covered: readonly Disk[]): Set<string> {
  const origins = new Map(snapshots.map((each) => [volumeNameOf(each.name), each.originId]));
  const outside = model.ofKind('volume').filter((volume) => !covered.includes(volume));
  return new Set(outside.flatMap(({ id, name }) => ((origins.get(name) ?? id) === id ? [] : name)));
}

async function confirmRecovery(run: Run): Promise<void> {
  run.note('recovery confirmed');
  const waiting = [...run.registry.schedules.values()].filter(({ awaitsConfirmation }) => awaitsConfirmation);
  const [node] = run.cluster.nodes.values();
  await run.succeed(node!.admin.request('confirmSiteRestore', { body: {} }));
  for (const { scheduleId } of waiting) run.model.confirmedSchedules.add(scheduleId);
}

async function confirmRetention(run: Run, { scheduleId, name, keep }: Schedule): Promise<void> {
  run.note('retention confirmed', name);
  await run.succeed(run.anyNode().admin.request('updateSchedule', { name, body: { keep } }));
  run.model.confirmedSchedules.add(scheduleId);
}

/** Changes the leader up to twice while the run is unfinished. */
async function awaitRun(run: Run, name: string): Promise<void> {
  // A simulation that is stuck ends by killing its nodes.
  const isRunning = () => scheduleNamed(run, name)!.runningSince !== null && run.cluster.nodes.size > 0;
  for (let elections = run.random.below(3); isRunning(); await nextTurn()) {
    if (elections === 0 || run.random.chance(0.6)) continue;
    elections--;
    run.note('election during a scheduled run');
    run.cluster.elect(run.anyNode().name);
  }
}

/** Adds the snapshot that the run has taken of a volume to the model. Returns false if a fault has prevented it. */
function addSnapshot(run: Run, volume: Disk, taken: Map<VolumeId, string>): boolean {
  const { model, registry } = run;
  const content = model.contentOf(volume);
  content.unshared.clear();
  const added = registry.byIds(registry.indexes.byOrigin.ids(volume.id)).filter(({ id }) => !model.disks.has(id));
  if (added.length === 0 && run.mayFail('write', volume.logId)) return false;
  if (added.length !== 1) run.violate('exactly-once', `the run took ${added.length} snapshots of ${volume.name}`);
  const { id, name } = added[0]!;
  const account = volume.labels[ACCOUNT_LABEL];
  const labels = account === undefined ? {} : { [ACCOUNT_LABEL]: account };
  model.addDisk(
    { id, name, labels, kind: 'snapshot', sizeBytes: volume.sizeBytes, originId: volume.id },
    content.cells,
  );
  taken.set(id, name);
  return true;
}

export const SCHEDULE_OPERATIONS: readonly Operation[] = [
  { name: 'label for schedules', weight: 2, perform: enroll },
  { name: 'create schedule', weight: 1, perform: createSchedule },
  { name: 'run schedule', weight: 6, prelude: ['label for schedules', 'write'], perform: runSchedule },
];

export const SCHEDULE_BUGS: readonly ModelBug[] = [
  {
    name: 'schedule-identified-by-name',
    mistake: 'a schedule prunes the snapshots of an earlier schedule of the same name',
    seed: 47,
    caughtBy: 'nothing-removed',
    plant: () =>
      replace(COMMANDS.createSchedule, COMMANDS.createSchedule.execute, (original, state, { schedule }, term) => {
        const scheduleId = String(NAMES.indexOf(schedule.name)).repeat(16);
        return original(state, { schedule: { ...schedule, scheduleId } }, term);
      }),
  },
];
