/** The steps of a snapshot schedule. */
import { ArchipelagoError, MAX_VOLUME_NAME_BYTES, UNSYNCED_LABEL, type VolumeId } from '../../base/index.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import {
  type Retention,
  refuseDoubtful,
  retentionOf,
  type Schedule,
  snapshotOfRun,
  snapshotsOfSchedule,
  type VolumeRecord,
} from '../../registry/index.ts';
import { takeGroup } from '../volumes/group-snapshots.ts';
import { refuseInUse } from '../volumes/in-use.ts';
import { takeSyncedSnapshot } from '../volumes/synced-snapshots.ts';
import { applyRetention } from './retention.ts';
import { checkSnapshotNames } from './reused-names.ts';
import type { ScheduledRun } from './run.ts';
import { findSplitVolumes, groupsOf, refuseOversized, volumesOf } from './selection.ts';

type Group = readonly VolumeRecord[];

/** The snapshots that one run has taken of a group, and the retention under which they have expired. */
interface ExpiredGroup {
  readonly snapshots: Group;
  readonly retention: Retention;
}

export async function runSnapshots(run: ScheduledRun): Promise<void> {
  const volumes = volumesOf(run.cluster.registry, run.schedule);
  const groups = groupsOf(volumes, run.schedule.groupBy);
  run.checkGroups(volumes);
  const prunable = new Set<Group>();
  await run.forEachGroup(groups, async (group) => {
    try {
      await (group.length === 1 ? takeOnce(run, group[0]!.id) : takeGroupOnce(run, group));
      prunable.add(group);
    } catch (error) {
      // What exceeds the retention may be what fills the store.
      if (ArchipelagoError.from(error, 'taking a snapshot').code === 'no-space') prunable.add(group);
      throw error;
    }
  });
  const { lostNames, sparedIds } = await checkNames(run);
  run.recordLostNames(lostNames);
  const split = new Set(findSplitVolumes(volumes, run.schedule.groupBy));
  for (const group of prunable) {
    if (split.has(group[0]!)) continue;
    await run
      .retry(() => prune(run, group, sparedIds))
      .catch((error: unknown) => {
        run.signal.throwIfAborted();
        run.recordFailure(group[0]!.name, error);
      });
  }
}

async function checkNames({ cluster: { registry }, current: schedule }: ScheduledRun) {
  const scheduled: VolumeRecord[] = [];
  await visitInSlices(registry.sortedRecords(), (record) => {
    if (record.scheduled !== undefined) scheduled.push(record);
  });
  return checkSnapshotNames(registry, schedule, snapshotsOfSchedule(scheduled, schedule.scheduleId));
}

async function takeOnce(run: ScheduledRun, id: VolumeId): Promise<void> {
  const { cluster } = run;
  const isTaken = () => snapshotOfRun(snapshotsOf(run, id), run.id) !== undefined;
  if (isTaken()) return;
  try {
    await takeSyncedSnapshot(cluster, { volume: `id:${id}` }, (volume) => ({
      name: snapshotName(volume, run.schedule.name, run.id.startedAt),
      run: run.id,
    }));
  } catch (error) {
    // The response may have been lost, or the request of a previous leader came first.
    await cluster.barrier();
    if (!isTaken()) throw error;
  }
}

async function takeGroupOnce(run: ScheduledRun, group: Group): Promise<void> {
  const { cluster, schedule } = run;
  refuseOversized(group, schedule.groupBy);
  const findPending = async () => {
    await cluster.barrier();
    const volumes = group.flatMap(({ id }) => cluster.registry.byId(id) ?? []);
    return volumes.filter(({ id }) => snapshotOfRun(snapshotsOf(run, id), run.id) === undefined);
  };
  const volumes = await findPending();
  if (volumes.length === 0) return;
  for (const volume of volumes) refuseDoubtful(volume);
  const sources = volumes.map((volume) => ({ volume, name: snapshotName(volume, schedule.name, run.id.startedAt) }));
  try {
    await takeGroup(cluster, sources, run.signal, run.id);
  } catch (error) {
    // A previous leader may have come first, or a member was removed.
    if ((await findPending()).length >= volumes.length) throw error;
    await takeGroupOnce(run, group);
  }
}

async function prune(run: ScheduledRun, group: Group, sparedIds: ReadonlySet<VolumeId>): Promise<void> {
  const { cluster } = run;
  for (const { snapshots, retention } of await run.expired((schedule) => expiredGroups(run, group, schedule))) {
    if (snapshots.some(({ id }) => sparedIds.has(id))) continue;
    try {
      for (const snapshot of snapshots) await refuseInUse(cluster, snapshot, 'remove');
    } catch (error) {
      if (ArchipelagoError.from(error, 'pruning').code === 'in-use') continue;
      throw error;
    }
    run.signal.throwIfAborted();
    const ids = snapshots.map(({ id }) => id);
    run.outcome.pruned += (await cluster.propose({ type: 'pruneSnapshots', ids, run: run.id, retention })).length;
  }
}

/**
 * A run stays for the whole group if any member keeps it. Each keeps its newest synced snapshot too. Ids order the
 * snapshots, whatever the leaders' clocks.
 */
function expiredGroups(run: ScheduledRun, group: Group, schedule: Schedule): ExpiredGroup[] {
  const retention = retentionOf(schedule);
  const startOf = ({ scheduled }: VolumeRecord) => scheduled!.startedAt;
  const histories = group.map(({ id }) => snapshotsOfSchedule(snapshotsOf(run, id), schedule.scheduleId));
  const kept = new Set(histories.flatMap((history) => [...applyRetention(history.map(startOf), retention)]));
  for (const history of histories) {
    const synced = history.findLast(({ labels }) => !(UNSYNCED_LABEL in labels));
    if (synced !== undefined) kept.add(startOf(synced));
  }
  return [...Map.groupBy(histories.flat(), startOf)]
    .filter(([start, snapshots]) => !kept.has(start) && !snapshots.some((snapshot) => snapshot.protected))
    .map(([, snapshots]) => ({ snapshots, retention }));
}

function snapshotsOf({ cluster: { registry } }: ScheduledRun, id: VolumeId): VolumeRecord[] {
  return registry.byIds(registry.indexes.byOrigin.ids(id));
}

/** Returns `VOLUME@SCHEDULE-20260131T120000Z`. A name that is too long is cut, and stays unique through the id. */
function snapshotName({ id, name }: VolumeRecord, schedule: string, startedAt: string): string {
  const suffix = `@${schedule}-${startedAt.replace(/[-:]|\.000/g, '')}`;
  if (Buffer.byteLength(name + suffix) <= MAX_VOLUME_NAME_BYTES) return name + suffix;
  const end = `~${id}${suffix}`;
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(MAX_VOLUME_NAME_BYTES - end.length));
  return name.slice(0, read) + end;
}
