/**
 * Runs the scrub that the registry records, and starts the periodic ones. Only the Raft leader does this. It records
 * the progress of a run, from which the next leader continues.
 */

import { type Job, type JobControl, onAbort, startJob } from '../../api/jobs/job.ts';
import {
  ArchipelagoError,
  abbreviate,
  type Clock,
  type Log,
  pause,
  type Timer,
  type VolumeId,
} from '../../base/index.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import type { Propose } from '../../cluster/proposing.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type RunJob, STORE_WATCHDOG } from '../../daemon/job/run.ts';
import type { JobTable } from '../../gateway/admin/job-table.ts';
import type { DamageCommand } from '../../objects/index.ts';
import type { Registry, RegistryChange, ScrubProgress } from '../../registry/index.ts';
import { SCRUB_JOB } from './methods.ts';

/** How often the progress is recorded. An operator who has requested the run is watching it. */
const RECORD_MS = { requested: 2000, periodic: 60_000 };
/** A failure is recorded after this many attempts. The node may have been starting. */
const ATTEMPTS = 3;
const ATTEMPT_PAUSE_MS = 1000;
/** The time until a stalled run is tried again. */
const RETRY_MS = 5 * 60_000;
/** The wall clock may be set, so the due time is computed again at this interval. */
const PLAN_MS = 60_000;
/** A smaller difference between the clocks of two leaders starts no run. */
const MAX_SKEW_MS = 60 * 60_000;
const VOLUMES_AT_ONCE = 200;
const MAX_MESSAGE_LENGTH = 500;

export interface ScrubWorkerOptions {
  readonly propose: Propose;
  readonly jobs: Pick<JobTable, 'add'>;
  readonly config: NodeConfig;
  readonly registry: Registry;
  /** Resolves when this node has applied everything that was committed before the call. */
  readonly barrier: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
  readonly runJob: RunJob;
}

/** Returns the wall-clock time of the next periodic run, or null. Without an object index nothing can be verified. */
export function nextScrubMs(registry: Registry, { intervalMs }: NodeConfig['scrub'], nowMs: number): number | null {
  const { running, last, canceledAt } = registry.scrub();
  const since = canceledAt ?? last?.finishedAt ?? registry.table()?.createdAt;
  if (running !== null || since === undefined || intervalMs === 0) return null;
  // A clock that was ahead has hidden the age of the last run. The next run replaces its time.
  return Date.parse(since) > nowMs + MAX_SKEW_MS ? nowMs : Date.parse(since) + intervalMs;
}

const adoptionPending = () =>
  new ArchipelagoError('conflict', 'the registry may lack objects and snapshots after a recovery', {
    hint: 'run `archipelago gc adopt` first',
  });

export class ScrubWorker implements LeaderWorker {
  readonly name = 'scrub';
  readonly duringRecovery = { failsWith: adoptionPending };
  /** The watchdog of the job process normally ends a stall sooner. */
  readonly stallMs = 15 * 60_000;
  private readonly options: ScrubWorkerOptions;
  private tenure: Tenure | null = null;
  /** `run` is null while the job proposes a periodic run. */
  private active: { readonly run: number | null; readonly job: Job<unknown> } | null = null;
  private timer: Timer | null = null;
  private retryAtMs = 0;

  constructor(options: ScrubWorkerOptions) {
    this.options = options;
  }

  lead(tenure: Tenure): void {
    this.tenure = tenure;
    onAbort(tenure.signal, () => this.plan());
    this.plan();
  }

  registryChanged(change: RegistryChange): void {
    const isNewIndex = change.kind === 'volume' && change.volume.kind === 'table' && change.previous === null;
    if (isNewIndex || change.kind === 'scrub' || change.kind === 'reset') this.plan();
  }

  private plan(): void {
    const { registry, config, clock, propose } = this.options;
    const { run, running } = registry.scrub();
    this.timer?.cancel();
    if (this.active !== null) {
      // The end of the job calls this method again.
      if (!this.tenure?.isActive || running === null || this.active.run !== run)
        this.active.job.cancel(this.endReason());
      return;
    }
    if (!this.tenure?.isActive) return;
    const dueMs = nextScrubMs(registry, config.scrub, clock.wallMs()) ?? Number.POSITIVE_INFINITY;
    const stalledMs = running?.error ? this.retryAtMs - clock.nowMs() : 0;
    const delayMs = running === null ? dueMs - clock.wallMs() : stalledMs;
    if (delayMs > 0) this.timer = clock.setTimer(Math.min(delayMs, PLAN_MS), () => this.plan());
    else if (running === null)
      this.start(null, () => propose({ type: 'beginScrub', startedAt: this.now(), isPeriodic: true }));
    else this.start(run, (job) => this.continueRun(run, running, job));
  }

  /** Returns why the active run must no longer continue on this node. */
  private endReason(): ArchipelagoError {
    const { run, running } = this.options.registry.scrub();
    if (!this.tenure?.isActive)
      return new ArchipelagoError('unavailable', 'the node of this job is no longer the leader', {
        hint: 'the scrub continues as a new job of the next leader',
      });
    return new ArchipelagoError(
      'cancelled',
      `the scrub was ${running === null ? 'cancelled' : `replaced by scrub ${run}`}`,
    );
  }

  private start(run: number | null, work: (job: JobControl) => Promise<unknown>): void {
    const { clock, log, jobs } = this.options;
    const { tenure } = this;
    const job = startJob('scrub', null, work);
    this.active = { run, job };
    void tenure?.track(job.result);
    if (run !== null) jobs.add(job, { caller: null, role: 'operator' });
    void job.result
      .then(
        () => {
          if (run !== null) tenure?.succeeded();
        },
        async (error: unknown) => {
          if (!job.signal.aborted) {
            tenure?.failed(error);
            log.warn({ run, error: String(error) }, 'the scrub was interrupted');
          }
          // A stalled run has its own delay.
          if (!this.options.registry.scrub().running?.error) await pause(clock, ATTEMPT_PAUSE_MS, job.signal);
        },
      )
      .then(() => {
        this.active = null;
        this.plan();
      });
  }

  private async continueRun(
    run: number,
    recorded: { progress: ScrubProgress; isPeriodic: boolean },
    job: JobControl,
  ): Promise<unknown> {
    const { signal } = job;
    const { config, propose, clock, log, runJob } = this.options;
    const everyMs = recorded.isPeriodic ? RECORD_MS.periodic : RECORD_MS.requested;
    let { progress } = recorded;
    let recordAtMs = clock.nowMs() + everyMs;
    const recordsIds = this.options.registry.scrub().running?.nextVolumeId !== undefined;
    let recording: Promise<unknown> | null = null;
    const scrubbed = (reported: ScrubProgress) => {
      progress = reported;
      this.tenure?.progressed();
      job.progress = { done: reported.findings.bytes, total: null, unit: 'bytes' };
      if (recording !== null || clock.nowMs() < recordAtMs) return;
      recordAtMs = clock.nowMs() + everyMs;
      // It fails only if the run has ended, which also ends this job.
      recording = Promise.allSettled([propose({ type: 'recordScrub', run, progress, error: null })]).then(() => {
        recording = null;
      });
    };
    const handlers = {
      scrubbed,
      volumes: ({ from }: { from: VolumeId }) => this.volumes(from),
      damageEntries: () => this.options.registry.damageEntries(),
      changeDamage: (command: DamageCommand) => propose<DamageCommand['type']>(command),
    };
    const jobOptions = { ...STORE_WATCHDOG, handlers, clock, signal };
    for (let attempt = 1; !signal.aborted; attempt++) {
      const outcome = await this.hasIndex()
        .then((hasIndex) => runJob(SCRUB_JOB, { config, from: progress, hasIndex, recordsIds }, jobOptions))
        .catch((error: unknown) => ArchipelagoError.from(error, 'scrubbing'));
      await recording;
      if (signal.aborted) break;
      if (!(outcome instanceof ArchipelagoError)) {
        job.commit();
        job.progress = { done: outcome.bytes, total: null, unit: 'bytes' };
        await propose({ type: 'finishScrub', run, finishedAt: this.now(), findings: outcome });
        return { run, ...findingsView(outcome) };
      }
      if (attempt === ATTEMPTS) {
        log.error({ run, error: outcome.message }, 'the scrub is stalled, and will be continued later');
        this.retryAtMs = clock.nowMs() + RETRY_MS;
        const error = { ...outcome.toBody(), message: abbreviate(outcome.message, MAX_MESSAGE_LENGTH) };
        await propose({ type: 'recordScrub', run, progress, error });
        if (!signal.aborted) throw outcome;
      }
      await pause(clock, ATTEMPT_PAUSE_MS, signal);
    }
    // A cancellation of the job must reach the registry, or this or the next leader would continue the run.
    const latest = this.options.registry.scrub();
    if (signal.reason.code === 'cancelled' && latest.run === run && latest.running !== null)
      await propose({ type: 'cancelScrub', run, canceledAt: this.now() });
    throw signal.reason;
  }

  private async hasIndex(): Promise<boolean> {
    const { registry, barrier } = this.options;
    await barrier();
    this.tenure?.admitRun();
    return registry.table() !== null;
  }

  private async volumes(from: VolumeId) {
    await this.options.barrier();
    return this.options.registry.recordsById((from - 1) as VolumeId, VOLUMES_AT_ONCE);
  }

  private now(): string {
    return new Date(this.options.clock.wallMs()).toISOString();
  }
}

export function findingsView(findings: ScrubProgress['findings']) {
  const damaged = findings.damaged.map(({ volumeId: _, ...item }) => item);
  return { ok: findings.damagedCount === 0, ...findings, damaged };
}
