/**
 * Schedules garbage collection. It runs on the Raft leader, one cycle at a time. A deposed leader stops its cycle, and
 * its successor starts a new one. It is harmless if both run for a while.
 */

import { type Job, type JobControl, onAbort, startJob } from '../../../api/job.ts';
import {
  ArchipelagoError,
  type Clock,
  type ErrorBody,
  type LivenessEpoch,
  type Log,
  type Timer,
} from '../../../base/index.ts';
import type { JobTable } from '../../../gateway/admin/job-table.ts';
import type { Command, CommandValues, GcCycleStart, Registry } from '../../../registry/index.ts';
import type { Caller } from '../../../rpc/index.ts';
import type { NodeConfig } from '../../config.ts';
import type { DataMethods, GcResult } from '../../protocol.ts';
import { repeatUntil } from '../../tasks.ts';
import type { ClusterLinks } from '../cluster-links.ts';

/** The delay after a removal, which others often follow, and before the retry of an unfinished cycle. */
const SOON_MS = 3000;
/** The time for the checkpoints before a cycle. It is shorter than the timeout of the call. */
const CHECKPOINTS_MS = 8000;
/** Older nodes lack the error code `cancelled`, and would apply a record that contains it differently. */
const CANCELLED_LEVEL = 4;

export interface GcScheduleOptions {
  readonly node: string;
  readonly config: NodeConfig['gc'];
  readonly registry: Registry;
  /** This node's liveness epoch; null while its data process is starting. */
  readonly livenessEpoch: () => LivenessEpoch | null;
  /** Calls this node's data process. */
  readonly request: Caller<DataMethods>;
  readonly links: () => Pick<ClusterLinks, 'call'>;
  readonly propose: <Type extends Command['type']>(
    command: Extract<Command, { type: Type }>,
  ) => Promise<CommandValues[Type]>;
  readonly jobs: Pick<JobTable, 'add'>;
  readonly clock: Clock;
  readonly log: Log;
}

export class GcSchedule {
  private readonly options: GcScheduleOptions;
  /** The number of block objects and pages that cycles on this node have examined. */
  seen = 0;
  private leading = false;
  private cycle: Job<unknown> | null = null;
  /** A client is waiting for a cycle. */
  private urgent = false;
  private timer: Timer | null = null;
  private dueMs = Number.POSITIVE_INFINITY;

  constructor(options: GcScheduleOptions) {
    this.options = options;
  }

  leaderChanged(isLeader: boolean): void {
    if (isLeader === this.leading) return;
    this.leading = isLeader;
    if (isLeader) this.plan();
    else this.suspend();
  }

  /** Must be called when the GC record in the registry changes. */
  changed(): void {
    if (this.leading && this.cycle === null) this.plan();
  }

  /** Starts a cycle as soon as none is running. Throws `unavailable` unless this node is the leader. */
  collectNow(): void {
    if (!this.leading)
      throw new ArchipelagoError('unavailable', `node ${this.options.node} is not the leader`, {
        hint: 'send the request to the leader',
      });
    this.urgent = true;
    if (this.cycle === null) this.plan();
  }

  stop(): void {
    this.leading = false;
    this.suspend();
  }

  private suspend(): void {
    this.cancel();
    this.urgent = false;
    const hint = 'the next leader starts another cycle';
    this.cycle?.cancel(
      new ArchipelagoError('unavailable', `node ${this.options.node} is no longer the leader`, { hint }),
    );
  }

  private plan(): void {
    const { cycle, wanted, running, suspended } = this.options.registry.collection();
    if (suspended) return;
    const { intervalMs } = this.options.config;
    // A recorded cycle of a previous leader or of a crashed data process is ended only by the next cycle.
    if (this.urgent) this.wake(0);
    else if (running !== null || (wanted > cycle && intervalMs > 0)) this.wake(SOON_MS);
    else if (intervalMs > 0) this.wake(intervalMs);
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
      void this.run();
    });
  }

  private cancel(): void {
    this.timer?.cancel();
    this.timer = null;
    this.dueMs = Number.POSITIVE_INFINITY;
  }

  private async run(): Promise<void> {
    if (!this.leading || this.cycle !== null) return;
    this.urgent = false;
    let isRecorded = false;
    const cycle = startJob('gc', null, async (job) => {
      const { error, ...result } = await this.runCycle(job);
      isRecorded = true;
      if (error !== null) throw job.signal.reason ?? ArchipelagoError.fromBody(error);
      return result;
    });
    this.cycle = cycle;
    const id = this.options.jobs.add(cycle, { caller: null, role: 'operator' });
    await cycle.result.catch((error: unknown) => {
      if (!isRecorded && error !== cycle.signal.reason)
        this.options.log.warn({ job: id, error: String(error) }, 'a GC cycle failed; another one will follow');
    });
    this.cycle = null;
    if (!this.leading) return;
    this.plan();
    if (!isRecorded) this.wake(SOON_MS);
  }

  private async runCycle(job: JobControl) {
    const { node, propose, livenessEpoch: current } = this.options;
    const livenessEpoch = current();
    if (livenessEpoch === null) throw new ArchipelagoError('unavailable', 'the data process is starting');
    const begun: GcCycleStart = await propose<'beginCollection'>({
      type: 'beginCollection',
      node,
      livenessEpoch,
      startedAt: this.now(),
    });
    const { freedObjects, freedBytes, seen, error } = await this.collect(begun, job);
    this.seen += seen;
    const { cycle } = begun;
    const recorded = error !== null && job.signal.aborted ? this.recordable(job.signal.reason) : error;
    // The next cycle records the end of one that a deposed leader has stopped.
    if (this.leading)
      await propose<'finishCollection'>({
        type: 'finishCollection',
        cycle,
        finishedAt: this.now(),
        freedObjects,
        freedBytes,
        error: recorded,
      });
    return { cycle, freedObjects, freedBytes, error };
  }

  private async collect(begun: GcCycleStart, job: JobControl): Promise<GcResult> {
    const { request, clock } = this.options;
    const { signal } = job;
    await this.requestCheckpoints();
    if (signal.aborted) return { freedObjects: 0, freedBytes: 0, seen: 0, error: signal.reason.toBody() };
    const ended = new AbortController();
    // If either call fails, the data process has exited, and its cycle has ended with it.
    const stop = () => void request('stopCollecting', {}).catch(() => undefined);
    onAbort(signal, stop);
    void repeatUntil(ended.signal, clock, async () => {
      // The progress is only displayed.
      const progress = await request('collection', {}).catch(() => null);
      if (progress === null || ended.signal.aborted) return;
      const { phase, volumesRead, volumes, listed } = progress;
      job.progress =
        phase === 'sweeping'
          ? { done: listed, total: null, unit: 'objects', phase }
          : { done: volumesRead, total: volumes, unit: 'volumes', phase };
    });
    try {
      const result = await request('collect', begun);
      job.progress = { done: result.seen, total: null, unit: 'objects' };
      return result;
    } finally {
      ended.abort();
      signal.removeEventListener('abort', stop);
    }
  }

  private recordable(reason: ArchipelagoError): ErrorBody {
    const isKnown = reason.code !== 'cancelled' || this.options.registry.level >= CANCELLED_LEVEL;
    return { ...reason.toBody(), ...(!isKnown && { code: 'conflict' }) };
  }

  private async requestCheckpoints(): Promise<void> {
    const { registry, links } = this.options;
    const nodes = registry.nodes().filter(({ alive }) => alive);
    // The cycle does not depend on the checkpoints. It only frees less without those of a node.
    await Promise.allSettled(
      nodes.map(({ name }) => links().call(name, 'checkpointForGc', { timeoutMs: CHECKPOINTS_MS })),
    );
  }

  private now(): string {
    return new Date(this.options.clock.wallMs()).toISOString();
  }
}
