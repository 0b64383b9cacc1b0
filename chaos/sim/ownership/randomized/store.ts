/**
 * The store of a data process, in simulated time. In-flight operations of a paused process land when it resumes,
 * however late. Those of a crashed process land completely, partly or not at all.
 */
import type { Epoch, VolumeId } from '../../../../src/base/index.ts';
import type { Takeover } from '../../../../src/blocker/store.ts';
import type { Host } from '../../host.ts';
import type { SimDisk } from '../../volume/disk.ts';
import type { Operation, OperationKind } from '../../volume/operation.ts';
import { SimStore } from '../../volume/store.ts';

export interface StoreConditions {
  usualMs: number;
  slowChance: number;
  slowMs: number;
  /** The kind of operation that may be slow, or null for all kinds. */
  slowKind: OperationKind | null;
  /** The CPU time of a takeover. */
  takeoverMs: number;
}

export class TimedStore extends SimStore {
  /** The number of slow operations so far. */
  slow = 0;
  private readonly host: Host;
  private readonly conditions: StoreConditions;
  private readonly pending = new Set<Operation>();

  constructor(disk: SimDisk, seed: number, host: Host, conditions: StoreConditions) {
    super(disk, seed);
    this.host = host;
    this.conditions = conditions;
  }

  override start(operation: Operation): void {
    if (this.dead) return;
    this.pending.add(operation);
    this.host.in(this.durationMs(operation), () => {
      if (this.pending.delete(operation)) operation.run();
    });
  }

  override takeOver(volume: VolumeId, epoch: Epoch, clean: boolean): Promise<Takeover> {
    this.host.compute(this.conditions.takeoverMs);
    return super.takeOver(volume, epoch, clean);
  }

  override die(): void {
    this.dead = true;
    for (const { die } of this.pending) die();
    this.pending.clear();
  }

  private durationMs({ kind }: Operation): number {
    const { usualMs, slowChance, slowMs, slowKind } = this.conditions;
    if (slowChance === 0 || (slowKind !== null && kind !== slowKind) || !this.prng.chance(slowChance))
      return usualMs * (0.2 + 1.6 * this.prng.unit());
    this.slow++;
    return slowMs * this.prng.unit();
  }
}
