/**
 * Runs the full scans of garbage collection, one at a time. A deposed leader stops its scan,
 * and its successor resumes it. It is harmless if both run for a while. `ScopedGcWorker` has the scoped cycles.
 */

import { isDeepStrictEqual } from 'node:util';
import type { GcView } from '../../api/gc.ts';
import { type Job, type JobControl, onAbort, startJob } from '../../api/jobs/job.ts';
import { ArchipelagoError, type ErrorBody, hasReason, type LivenessEpoch, type Timer } from '../../base/index.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import type { GcResult } from '../../cluster/protocol.ts';
import { repeatUntil } from '../../daemon/tasks.ts';
import type { GcCycleStart, RegistryChange } from '../../registry/index.ts';
import { CHECKPOINTS_MS, type GcWorkerOptions, leadershipLost, recordable, SOON_MS } from './options.ts';
import { type EventCounts, ScanBaseline } from './scan-baseline.ts';

/** A scan that no client or removal depends on waits this many times as long as the previous scan took. */
const REST_FACTOR = 10;
/** A scan records its position at this interval. */
const POSITION_MS = 5000;
const SPACE_CHECK_MS = 30_000;
/** The store is low on space if less than this share of it is free. */
const LOW_SPACE = 0.05;
/** The delay before the retry of an interrupted cycle doubles up to this limit. */
const MAX_RETRY_MS = 30_000;
/** A start of the data process that takes longer counts as the failure of a cycle. */
const MAX_START_MS = 30_000;

export class GcWorker implements LeaderWorker {
  readonly name = 'gc';
  /** A scan would delete the data of the volumes that the registry lacks. */
  readonly duringRecovery = 'pauses';
  readonly stallMs = 5 * 60_000;
  /** The number of block objects and pages that full scans on this node have examined. */
  seen = 0;
  /** The number of periodic scans that this node has skipped. */
  skippedTotal = 0;
  /** The periodic scans that this leader has skipped since its last scan. */
  skipped: NonNullable<GcView['skipped']> | null = null;
  private readonly options: GcWorkerOptions;
  private readonly baseline: ScanBaseline;
  private restUntilMs = 0;
  private spaceTimer: Timer | null = null;
  private isCheckingSpace = false;
  private tenure: Tenure | null = null;
  private cycle: Job<unknown> | null = null;
  /** A client is waiting for a cycle. */
  private urgent = false;
  private timer: Timer | null = null;
  private dueMs = Number.POSITIVE_INFINITY;
  /** The consecutive cycles that have ended without a result from the index process, and when the first began. */
  private interruptions: { readonly count: number; readonly sinceMs: number } | null = null;

  constructor(options: GcWorkerOptions) {
    this.options = options;
    this.baseline = new ScanBaseline(options);
  }

  lead(tenure: Tenure): void {
    this.tenure = tenure;
    onAbort(tenure.signal, () => this.suspend());
    this.plan();
    const { registry, config } = this.options;
    // The previous leader may have recorded the end of its process, and then lost the leadership before its retry.
    if (registry.collection().last?.error?.code === 'timeout' && config.gc.intervalMs > 0) this.wake(SOON_MS);
    this.watchSpace();
  }

  registryChanged(change: RegistryChange): void {
    this.baseline.registryChanged(change);
    if (change.kind === 'collection' && this.tenure?.isActive && this.cycle === null) this.plan();
  }

  /** Starts a cycle as soon as none is running. Throws `unavailable` unless this node is the leader. */
  collectNow(): void {
    if (!this.tenure?.isActive)
      throw new ArchipelagoError('unavailable', `node ${this.options.node} is not the leader`, {
        hint: 'send the request to the leader',
      });
    this.urgent = true;
    if (this.cycle === null) this.plan();
  }

  private suspend(): void {
    this.cancel();
    this.spaceTimer?.cancel();
    this.baseline.invalidate();
    this.skipped = null;
    this.urgent = false;
    this.interruptions = null;
    this.cycle?.cancel(leadershipLost(this.options.node));
  }

  private plan(): void {
    const { cycle, wanted, running, hasLeftovers } = this.options.registry.collection();
    const { intervalMs } = this.options.config.gc;
    // A recorded cycle of a previous leader or of a crashed data process is ended only by the next cycle.
    if (this.urgent) this.wake(0);
    else if (running !== null || (wanted > cycle && intervalMs > 0)) this.wake(SOON_MS);
    else if (intervalMs > 0) this.wake(hasLeftovers ? this.restMs() : intervalMs);
  }

  private restMs(): number {
    const { clock, config } = this.options;
    return Math.min(config.gc.intervalMs, Math.max(SOON_MS, this.restUntilMs - clock.nowMs()));
  }

  /** Scans more often while the store is low on space: no removal frees overwritten blocks or deleted objects. */
  private watchSpace(): void {
    const { clock, config } = this.options;
    if (config.gc.intervalMs === 0) return;
    this.spaceTimer = clock.setTimer(SPACE_CHECK_MS, () => {
      this.watchSpace();
      if (!this.isCheckingSpace) void this.checkSpace();
    });
  }

  private async checkSpace(): Promise<void> {
    const { request } = this.options;
    this.isCheckingSpace = true;
    // A store that does not respond cannot be collected either.
    const status = await request('storeStatus', {}).catch(() => null);
    this.isCheckingSpace = false;
    if (status === null || !this.tenure?.isActive || this.cycle !== null) return;
    const isLow = ({ usedBytes, availableBytes }: Record<'usedBytes' | 'availableBytes', number | null>) =>
      availableBytes !== null && availableBytes < ((usedBytes ?? 0) + availableBytes) * LOW_SPACE;
    if (!(status.classes?.some(isLow) ?? isLow(status))) return;
    // The end of a scan also closes the descriptors that keep the space of deleted files.
    this.baseline.invalidate();
    this.wake(this.restMs());
  }

  /** Schedules a cycle after `delayMs`, unless one is due earlier. */
  private wake(delayMs: number): void {
    const { clock } = this.options;
    const dueMs = clock.nowMs() + delayMs;
    if (dueMs >= this.dueMs) return;
    this.cancel();
    this.dueMs = dueMs;
    this.timer = clock.setTimer(delayMs, () => {
      this.dueMs = Number.POSITIVE_INFINITY;
      void (this.baseline.mayHold && !this.urgent ? this.skipOrRun() : this.run());
    });
  }

  private cancel(): void {
    this.timer?.cancel();
    this.timer = null;
    this.dueMs = Number.POSITIVE_INFINITY;
  }

  private async skipOrRun(): Promise<void> {
    const { tenure } = this;
    const counts = await this.requestCheckpoints();
    if (!tenure?.isActive) return;
    if (!this.baseline.holds(counts)) return this.run();
    if (this.skipped === null) this.options.log.info({}, 'skipping periodic GC scans until something changes');
    this.skipped = { scans: (this.skipped?.scans ?? 0) + 1, lastAt: this.now() };
    this.skippedTotal++;
    tenure.succeeded();
    this.plan();
  }

  private async run(): Promise<void> {
    const { tenure } = this;
    if (!tenure?.isActive || this.cycle !== null) return;
    this.urgent = false;
    this.skipped = null;
    this.baseline.beginScan();
    const { clock } = this.options;
    const startedMs = clock.nowMs();
    let hasResult = false;
    const cycle = startJob('gc', null, async (job) => {
      const { error, ...result } = await this.runCycle(job);
      hasResult = true;
      if (error !== null) throw job.signal.reason ?? ArchipelagoError.fromBody(error);
      tenure.succeeded();
      return result;
    });
    this.cycle = cycle;
    const id = this.options.jobs.add(cycle, { caller: null, role: 'operator' });
    await tenure.track(cycle.result).catch((error: unknown) => {
      if (!cycle.signal.aborted) tenure.failed(error);
      if (!hasResult && error !== cycle.signal.reason)
        this.options.log.warn({ job: id, error: String(error) }, 'a GC cycle failed; another one will follow');
    });
    this.cycle = null;
    this.restUntilMs = clock.nowMs() + (clock.nowMs() - startedMs) * REST_FACTOR;
    if (!this.tenure?.isActive) return;
    this.plan();
    const { count = 0, sinceMs = startedMs } = this.interruptions ?? {};
    this.interruptions = hasResult ? null : { count: count + 1, sinceMs };
    if (!hasResult) this.wake(Math.min(SOON_MS * 2 ** count, MAX_RETRY_MS));
  }

  private async runCycle(job: JobControl) {
    const livenessEpoch = this.options.livenessEpoch();
    if (livenessEpoch === null) throw await this.failWithoutProcess();
    const begun = await this.begin(livenessEpoch);
    const counts = await this.requestCheckpoints();
    const { freedObjects, freedBytes, seen, error } = await this.collect(begun, job);
    // A resumed scan has swept the first part of the store with older marks.
    if (error === null && begun.position === undefined) this.baseline.completeScan(counts);
    this.seen += seen;
    const { cycle } = begun;
    const recorded = error !== null && job.signal.aborted ? job.signal.reason.toBody() : error;
    // The next cycle records the end of one that a deposed leader has stopped.
    if (this.tenure?.isActive) await this.finish(cycle, recorded, { freedObjects, freedBytes });
    return { cycle, freedObjects, freedBytes, error };
  }

  private begin(livenessEpoch: LivenessEpoch): Promise<GcCycleStart> {
    const { node, propose } = this.options;
    return propose<'beginCollection'>({ type: 'beginCollection', node, livenessEpoch, startedAt: this.now() });
  }

  private finish(cycle: number, error: ErrorBody | null, freed = { freedObjects: 0, freedBytes: 0 }) {
    return this.options.propose<'finishCollection'>({
      type: 'finishCollection',
      cycle,
      finishedAt: this.now(),
      ...freed,
      error: error && recordable(error),
    });
  }

  /** Returns the error of a cycle that has no data process. It is recorded once the start is overdue. */
  private async failWithoutProcess(): Promise<ArchipelagoError> {
    const { node, registry, clock } = this.options;
    const record = registry.node(node);
    const waitedMs = clock.nowMs() - (this.interruptions?.sinceMs ?? clock.nowMs());
    if (record === null || waitedMs < MAX_START_MS)
      return new ArchipelagoError('unavailable', 'the data process is starting');
    const error = new ArchipelagoError('unavailable', `the data process of node ${node} does not complete its start`, {
      hint: 'see `archipelago health`, and the log of the node',
    });
    await this.finish((await this.begin(record.livenessEpoch)).cycle, error.toBody());
    return error;
  }

  /** A cycle that has saved a new position has not failed: the next attempt continues it. */
  private async recordInterruption(begun: GcCycleStart, error: unknown): Promise<void> {
    const { running } = this.options.registry.collection();
    if (this.tenure?.isActive && running?.cycle === begun.cycle && isDeepStrictEqual(running.position, begun.position))
      await this.finish(begun.cycle, ArchipelagoError.from(error, 'a GC cycle').toBody());
  }

  private async collect(begun: GcCycleStart, job: JobControl): Promise<GcResult> {
    const { request, clock, propose, hang } = this.options;
    const { signal } = job;
    if (signal.aborted) return { freedObjects: 0, freedBytes: 0, seen: 0, error: signal.reason.toBody() };
    const ended = new AbortController();
    // If either call fails, the data process has exited, and its cycle has ended with it.
    const stop = () => void request('stopCollecting', {}).catch(() => undefined);
    onAbort(signal, stop);
    let positionDueMs = clock.nowMs() + POSITION_MS;
    let previous: unknown = null;
    void repeatUntil(ended.signal, clock, async () => {
      // The scan does not depend on its progress.
      const progress = await request('collection', {}).catch(() => null);
      if (progress === null || ended.signal.aborted) return;
      if (!isDeepStrictEqual(progress, previous)) this.tenure?.progressed();
      previous = progress;
      const { phase, volumesRead, volumes, listed, position } = progress;
      job.progress =
        phase === 'sweeping'
          ? { done: listed, total: null, unit: 'objects', phase }
          : { done: volumesRead, total: volumes, unit: 'volumes', phase };
      if (position === undefined || clock.nowMs() < positionDueMs) return;
      positionDueMs = clock.nowMs() + POSITION_MS;
      // Without this record, a successor only repeats more of the sweep.
      await propose<'advanceCollection'>({ type: 'advanceCollection', cycle: begun.cycle, position }).catch(
        () => undefined,
      );
    });
    try {
      const run = () => request('collect', { ...begun, hasClasses: this.options.registry.classes.size > 0 });
      const result = await (hang?.guard(run) ?? run());
      job.progress = { done: result.seen, total: null, unit: 'objects' };
      return result;
    } catch (error) {
      // A process that resumes would continue the cycle, and refuse the next one.
      if (hasReason(error, 'hung-in-flight')) stop();
      await this.recordInterruption(begun, signal.reason ?? error);
      throw error;
    } finally {
      ended.abort();
      signal.removeEventListener('abort', stop);
    }
  }

  private requestCheckpoints(): Promise<EventCounts> {
    const { registry, links } = this.options;
    const request = async (node: string) =>
      (await links().call(node, 'checkpointForGc', { timeoutMs: CHECKPOINTS_MS })).garbageEvents;
    // The cycle does not depend on the checkpoints. It only frees less without those of a node.
    return Promise.all(registry.nodes().map(({ name, alive }) => (alive ? request(name).catch(() => null) : null)));
  }

  private now(): string {
    return new Date(this.options.clock.wallMs()).toISOString();
  }
}
