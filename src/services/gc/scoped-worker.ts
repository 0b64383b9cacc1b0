/**
 * Starts the scoped GC cycles that follow removals. They run on the Raft leader, one at a time, and do not wait for
 * a full scan. The removal records are in the registry, so a new leader continues with them.
 */

import { type Job, type JobControl, onAbort, startJob } from '../../api/jobs/job.ts';
import { ArchipelagoError, supports, type Timer } from '../../base/index.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import type { RemovalsResult } from '../../cluster/protocol.ts';
import type { RegistryChange, Removal } from '../../registry/index.ts';
import { CHECKPOINTS_MS, type GcWorkerOptions, leadershipLost, recordable, SOON_MS } from './options.ts';

/** The removals of one cycle. They share its marking, its wait for the registry backup and its command. */
const MAX_BATCH = 256;
/** After this many cycles in a row have failed, a full scan takes over their removals. */
const MAX_ATTEMPTS = 3;

export class ScopedGcWorker implements LeaderWorker {
  readonly name = 'scoped-gc';
  /** A volume that the registry lacks may share the blocks of a removed one. */
  readonly duringRecovery = 'pauses';
  /** A cycle reports no progress. */
  readonly stallMs = 3_600_000;
  /** The number of block objects and pages that scoped cycles on this node have examined. */
  seen = 0;
  private readonly options: GcWorkerOptions;
  private tenure: Tenure | null = null;
  private cycle: Job<unknown> | null = null;
  private timer: Timer | null = null;
  private failures = 0;

  constructor(options: GcWorkerOptions) {
    this.options = options;
  }

  lead(tenure: Tenure): void {
    this.tenure = tenure;
    onAbort(tenure.signal, () => {
      this.timer?.cancel();
      this.timer = null;
      this.cycle?.cancel(leadershipLost(this.options.node));
    });
    this.plan();
  }

  registryChanged({ kind }: RegistryChange): void {
    if (kind === 'collection') this.plan();
  }

  private plan(delayMs = SOON_MS): void {
    if (this.cycle !== null || this.timer !== null || !this.isDue) return;
    this.timer = this.options.clock.setTimer(delayMs, () => {
      this.timer = null;
      void this.run();
    });
  }

  private get isDue(): boolean {
    const { registry, config } = this.options;
    return this.tenure?.isActive === true && config.gc.intervalMs > 0 && registry.removals.size > 0;
  }

  private async run(): Promise<void> {
    if (!this.isDue) return;
    const { registry, jobs, log } = this.options;
    const { tenure } = this;
    const removals: Removal[] = [];
    for (const removal of registry.removals.values()) if (removals.push(removal) === MAX_BATCH) break;
    const cycle = startJob('gc', null, (job) => this.runCycle(removals, job));
    this.cycle = cycle;
    void tenure?.track(cycle.result);
    const id = jobs.add(cycle, { caller: null, role: 'operator' });
    let delayMs = removals.length === MAX_BATCH ? 0 : SOON_MS;
    await cycle.result.then(
      () => tenure?.succeeded(),
      (error: unknown) => {
        delayMs = SOON_MS;
        if (cycle.signal.aborted) return;
        tenure?.failed(error);
        log.warn({ job: id, error: String(error) }, 'a GC cycle failed; another one will follow');
      },
    );
    this.cycle = null;
    this.plan(delayMs);
  }

  private async runCycle(removals: readonly Removal[], job: JobControl) {
    const { node, propose, livenessEpoch } = this.options;
    if (livenessEpoch() === null) throw new ArchipelagoError('unavailable', 'the data process is starting');
    const startedAt = this.now();
    // A cycle that ends its process counts as an attempt too, or it would be repeated forever.
    const { freedObjects, freedBytes, seen, isComplete, error } = await this.collect(removals, job).catch(failedResult);
    this.seen += seen;
    job.progress = { done: seen, total: null, unit: 'objects' };
    const failure = error === null ? null : (job.signal.reason ?? ArchipelagoError.fromBody(error));
    if (failure !== null && failure.code !== 'cancelled') await this.recordFailure(removals.length, failure);
    const isRetried = failure?.code === 'unavailable' && ++this.failures < MAX_ATTEMPTS;
    if (failure !== null && (isRetried || !this.tenure?.isActive)) throw failure;
    this.failures = 0;
    const ended = isComplete ? 'complete' : 'partial';
    const { cycle } = await propose<'finishRemovals'>({
      type: 'finishRemovals',
      ids: removals.map(({ id }) => id),
      outcome: failure === null ? ended : failure.code === 'cancelled' ? 'cancelled' : 'failed',
      node,
      startedAt,
      finishedAt: this.now(),
      freedObjects,
      freedBytes,
    });
    if (failure !== null) throw failure;
    return { cycle, freedObjects, freedBytes };
  }

  private async recordFailure(removals: number, failure: ArchipelagoError): Promise<void> {
    const { node, registry, propose } = this.options;
    if (!this.tenure?.isActive || !supports(registry.level, 'scopedGcFailures')) return;
    const error = recordable(failure.toBody());
    await propose<'failRemovals'>({ type: 'failRemovals', node, finishedAt: this.now(), removals, error });
  }

  private async collect(removals: readonly Removal[], { signal }: JobControl): Promise<RemovalsResult> {
    const { request, registry, links } = this.options;
    const owners = await request('scopeOwners', { removals });
    // The cycle does not depend on the checkpoints. It only frees less without those of a node.
    await Promise.allSettled(
      owners.map(({ node, ids }) => links().call(node, 'checkpointForGc', { timeoutMs: CHECKPOINTS_MS, ids })),
    );
    signal.throwIfAborted();
    // If the call fails, the data process has exited, and its cycle has ended with it.
    const stop = () => void request('stopRemovals', {}).catch(() => undefined);
    onAbort(signal, stop);
    const { nextGeneration, nextVolumeId } = registry;
    const begun = { cycle: registry.collection().cycle + 1, nextGeneration, nextVolumeId };
    try {
      return await request('collectRemovals', { begun: { ...begun, hasClasses: registry.classes.size > 0 }, removals });
    } finally {
      signal.removeEventListener('abort', stop);
    }
  }

  private now(): string {
    return new Date(this.options.clock.wallMs()).toISOString();
  }
}

function failedResult(cause: unknown): RemovalsResult {
  const error = ArchipelagoError.from(cause, 'a GC cycle').toBody();
  return { freedObjects: 0, freedBytes: 0, seen: 0, isComplete: false, error };
}
