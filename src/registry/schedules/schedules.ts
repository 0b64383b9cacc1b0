/**
 * Schedules for snapshots and backups, and their runs. The leader evaluates the cron expressions; the commands ensure
 * that a run starts once, takes one snapshot of each volume, and prunes only snapshots of its own schedule.
 */
import { z } from 'zod';
import { PAST_FEATURES, type VolumeId, wasEnabled } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal, update, volumeOf } from '../lookup.ts';
import { checkTime, quote } from '../names.ts';
import { counter, errorBody, scheduleRun, time, type VolumeRecord, volumeId, volumeRecord } from '../records.ts';
import type { State } from '../state.ts';
import { doubtOf } from '../volumes/doubt.ts';
import { groupSnapshotCommands } from '../volumes/group-snapshots.ts';
import { volumeCommands } from '../volumes/volumes.ts';
import {
  backupDamage,
  latestStartOf,
  optionalSetting,
  retention,
  runOutcome,
  type Schedule,
  type ScheduleDefinition,
  type ScheduleRun,
  scheduleDefinition,
  scheduleRecord,
  scheduleSettings,
} from './records.ts';
import { checkSettings, withSettings } from './settings.ts';

/** It is a rule of the command, so a change needs a feature level. */
const MAX_SCHEDULES = 256;
const SCHEDULE_ID = /^[0-9a-f]{16}$/;
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;
const RETENTION_SETTINGS = retention.keyof().options;
const scheduleId = z.string();

export const scheduleCommands = {
  createSchedule: command(
    { schedule: scheduleDefinition },
    scheduleRecord,
    (state, { schedule }) => {
      checkNewSchedule(state.schedules, schedule);
      return state.putSchedule({ ...schedule, runningSince: null, last: null, lastSuccessAt: null });
    },
    PAST_FEATURES.schedules,
  ),

  /** The form of `changeSchedule` below level 5. Null leaves a setting unchanged. */
  updateSchedule: command(
    { scheduleId, cron: z.string().nullable(), keep: z.int().min(1).nullable() },
    scheduleRecord,
    (state, { scheduleId, cron, keep }) => {
      const schedule = scheduleOf(state, scheduleId);
      const { pruningSuspended: _, ...confirmed } = schedule;
      return state.putSchedule({ ...(keep === null ? schedule : { ...confirmed, keep }), cron: cron ?? schedule.cron });
    },
    PAST_FEATURES.schedules,
  ),

  /** The schedule keeps its id, so it still prunes what it has made. */
  changeSchedule: command(
    { scheduleId, set: scheduleSettings, clear: z.array(optionalSetting) },
    scheduleRecord,
    (state, { scheduleId, set, clear }) => state.putSchedule(withSettings(scheduleOf(state, scheduleId), set, clear)),
    PAST_FEATURES.scheduleOptions,
  ),

  pauseSchedule: command(
    { scheduleId },
    scheduleRecord,
    (state, { scheduleId }) => {
      const schedule = scheduleOf(state, scheduleId);
      // The operator's pause outlasts the confirmation of a recovery.
      const { awaitsConfirmation, ...rest } = schedule;
      return schedule.paused && !awaitsConfirmation ? schedule : state.putSchedule({ ...rest, paused: true });
    },
    PAST_FEATURES.scheduleOptions,
  ),

  /** For a schedule that a recovery has paused, it also confirms the retention. */
  resumeSchedule: command(
    { scheduleId, resumedAt: time },
    scheduleRecord,
    (state, { scheduleId, resumedAt }) => {
      const { paused, awaitsConfirmation, ...schedule } = scheduleOf(state, scheduleId);
      checkTime(resumedAt);
      if (awaitsConfirmation) delete schedule.pruningSuspended;
      return paused ? state.putSchedule({ ...schedule, resumedAt }) : schedule;
    },
    PAST_FEATURES.scheduleOptions,
  ),

  removeSchedule: command(
    { scheduleId },
    scheduleRecord,
    (state, { scheduleId }) => state.removeSchedule(keepAcceptedPromotions(state, scheduleOf(state, scheduleId))),
    PAST_FEATURES.schedules,
  ),

  /** `after` is the latest start in the proposer's registry, so only one of two leaders starts a run that is due. */
  beginRun: command(
    { run: scheduleRun, after: time, startedBy: z.string().exactOptional() },
    scheduleRecord,
    (state, { run, after, startedBy }) =>
      state.putSchedule({ ...withRun(state, run, after), ...(startedBy !== undefined && { startedBy }) }),
    PAST_FEATURES.schedules,
  ),

  /** Like `beginRun`, for a backup run that no operator waits for. It may omit slow groups. */
  beginAutomaticRun: command(
    { run: scheduleRun, after: time },
    scheduleRecord,
    (state, { run, after }) => state.putSchedule({ ...withRun(state, run, after), isAutomatic: true }),
    PAST_FEATURES.backgroundBackups,
  ),

  finishRun: command(
    { run: scheduleRun, finishedAt: time, outcome: runOutcome },
    scheduleRecord,
    (state, { run, finishedAt, outcome }) => {
      const {
        resumedAt: _,
        isAutomatic: _isAutomatic,
        startedBy: _startedBy,
        ...schedule
      } = runningSchedule(state, run);
      checkTime(finishedAt);
      // A sweep may have ended during a run that only passes on the verification of its start.
      const isPassedOn = outcome.verification?.at !== run.startedAt && schedule.verifyDays !== 0;
      const verification = wasEnabled(state.level, 'backgroundBackups') && isPassedOn && schedule.last?.verification;
      return state.putSchedule({
        ...schedule,
        runningSince: null,
        last: { startedAt: run.startedAt, finishedAt, ...outcome, ...(verification && { verification }) },
        lastSuccessAt: outcome.failures.length === 0 && !outcome.busy ? finishedAt : schedule.lastSuccessAt,
      });
    },
    PAST_FEATURES.schedules,
  ),

  /** Records a sweep that continues after its run, or its end. `errors` is null once it has succeeded. */
  recordSweep: command(
    {
      run: scheduleRun,
      targetId: z.string(),
      errors: z.array(errorBody).nullable(),
      pruned: counter,
      verification: runOutcome.shape.verification.unwrap().nullable(),
    },
    scheduleRecord,
    (state, { run: { scheduleId, startedAt }, targetId, errors, pruned, verification }) => {
      const schedule = scheduleOf(state, scheduleId);
      checkTime(startedAt);
      if (schedule.target?.id !== targetId) return schedule;
      const { unfinishedSweep: _, last, ...rest } = schedule;
      const total = last?.startedAt === startedAt && Math.min(last.pruned + pruned, Number.MAX_SAFE_INTEGER);
      return state.putSchedule({
        ...rest,
        last: last && { ...last, ...(total && { pruned: total }), ...(verification && { verification }) },
        ...(errors && { unfinishedSweep: { targetId, startedAt, errors } }),
      });
    },
    PAST_FEATURES.backgroundBackups,
  ),

  /** Amends the verification of the last run. It has no effect if that was of another target. */
  recordBackupDamage: command(
    { scheduleId, damage: backupDamage },
    scheduleRecord,
    (state, { scheduleId, damage }) => {
      const schedule = scheduleOf(state, scheduleId);
      const { last } = schedule;
      if (last?.verification?.targetId !== damage.targetId) return schedule;
      return state.putSchedule({ ...schedule, last: { ...last, verification: { ...last.verification, ...damage } } });
    },
    PAST_FEATURES.scheduleOptions,
  ),

  /** Like `snapshot`. The same command records the run, so no crash leaves a snapshot without its schedule. */
  scheduledSnapshot: command(
    { ...volumeCommands.snapshot.fields, run: scheduleRun },
    volumeRecord,
    (state, { run, ...fields }, term) => {
      runningSchedule(state, run);
      refuseSecondSnapshot(state, fields.id, run);
      return markScheduled(state, volumeCommands.snapshot.execute(state, fields, term), run);
    },
    PAST_FEATURES.schedules,
  ),

  scheduledGroup: command(
    { ...groupSnapshotCommands.snapshotGroup.fields, run: scheduleRun },
    z.array(volumeRecord),
    (state, { run, ...fields }, term) => {
      runningSchedule(state, run);
      for (const { id } of fields.members) refuseSecondSnapshot(state, id, run);
      const snapshots = groupSnapshotCommands.snapshotGroup.execute(state, fields, term);
      return snapshots.map((snapshot) => markScheduled(state, snapshot, run));
    },
    PAST_FEATURES.scheduleOptions,
  ),

  /** The form of `pruneSnapshots` below level 5. It removes nothing until the run has taken its own snapshot. */
  pruneSnapshot: command(
    { id: volumeId, run: scheduleRun },
    volumeRecord.nullable(),
    (state, { id, run }) => {
      const schedule = runningSchedule(state, run);
      // The proposer has not seen these rules.
      if (schedule.keepDaily || schedule.keepWeekly || schedule.keepMonthly) return null;
      const hasOwn = snapshotOfRun(siblingsOf(state, schedule, id), run) !== undefined;
      return hasOwn && isPrunable(state, schedule, id) ? state.removeVolume(id) : null;
    },
    PAST_FEATURES.schedules,
  ),

  /**
   * Removes the snapshots of a group permanently, all or none. The leader applies the calendar rules, because nodes may
   * have different time zone data. The command checks everything else, and that those rules are still current.
   */
  pruneSnapshots: command(
    { ids: z.array(volumeId), run: scheduleRun, retention },
    z.array(volumeRecord),
    (state, { ids, run, retention: applied }) => {
      const schedule = runningSchedule(state, run);
      if (RETENTION_SETTINGS.some((name) => schedule[name] !== applied[name])) return [];
      if (!ids.every((id) => isPrunable(state, schedule, id))) return [];
      return Array.from(new Set(ids), (id) => state.removeVolume(id));
    },
    PAST_FEATURES.scheduleOptions,
  ),
};

export function checkNewSchedule(schedules: ReadonlyMap<string, Schedule>, schedule: ScheduleDefinition): void {
  const { name } = schedule;
  if (!NAME.test(name)) throw refusal('invalid-argument', `${quote(name)} is not a valid schedule name`);
  if (!SCHEDULE_ID.test(schedule.scheduleId)) throw refusal('invalid-argument', 'the schedule id is malformed');
  checkSettings(schedule);
  checkTime(schedule.createdAt);
  if (schedules.has(schedule.scheduleId) || [...schedules.values()].some((other) => other.name === name))
    throw refusal('exists', `the schedule ${quote(name)} already exists`, 'choose another name');
  if (schedules.size >= MAX_SCHEDULES) {
    const hint = 'remove one with `archipelago schedule rm`';
    throw refusal('conflict', `the cluster has ${MAX_SCHEDULES} schedules, which is the limit`, hint);
  }
}

/** Copies them to the entries that outlast the schedule, and returns it. */
export function keepAcceptedPromotions(state: State, schedule: Schedule): Schedule {
  if (wasEnabled(state.level, 'knownPromotions'))
    for (const promotion of schedule.promotions ?? []) if (promotion.isAccepted) state.putPromotion(promotion);
  return schedule;
}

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

/** Returns the snapshots to which a retention applies. Renamed, trashed and doubtful ones neither count nor expire. */
export function snapshotsOfSchedule(snapshots: readonly VolumeRecord[], scheduleId: string): VolumeRecord[] {
  return snapshots.filter(
    (record) =>
      record.scheduled?.scheduleId === scheduleId && record.scheduled.name === record.name && doubtOf(record) === null,
  );
}

function withRun(state: State, run: ScheduleRun, after: string): Schedule {
  const schedule = scheduleOf(state, run.scheduleId);
  checkTime(run.startedAt);
  if (schedule.paused) {
    const hint = `check its retention, then run \`archipelago schedule resume ${schedule.name}\``;
    throw refusal('conflict', `the schedule ${quote(schedule.name)} is paused`, hint);
  }
  if (schedule.runningSince !== null || latestStartOf(schedule) !== after) {
    const hint = '`archipelago schedule ls` shows its state';
    throw refusal('in-use', `another run of the schedule ${quote(schedule.name)} has started`, hint);
  }
  return { ...schedule, runningSince: run.startedAt };
}

function isPrunable(state: State, schedule: Schedule, id: VolumeId): boolean {
  const { pruningSuspended, paused, keep = 1 } = schedule;
  if (pruningSuspended || paused) return false;
  const older = siblingsOf(state, schedule, id).slice(0, -keep);
  return older.some((record) => record.id === id && !record.protected);
}

/** Returns the schedule's snapshots of the same volume as a given snapshot, in id order. */
function siblingsOf(state: State, { scheduleId }: Schedule, id: VolumeId): VolumeRecord[] {
  const originId = state.volume(id)?.record.originId;
  return originId == null ? [] : snapshotsOfSchedule(snapshotsOf(state, originId), scheduleId);
}

function refuseSecondSnapshot(state: State, id: VolumeId, run: ScheduleRun): void {
  const taken = snapshotOfRun(snapshotsOf(state, id), run);
  if (taken !== undefined) throw refusal('exists', `this run has already taken the snapshot ${quote(taken.name)}`);
}

function markScheduled(state: State, { id, name }: VolumeRecord, run: ScheduleRun): VolumeRecord {
  return update(state, volumeOf(state, id), { scheduled: { ...run, name } });
}

function snapshotsOf(state: State, id: VolumeId): VolumeRecord[] {
  return state.indexes.byOrigin.ids(id).map((snapshotId) => state.volume(snapshotId)!.record);
}

export function scheduleOf(state: State, scheduleId: string): Schedule {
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
