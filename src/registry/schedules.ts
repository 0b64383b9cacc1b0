/**
 * Schedules for snapshots and backups, and their runs. The leader evaluates the cron expressions; the commands ensure
 * that a run starts once, takes one snapshot of each volume, and prunes only snapshots of its own schedule.
 */
import { z } from 'zod';
import { FEATURES, type VolumeId } from '../base/index.ts';
import { command } from './command.ts';
import { doubtOf } from './doubt.ts';
import { refusal, update, volumeOf } from './lookup.ts';
import { checkLabels, checkTime, quote } from './names.ts';
import { scheduleRun, time, type VolumeRecord, volumeId, volumeRecord } from './records.ts';
import {
  latestStartOf,
  runOutcome,
  type Schedule,
  type ScheduleRun,
  scheduleDefinition,
  scheduleRecord,
} from './schedule-records.ts';
import type { State } from './state.ts';
import { volumeCommands } from './volumes.ts';

/** It is a rule of the command, so a change needs a feature level. */
const MAX_SCHEDULES = 256;
const SCHEDULE_ID = /^[0-9a-f]{16}$/;
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;
const scheduleId = z.string();

export const scheduleCommands = {
  createSchedule: command(
    { schedule: scheduleDefinition },
    scheduleRecord,
    (state, { schedule }) => {
      const { name } = schedule;
      if (!NAME.test(name)) throw refusal('invalid-argument', `${quote(name)} is not a valid schedule name`);
      if (!SCHEDULE_ID.test(schedule.scheduleId)) throw refusal('invalid-argument', 'the schedule id is malformed');
      if (Object.keys(schedule.labels).length === 0) throw refusal('invalid-argument', 'a schedule needs a label');
      checkLabels(schedule.labels);
      checkTime(schedule.createdAt);
      if (
        state.schedules.has(schedule.scheduleId) ||
        [...state.schedules.values()].some((other) => other.name === name)
      )
        throw refusal('exists', `the schedule ${quote(name)} already exists`, 'choose another name');
      if (state.schedules.size >= MAX_SCHEDULES) {
        const hint = 'remove one with `archipelago schedule rm`';
        throw refusal('conflict', `the cluster has ${MAX_SCHEDULES} schedules, which is the limit`, hint);
      }
      return state.putSchedule({ ...schedule, runningSince: null, last: null, lastSuccessAt: null });
    },
    FEATURES.schedules,
  ),

  /** Null leaves a setting unchanged. The schedule keeps its id, so it still prunes what it has made. */
  updateSchedule: command(
    { scheduleId, cron: z.string().nullable(), keep: scheduleDefinition.shape.keep.nullable() },
    scheduleRecord,
    (state, { scheduleId, cron, keep }) => {
      const schedule = scheduleOf(state, scheduleId);
      const { pruningSuspended: _, ...confirmed } = schedule;
      return state.putSchedule({ ...(keep === null ? schedule : { ...confirmed, keep }), cron: cron ?? schedule.cron });
    },
    FEATURES.schedules,
  ),

  removeSchedule: command(
    { scheduleId },
    scheduleRecord,
    (state, { scheduleId }) => state.removeSchedule(scheduleOf(state, scheduleId)),
    FEATURES.schedules,
  ),

  /** `after` is the latest start in the proposer's registry, so only one of two leaders starts a run that is due. */
  beginRun: command(
    { run: scheduleRun, after: time },
    scheduleRecord,
    (state, { run, after }) => {
      const schedule = scheduleOf(state, run.scheduleId);
      checkTime(run.startedAt);
      if (schedule.runningSince !== null || latestStartOf(schedule) !== after) {
        const hint = '`archipelago schedule ls` shows its state';
        throw refusal('in-use', `another run of the schedule ${quote(schedule.name)} has started`, hint);
      }
      return state.putSchedule({ ...schedule, runningSince: run.startedAt });
    },
    FEATURES.schedules,
  ),

  finishRun: command(
    { run: scheduleRun, finishedAt: time, outcome: runOutcome },
    scheduleRecord,
    (state, { run, finishedAt, outcome }) => {
      const schedule = runningSchedule(state, run);
      checkTime(finishedAt);
      return state.putSchedule({
        ...schedule,
        runningSince: null,
        last: { startedAt: run.startedAt, finishedAt, ...outcome },
        lastSuccessAt: outcome.failures.length === 0 ? finishedAt : schedule.lastSuccessAt,
      });
    },
    FEATURES.schedules,
  ),

  /** Like `snapshot`. The same command records the run, so no crash leaves a snapshot without its schedule. */
  scheduledSnapshot: command(
    { ...volumeCommands.snapshot.fields, run: scheduleRun },
    volumeRecord,
    (state, { run, ...fields }, term) => {
      runningSchedule(state, run);
      const taken = snapshotOfRun(snapshotsOf(state, fields.id), run);
      if (taken !== undefined) throw refusal('exists', `this run has already taken the snapshot ${quote(taken.name)}`);
      const { id, name } = volumeCommands.snapshot.execute(state, fields, term);
      return update(state, volumeOf(state, id), { scheduled: { ...run, name } });
    },
    FEATURES.schedules,
  ),

  /** Removes a snapshot permanently. Returns null if it has not expired, for example because it is protected now. */
  pruneSnapshot: command(
    { id: volumeId, run: scheduleRun },
    volumeRecord.nullable(),
    (state, { id, run }) => {
      const { keep, pruningSuspended } = runningSchedule(state, run);
      if (pruningSuspended) return null;
      const originId = state.volume(id)?.record.originId;
      const expired = originId == null ? [] : expiredSnapshots(snapshotsOf(state, originId), run, keep);
      return expired.some((snapshot) => snapshot.id === id) ? state.removeVolume(id) : null;
    },
    FEATURES.schedules,
  ),
};

/** A recovery may have lost a protection, a rename, a higher `keep` or the removal of a schedule. */
export function suspendPruning(state: State): void {
  for (const schedule of [...state.schedules.values()]) state.putSchedule({ ...schedule, pruningSuspended: true });
}

/** Returns the snapshot that a run has taken, among those of one volume. */
export function snapshotOfRun(snapshots: readonly VolumeRecord[], run: ScheduleRun): VolumeRecord | undefined {
  return snapshots.find(
    ({ scheduled }) => scheduled?.scheduleId === run.scheduleId && scheduled.startedAt === run.startedAt,
  );
}

/**
 * Returns the snapshots that a run may prune, given those of one volume in id order. There are none until the run has
 * taken its own. Renamed, trashed and doubtful snapshots are neither counted nor pruned.
 */
export function expiredSnapshots(snapshots: readonly VolumeRecord[], run: ScheduleRun, keep: number): VolumeRecord[] {
  const own = snapshots.filter(
    (record) =>
      record.scheduled?.scheduleId === run.scheduleId &&
      record.scheduled.name === record.name &&
      doubtOf(record) === null,
  );
  return snapshotOfRun(own, run) === undefined ? [] : own.slice(0, -keep).filter((record) => !record.protected);
}

function snapshotsOf(state: State, id: VolumeId): VolumeRecord[] {
  return state.indexes.byOrigin.ids(id).map((snapshotId) => state.volume(snapshotId)!.record);
}

function scheduleOf(state: State, scheduleId: string): Schedule {
  const schedule = state.schedules.get(scheduleId);
  if (schedule === undefined) throw refusal('not-found', 'the schedule was removed');
  return schedule;
}

/** Refuses the late commands of a previous leader once their run has ended. */
function runningSchedule(state: State, { scheduleId, startedAt }: ScheduleRun): Schedule {
  const schedule = scheduleOf(state, scheduleId);
  if (schedule.runningSince === startedAt) return schedule;
  throw refusal('conflict', `the run ${quote(startedAt)} of the schedule ${quote(schedule.name)} has ended`);
}
