/** What the phases of one GC cycle share: its options, its progress and its rate limit. */
import { ArchipelagoError, type Clock, pause, RateLimiter, type VolumeId } from '../../base/index.ts';
import type { BlockStore, CollectedKind, ObjectName } from '../../blocker/index.ts';
import type { FreedSpace, GcCycleStart, SweepPosition, VolumeRecord } from '../../registry/index.ts';
import type { ClosedLogs } from './closed-logs.ts';

/** Cost of reading or removing one log, in operations. */
export const LOG_OPERATIONS = 4;
/** Concurrent removals. */
const REMOVALS = 16;

export interface GcOptions {
  readonly store: BlockStore;
  /** The boot id that volume owners on this node use. */
  readonly bootId: string;
  /** Logs that earlier cycles have read. */
  readonly closed: ClosedLogs;
  /** Returns all volumes and snapshots at a single registry index, which is no older than the call. */
  readonly records: () => Promise<readonly VolumeRecord[]>;
  /** Triggers the takeover of a volume whose last owner died before it took over the log. */
  readonly takeOver: (id: VolumeId) => Promise<void>;
  /**
   * Resolves once the registry backup in the store has caught up with `records`, so that a restore cannot refer to
   * swept blocks.
   */
  readonly mayRemove: () => Promise<void>;
  readonly clock: Clock;
  readonly maxOperationsPerSecond: number;
  /** Enforces `maxOperationsPerSecond` for concurrent cycles together. Without it the cycle has its own limit. */
  readonly rateLimiter?: RateLimiter;
  /** Memory for the set of reachable ids. If the set does not fit, the cycle makes several passes. */
  readonly memoryBytes: number;
}

export interface GcProgress extends FreedSpace {
  readonly cycle: number;
  readonly phase: 'marking' | 'waiting' | 'sweeping';
  /** Starts at 1. */
  readonly pass: number;
  /** Volumes and snapshots whose maps were read in this pass, and their total. */
  readonly volumesRead: number;
  readonly volumes: number;
  readonly pagesRead: number;
  /** Block objects and pages listed in this pass. */
  readonly listed: number;
  /** Set once a full scan could be resumed. */
  readonly position?: SweepPosition;
}

export class CycleContext {
  readonly begun: GcCycleStart;
  readonly options: GcOptions;
  counts = { phase: 'marking' as GcProgress['phase'], pass: 0, volumesRead: 0, volumes: 0, pagesRead: 0, listed: 0 };
  /** Block objects and pages examined in all passes. */
  seen = 0;
  position: SweepPosition | null = null;
  private readonly rateLimiter: RateLimiter;
  private stopped = false;
  private freedObjects = 0;
  private freedBytes = 0;

  constructor(begun: GcCycleStart, options: GcOptions) {
    this.begun = begun;
    this.options = options;
    this.rateLimiter = options.rateLimiter ?? new RateLimiter(options.clock, options.maxOperationsPerSecond);
  }

  get progress(): GcProgress {
    const { freedObjects, freedBytes, position } = this;
    return { cycle: this.begun.cycle, ...this.counts, freedObjects, freedBytes, ...(position && { position }) };
  }

  /** Aborts the cycle at its next step. */
  stop(): void {
    this.stopped = true;
  }

  beginPass(): void {
    this.counts = { phase: 'marking', pass: this.counts.pass + 1, volumesRead: 0, volumes: 0, pagesRead: 0, listed: 0 };
  }

  countExamined(names: number): void {
    this.counts.listed += names;
    this.seen += names;
  }

  /** Removes the names in batches, in their order. */
  async remove(kind: CollectedKind, names: readonly ObjectName[]): Promise<void> {
    for (let at = 0; at < names.length; at += REMOVALS) {
      const batch = names.slice(at, at + REMOVALS);
      await this.take(batch.length);
      const { count, bytes } = await this.options.store.remove(kind, batch);
      this.freedObjects += count;
      this.freedBytes += bytes;
    }
  }

  async removeLog(id: VolumeId): Promise<void> {
    await this.take(LOG_OPERATIONS);
    await this.options.store.removeLog(id);
    this.freedObjects++;
  }

  async take(operations: number): Promise<void> {
    await this.rateLimiter.take(operations);
    this.expectRunning();
  }

  async pause(delayMs: number): Promise<void> {
    await pause(this.options.clock, delayMs);
    this.expectRunning();
  }

  private expectRunning(): void {
    if (!this.stopped) return;
    throw new ArchipelagoError('unavailable', `cycle ${this.begun.cycle} was stopped`, {
      hint: 'another node takes over garbage collection',
    });
  }
}
