/**
 * Schedules the scoped GC cycles that follow removals. They run on the Raft leader, one at a time, and do not wait for
 * a full scan. The removal records are in the registry, so a new leader continues with them.
 */
import { type Job, type JobControl, onAbort, startJob } from '../../api/job.ts';
import { ArchipelagoError, type Timer } from '../../base/index.ts';
import type { RemovalsResult } from '../../cluster/protocol.ts';
import type { Removal } from '../../registry/index.ts';
import { CHECKPOINTS_MS, type GcScheduleOptions, SOON_MS } from './options.ts';

/** The removals of one cycle. They share its marking, its wait for the registry backup and its command. */
const MAX_BATCH = 256;
/** After this many cycles in a row have failed, a full scan takes over their removals. */
const MAX_ATTEMPTS = 3;

export class RemovalSchedule {
  /** The number of block objects and pages that scoped cycles on this node have examined. */
  seen = 0;
  private readonly options: GcScheduleOptions;
  private leading = false;
  private cycle: Job<unknown> | null = null;
  private timer: Timer | null = null;
  private failures = 0;

  constructor(options: GcScheduleOptions) {
    this.options = options;
  }

  leaderChanged(isLeader: boolean): void {
    this.leading = isLeader;
    this.plan();
    if (isLeader) return;
    this.timer?.cancel();
    this.timer = null;
    const hint = 'the next leader starts another cycle';
    this.cycle?.cancel(
      new ArchipelagoError('unavailable', `node ${this.options.node} is no longer the leader`, { hint }),
    );
  }

  /** Must be called when the removal records or the GC record change. */
  plan(delayMs = SOON_MS): void {
    if (this.cycle !== null || this.timer !== null || !this.isDue) return;
    this.timer = this.options.clock.setTimer(delayMs, () => {
      this.timer = null;
      void this.run();
    });
  }

  private get isDue(): boolean {
    const { registry, config } = this.options;
    return this.leading && config.intervalMs > 0 && registry.removals.size > 0 && !registry.collection().suspended;
  }

  private async run(): Promise<void> {
    if (!this.isDue) return;
    const { registry, jobs, log } = this.options;
    const removals: Removal[] = [];
    for (const removal of registry.removals.values()) if (removals.push(removal) === MAX_BATCH) break;
    const cycle = startJob('gc', null, (job) => this.runCycle(removals, job));
    this.cycle = cycle;
    const id = jobs.add(cycle, { caller: null, role: 'operator' });
    let delayMs = removals.length === MAX_BATCH ? 0 : SOON_MS;
    await cycle.result.catch((error: unknown) => {
      delayMs = SOON_MS;
      if (!cycle.signal.aborted)
        log.warn({ job: id, error: String(error) }, 'a GC cycle failed; another one will follow');
    });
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
    const isRetried = failure?.code === 'unavailable' && ++this.failures < MAX_ATTEMPTS;
    if (failure !== null && (isRetried || !this.leading)) throw failure;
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
      return await request('collectRemovals', { begun, removals });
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
