/** Keeps the caches of a data process free of the previous content of healed blocks (ADR 37). */
import type { NodeStore, ObjectName } from '../../blocker/index.ts';
import type { ReadAheadBudget } from '../../volume/index.ts';

type Store = Pick<NodeStore, 'evict' | 'evictAll' | 'diskCache'>;

export class Healings {
  private readonly store: Store;
  private readonly readAhead: Pick<ReadAheadBudget, 'dropAll'>;
  private readonly clusterId: string;
  private stamp: string | null = null;

  constructor(store: Store, readAhead: Pick<ReadAheadBudget, 'dropAll'>, clusterId: string) {
    this.store = store;
    this.readAhead = readAhead;
    this.clusterId = clusterId;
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
