/** Keeps a data process from serving damaged blocks, and its caches free of their content after a healing (ADR 37). */
import type { NodeStore, ObjectName } from '../../blocker/index.ts';
import type { ReadAheadBudget } from '../../volume/index.ts';
import { DamagedObjects } from './damaged-objects.ts';

type Store = Pick<NodeStore, 'evict' | 'evictAll' | 'diskCache'>;

export class Healings {
  readonly damaged = new DamagedObjects();
  private readonly store: Store;
  private readonly readAhead: Pick<ReadAheadBudget, 'dropAll'>;
  private readonly clusterId: string;
  private stamp: string | null = null;

  constructor(store: Store, readAhead: Pick<ReadAheadBudget, 'dropAll'>, clusterId: string) {
    this.store = store;
    this.readAhead = readAhead;
    this.clusterId = clusterId;
  }

  /** Prefetched data is dropped, because it may be that of the block. */
  setDamaged(block: ObjectName, isDamaged: boolean): void {
    this.damaged.set(block, isDamaged);
    if (isDamaged) this.readAhead.dropAll();
  }

  replaceDamaged(blocks: readonly ObjectName[]): void {
    this.damaged.replace(blocks);
    if (blocks.length > 0) this.readAhead.dropAll();
  }

  /** Without a name, any block object may have been healed. */
  evict(name?: ObjectName): void {
    if (name === undefined) this.store.evictAll?.();
    else this.store.evict?.(name);
    this.readAhead.dropAll();
  }

  /** All blocks that were healed up to this stamp must have been evicted. */
  setStamp(stamp: string): void {
    this.stamp = stamp;
    this.store.diskCache?.setStamp(`${this.clusterId}/${stamp}`);
  }

  /** The registry has skipped to a state with this stamp, without notices of the changes in between. */
  skipTo(stamp: string): void {
    if (stamp !== this.stamp) this.evict();
    this.setStamp(stamp);
  }
}
