/** Runs GC cycles in the index process for the control process: one full scan and one scoped cycle at a time. */
import { ArchipelagoError, type Clock, type Log, RateLimiter, type VolumeId } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import type { CycleProgress, CycleRequest, GcResult, RemovalsResult } from '../../cluster/protocol.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { ClosedLogs, GcCycle } from '../../mapper/index.ts';
import type { GcCycleStart, Removal, VolumeRecord } from '../../registry/index.ts';

export interface GcRunsOptions {
  readonly store: BlockStore;
  readonly bootId: string;
  readonly own: (id: VolumeId) => Promise<unknown>;
  readonly config: NodeConfig['gc'];
  /** Returns all volumes and snapshots at a single registry index, which is no older than the call. */
  readonly records: () => Promise<readonly VolumeRecord[]>;
  /** Like `records`, but only for the scopes of the removals. */
  readonly scopeMembers: (removals: readonly Removal[]) => Promise<readonly VolumeRecord[]>;
  /** Resolves when the registry backup contains everything that was committed before the call. */
  readonly copied: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

export class GcRuns {
  private readonly options: GcRunsOptions;
  private readonly closed = new ClosedLogs();
  private readonly rateLimiter: RateLimiter;
  private current: GcCycle | null = null;
  private scoped: GcCycle | null = null;
  private scopedStartedAt = '';

  constructor(options: GcRunsOptions) {
    this.options = options;
    this.rateLimiter = new RateLimiter(options.clock, options.config.maxOperationsPerSecond);
  }

  /** Runs a full scan. Resolves when it has ended, even if it failed. */
  async collect(begun: CycleRequest): Promise<GcResult> {
    if (this.current) throw new ArchipelagoError('in-use', 'a GC cycle is already running on this node');
    const cycle = this.createCycle(begun, this.options.records);
    this.current = cycle;
    const result = await this.report(
      cycle,
      this.withClasses(begun, () => cycle.run()),
    );
    this.current = null;
    return result;
  }

  /** Runs a scoped cycle, like `collect`. */
  async collectRemovals(begun: CycleRequest, removals: readonly Removal[]): Promise<RemovalsResult> {
    if (this.scoped) throw new ArchipelagoError('in-use', 'a scoped GC cycle is already running on this node');
    const cycle = this.createCycle(begun, () => this.options.scopeMembers(removals));
    this.scoped = cycle;
    this.scopedStartedAt = new Date(this.options.clock.wallMs()).toISOString();
    const isScanMarking = () => this.current !== null && this.current.progress.phase !== 'sweeping';
    const running = this.withClasses(begun, () => cycle.runScoped(removals, isScanMarking));
    const result = await this.report(cycle, running, { removals: removals.length });
    this.scoped = null;
    return { ...result, isComplete: result.error === null && (await running) };
  }

  async scopeOwners(removals: readonly Removal[]): Promise<{ node: string; ids: VolumeId[] }[]> {
    const owned = (await this.options.scopeMembers(removals)).filter(({ owner }) => owner !== null);
    const byNode = Map.groupBy(owned, ({ owner }) => owner!.node);
    return Array.from(byNode, ([node, records]) => ({ node, ids: records.map(({ id }) => id) }));
  }

  private withClasses<Result>({ hasClasses }: CycleRequest, run: () => Promise<Result>): Promise<Result> {
    const { classes } = this.options.store;
    return hasClasses && classes?.isInUse === false ? classes.list().then(run) : run();
  }

  private createCycle(begun: GcCycleStart, records: GcRunsOptions['records']): GcCycle {
    const { store, bootId, copied: mayRemove, clock } = this.options;
    const { maxOperationsPerSecond, memoryBytes } = this.options.config;
    const { closed, rateLimiter } = this;
    const takeOver = (id: VolumeId) => this.takeOver(id);
    const limits = { maxOperationsPerSecond, rateLimiter, memoryBytes };
    return new GcCycle(begun, { store, bootId, closed, records, takeOver, mayRemove, clock, ...limits });
  }

  private async report(cycle: GcCycle, running: Promise<unknown>, details = {}): Promise<GcResult> {
    const { log } = this.options;
    const error = await running.then(
      () => null,
      (thrown: unknown) => ArchipelagoError.from(thrown, 'collection'),
    );
    const fields = { ...cycle.progress, ...details };
    if (error === null) log.info(fields, 'collected');
    else log.warn({ ...fields, code: error.code, error: error.message }, 'a GC cycle was aborted');
    const { freedObjects, freedBytes } = fields;
    return { freedObjects, freedBytes, seen: cycle.seen, error: error?.toBody() ?? null };
  }

  private async takeOver(id: VolumeId): Promise<void> {
    try {
      await this.options.own(id);
    } catch (error) {
      // Another node acquired the volume first, or the volume was removed.
      const { code } = ArchipelagoError.from(error, 'take over');
      if (code !== 'stale-epoch' && code !== 'not-found') throw error;
    }
  }

  stop(): void {
    this.current?.stop();
  }

  stopRemovals(): void {
    this.scoped?.stop();
  }

  get progress(): CycleProgress | null {
    const { current, scoped, scopedStartedAt } = this;
    return current?.progress ?? (scoped && { ...scoped.progress, scopedStartedAt });
  }
}
