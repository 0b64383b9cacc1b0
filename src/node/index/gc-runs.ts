/** Runs GC cycles in the index process, one at a time, at the request of the control process. */
import { ArchipelagoError, type Clock, type Log, type VolumeId } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { ClosedLogs, GcCycle, type GcProgress } from '../../mapper/index.ts';
import type { GcCycleStart, VolumeRecord } from '../../registry/index.ts';
import type { NodeConfig } from '../config.ts';
import type { GcResult } from '../protocol.ts';

export interface GcRunsOptions {
  readonly store: BlockStore;
  readonly bootId: string;
  readonly own: (id: VolumeId) => Promise<unknown>;
  readonly config: NodeConfig['gc'];
  /** Returns all volumes and snapshots at a single registry index, which is no older than the call. */
  readonly records: () => Promise<readonly VolumeRecord[]>;
  /** Resolves when the registry backup contains everything that was committed before the call. */
  readonly copied: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

export class GcRuns {
  private readonly options: GcRunsOptions;
  private readonly closed = new ClosedLogs();
  private current: GcCycle | null = null;

  constructor(options: GcRunsOptions) {
    this.options = options;
  }

  /** Resolves when the cycle has ended, even if it failed. */
  async collect(begun: GcCycleStart): Promise<GcResult> {
    if (this.current) throw new ArchipelagoError('in-use', 'a GC cycle is already running on this node');
    const { store, bootId, records, copied: mayRemove, clock, log } = this.options;
    const { maxOperationsPerSecond, memoryBytes } = this.options.config;
    const takeOver = (id: VolumeId) => this.takeOver(id);
    const gcCycle = new GcCycle(begun, {
      store,
      bootId,
      closed: this.closed,
      records,
      takeOver,
      mayRemove,
      clock,
      maxOperationsPerSecond,
      memoryBytes,
    });
    this.current = gcCycle;
    let error: ArchipelagoError | null = null;
    try {
      await gcCycle.run();
    } catch (thrown) {
      error = ArchipelagoError.from(thrown, 'collection');
    }
    this.current = null;
    const { freedObjects, freedBytes } = gcCycle.progress;
    if (error === null) log.info({ ...gcCycle.progress }, 'collected');
    else log.warn({ ...gcCycle.progress, code: error.code, error: error.message }, 'a GC cycle was aborted');
    return { freedObjects, freedBytes, seen: gcCycle.seen, error: error?.toBody() ?? null };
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

  get progress(): GcProgress | null {
    return this.current?.progress ?? null;
  }
}
