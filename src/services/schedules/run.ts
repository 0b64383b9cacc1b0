/** One run of a schedule: its volumes and its outcome. Its steps are idempotent, so a new leader can repeat them. */
import type { JobControl } from '../../api/job.ts';
import { ArchipelagoError, abbreviate, forEachBounded, type Log, nextTurn, retryUntil } from '../../base/index.ts';
import { type ClusterAccess, hadNoEffect } from '../../cluster/cluster-access.ts';
import {
  latestStartOf,
  type Registry,
  type RunOutcome,
  type Schedule,
  type ScheduleRun,
  type VolumeRecord,
} from '../../registry/index.ts';
import { nextStartOf } from './cron.ts';

/** Leaves link credit and backup processes for other requests. */
const PARALLEL_VOLUMES = 2;
/** Outlasts the takeover of a failed owner's volumes. */
const RETRY = { timeoutMs: 30_000, intervalMs: 500 };
/** These limits keep the outcome within the size of a registry command. The log has every failure. */
const MAX_FAILURES = 10;
const MAX_ERROR_CHARACTERS = 400;

/** Records the start of a run, which the leader then performs. */
export function beginRun(cluster: ClusterAccess, schedule: Schedule): Promise<Schedule> {
  const run = { scheduleId: schedule.scheduleId, startedAt: nextStartOf(schedule, cluster.clock.wallMs()) };
  return cluster.propose({ type: 'beginRun', run, after: latestStartOf(schedule) });
}

/** Returns the volumes that have all labels of a schedule. */
export function volumesOf(registry: Registry, { labels }: Schedule): VolumeRecord[] {
  const { indexes } = registry;
  const count = ([key, value]: [string, string]) => indexes.byLabel(key).count(value);
  const [rarest, ...others] = Object.entries(labels).sort((a, b) => count(a) - count(b));
  return registry
    .byIds(indexes.byLabel(rarest![0]).ids(rarest![1]))
    .filter(({ kind, importer }) => kind === 'volume' && importer === null)
    .filter((volume) => others.every(([key, value]) => volume.labels[key] === value));
}

export class ScheduledRun {
  readonly cluster: ClusterAccess;
  readonly schedule: Schedule;
  readonly id: ScheduleRun;
  readonly signal: AbortSignal;
  readonly outcome = { succeeded: 0, failed: 0, pruned: 0, failures: [] as RunOutcome['failures'][number][] };
  private readonly job: JobControl;
  private readonly log: Log;
  private hasSkippedPruning = false;

  constructor(cluster: ClusterAccess, schedule: Schedule, job: JobControl, log: Log) {
    this.cluster = cluster;
    this.schedule = schedule;
    this.id = { scheduleId: schedule.scheduleId, startedAt: latestStartOf(schedule) };
    this.signal = job.signal;
    this.job = job;
    this.log = log;
  }

  /** Calls `work` for each volume, whether or not others fail. Returns the volumes for which it succeeded. */
  async forEachVolume(work: (volume: VolumeRecord) => Promise<unknown>): Promise<VolumeRecord[]> {
    const { registry } = this.cluster;
    const volumes = volumesOf(registry, this.schedule);
    const succeeded: VolumeRecord[] = [];
    const progress = { done: 0, total: volumes.length, unit: 'volumes' };
    this.job.progress = progress;
    await forEachBounded(volumes, PARALLEL_VOLUMES, async (volume) => {
      // The volumes that a previous leader has finished need no I/O, and must not block the event loop.
      await nextTurn();
      try {
        await this.retry(() => work(volume));
        this.outcome.succeeded = succeeded.push(volume);
      } catch (error) {
        this.signal.throwIfAborted();
        // A volume that was removed meanwhile no longer belongs to the schedule.
        if (registry.byId(volume.id) !== null) {
          this.outcome.failed++;
          this.recordFailure(volume.name, error);
        }
      }
      progress.done++;
    });
    return succeeded;
  }

  /** Returns the current settings. Throws if the run has ended, which a deposed leader may not have noticed. */
  async currentSchedule(): Promise<Schedule> {
    await this.cluster.barrier();
    const schedule = this.cluster.registry.schedules.get(this.id.scheduleId);
    if (schedule?.runningSince === this.id.startedAt) return schedule;
    throw new ArchipelagoError('cancelled', 'the run has already ended');
  }

  /** Returns what has expired under the current retention. While pruning is suspended, the run fails instead. */
  async expired<Item>(select: (keep: number) => Item[]): Promise<Item[]> {
    const { name, keep, pruningSuspended } = await this.currentSchedule();
    const items = select(keep);
    if (!pruningSuspended || items.length === 0) return items;
    if (!this.hasSkippedPruning) this.recordFailure(null, pruningSuspendedError(name, keep));
    this.hasSkippedPruning = true;
    return [];
  }

  /** Repeats a step while a node or the target is unavailable. A backup may run for hours before that happens. */
  async retry<Result>(step: () => Promise<Result>): Promise<Result> {
    const retryOn = (error: ArchipelagoError) => hadNoEffect(error) || error.code === 'timeout';
    this.signal.throwIfAborted();
    return step().catch((error: unknown) => {
      if (!retryOn(ArchipelagoError.from(error, 'retry'))) throw error;
      return retryUntil({ ...RETRY, clock: this.cluster.clock, retryOn, signal: this.signal }, step);
    });
  }

  /** `volume` is null for an error of the whole run. */
  recordFailure(volume: string | null, cause: unknown): void {
    const { code, message, hint } = ArchipelagoError.from(cause, 'running the schedule');
    this.log.warn({ schedule: this.schedule.name, volume, code, error: message, hint }, 'a scheduled run has an error');
    const shorten = (text: string) => abbreviate(text, MAX_ERROR_CHARACTERS);
    const { failures } = this.outcome;
    if (failures.length < MAX_FAILURES)
      failures.push({ volume, error: { code, message: shorten(message), hint: hint && shorten(hint) } });
  }
}

function pruningSuspendedError(name: string, keep: number): ArchipelagoError {
  return new ArchipelagoError(
    'conflict',
    'nothing was pruned: a recovery may have lost a protection or a newer retention',
    {
      hint: `protect the snapshots that you need, then run \`archipelago schedule update ${name} --keep ${keep}\``,
    },
  );
}
