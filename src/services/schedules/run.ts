/** One run of a schedule: its volumes and its outcome. Its steps are idempotent, so a new leader can repeat them. */
import type { JobControl } from '../../api/jobs/job.ts';
import { retentionFlags } from '../../api/text/schedules.ts';
import { isTransient, RETRY } from '../../backup/site/driver.ts';
import {
  ArchipelagoError,
  abbreviate,
  type ErrorBody,
  forEachBounded,
  type Log,
  nextTurn,
  retryUntil,
} from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import {
  latestStartOf,
  type RunOutcome,
  type Schedule,
  type ScheduleRun,
  type VolumeRecord,
} from '../../registry/index.ts';
import { nextStartOf } from './cron.ts';
import { pruningAwaitsRestore } from './incomplete-restore.ts';
import { lostNamesError } from './reused-names.ts';
import { findSplitGroups } from './selection.ts';

/** Leaves link credit for other requests. */
const PARALLEL_VOLUMES = 2;
/** These limits keep the outcome within the size of a registry command. The log has every failure. */
export const MAX_FAILURES = 10;
const MAX_ERROR_CHARACTERS = 400;

export type StartCommand = { type: 'beginRun'; startedBy?: string } | { type: 'beginAutomaticRun' };

/** Records the start of a run, which the leader then performs. */
export function beginRun(
  cluster: ClusterAccess,
  schedule: Schedule,
  command: StartCommand = { type: 'beginRun' },
): Promise<Schedule> {
  const run = { scheduleId: schedule.scheduleId, startedAt: nextStartOf(schedule, cluster.clock.wallMs()) };
  return cluster.propose({ ...command, run, after: latestStartOf(schedule) });
}

/** Returns the current settings. Throws if the run has ended, which a deposed leader may not have noticed. */
export async function currentSchedule(cluster: ClusterAccess, run: ScheduleRun): Promise<Schedule> {
  await cluster.barrier();
  const schedule = cluster.registry.schedules.get(run.scheduleId);
  if (schedule?.runningSince === run.startedAt) return schedule;
  throw new ArchipelagoError('cancelled', 'the run has already ended');
}

export function hasSameTarget({ target: a }: Schedule, { target: b }: Schedule): boolean {
  return a?.location === b?.location && a?.id === b?.id;
}

export const targetChanged = () =>
  new ArchipelagoError('unavailable', 'the target of the schedule has changed', {
    hint: 'the run continues as a new job',
  });

export const scheduleRemoved = () => new ArchipelagoError('cancelled', 'the schedule was removed');

export class ScheduledRun {
  readonly cluster: ClusterAccess;
  readonly schedule: Schedule;
  readonly id: ScheduleRun;
  readonly signal: AbortSignal;
  readonly outcome: { -readonly [Field in keyof RunOutcome]: RunOutcome[Field] };
  /** The earlier outcome of this run, if it is being repeated. */
  readonly repeated: RunOutcome | null;
  readonly job: JobControl;
  /** Resolves when this leader has recorded the outcome, or has given up. */
  readonly ended = Promise.withResolvers<void>();
  /** Set while the run waits for its backup target. */
  outage: { readonly error: string; readonly sinceMs: number } | null = null;
  private readonly log: Log;
  private hasSkippedPruning = false;

  constructor(cluster: ClusterAccess, schedule: Schedule, job: JobControl, log: Log) {
    this.cluster = cluster;
    this.schedule = schedule;
    this.id = { scheduleId: schedule.scheduleId, startedAt: latestStartOf(schedule) };
    const { last } = schedule;
    const { bases, verification, noncurrentVersions } = last ?? {};
    // Even a run that fails at once must pass these on.
    const carried = {
      ...(bases && { bases }),
      ...(verification && { verification }),
      ...(noncurrentVersions && { noncurrentVersions }),
    };
    this.outcome = { succeeded: 0, failed: 0, pruned: 0, failures: [], ...carried };
    this.repeated = last?.startedAt === this.id.startedAt ? last : null;
    this.signal = job.signal;
    this.job = job;
    this.log = log;
  }

  /** The record as it is now. */
  get current(): Schedule {
    return this.cluster.registry.schedules.get(this.id.scheduleId) ?? this.schedule;
  }

  /** Null ends the outage. */
  recordOutage(error: string | null): void {
    this.outage = error === null ? null : { error, sinceMs: this.outage?.sinceMs ?? this.cluster.clock.nowMs() };
  }

  /** Calls `work` for each group of volumes, whether or not others fail. */
  async forEachGroup(groups: readonly VolumeRecord[][], work: (group: VolumeRecord[]) => Promise<unknown>) {
    const { registry } = this.cluster;
    const progress = { done: 0, total: groups.flat().length, unit: 'volumes' };
    this.job.progress = progress;
    await forEachBounded(groups, PARALLEL_VOLUMES, async (group) => {
      // The volumes that a previous leader has finished need no I/O, and must not block the event loop.
      await nextTurn();
      // A volume that was removed meanwhile no longer belongs to the schedule.
      const remaining = () => group.filter(({ id }) => registry.byId(id) !== null);
      try {
        await this.retry(() => work(group));
        this.outcome.succeeded += remaining().length;
      } catch (error) {
        this.signal.throwIfAborted();
        for (const { name } of remaining()) {
          this.outcome.failed++;
          this.recordFailure(name, error);
        }
      }
      progress.done += group.length;
    });
  }

  /** Returns what has expired under the current retention. While pruning is suspended, the run fails instead. */
  async expired<Item>(select: (schedule: Schedule) => Item[]): Promise<Item[]> {
    const schedule = await currentSchedule(this.cluster, this.id);
    const items = schedule.paused ? [] : select(schedule);
    if (!schedule.pruningSuspended || items.length === 0) return items;
    this.skipPruning();
    return [];
  }

  /** The volumes of a split group are still captured, but the run fails. */
  checkGroups(volumes: readonly VolumeRecord[]): void {
    const split = findSplitGroups(volumes, this.schedule.groupBy);
    if (split !== null) this.recordFailure(split.volume, split.error);
  }

  /** One failure stands for all names, so that it hides no error of a volume. */
  recordLostNames(names: readonly string[]): void {
    if (names.length > 0) this.recordFailure(names[0]!, lostNamesError(this.schedule, names));
  }

  skipPruning(): void {
    if (!this.hasSkippedPruning) this.recordFailure(null, pruningSuspendedError(this.schedule));
    this.hasSkippedPruning = true;
  }

  /** Repeats a step while a node is unavailable. The time counts from the first failure. */
  async retry<Result>(step: () => Promise<Result>): Promise<Result> {
    this.signal.throwIfAborted();
    return step().catch((error: unknown) => {
      if (!isTransient(ArchipelagoError.from(error, 'retry'))) throw error;
      return retryUntil({ ...RETRY, clock: this.cluster.clock, retryOn: isTransient, signal: this.signal }, step);
    });
  }

  /** `volume` is null for an error of the whole run. */
  recordFailure(volume: string | null, cause: unknown): void {
    const { code, message, hint } = ArchipelagoError.from(cause, 'running the schedule');
    this.log.warn({ schedule: this.schedule.name, volume, code, error: message, hint }, 'a scheduled run has an error');
    const { failures } = this.outcome;
    // An error of the whole run, such as its cancellation, decides whether the run is repeated.
    if (failures.length === MAX_FAILURES && volume !== null) return;
    const error = shortenError({ code, message, hint });
    this.outcome.failures = [...failures.slice(0, MAX_FAILURES - 1), { volume, error }];
  }
}

export function shortenError({ code, message, hint }: ErrorBody): ErrorBody {
  const shorten = (text: string) => abbreviate(text, MAX_ERROR_CHARACTERS);
  return { code, message: shorten(message), hint: hint && shorten(hint) };
}

export function pruningSuspendedError(schedule: Schedule): ArchipelagoError {
  if (schedule.target !== null && !schedule.pruningSuspended) return pruningAwaitsRestore();
  const command = `archipelago schedule update ${schedule.name} ${retentionFlags(schedule)}`;
  return new ArchipelagoError(
    'conflict',
    'nothing was pruned: a recovery may have lost a protection or a newer retention',
    {
      hint: `protect the snapshots that you need, then run \`${command}\``,
    },
  );
}
