/** A node's process that can own the object index. Its lease expires by its own clock. */
import { ArchipelagoError, type LivenessEpoch, silentLog } from '../../../src/base/index.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import type { IndexCalls } from '../../../src/objects/calls.ts';
import { IndexOwner } from '../../../src/objects/index/index-owner.ts';
import { type Command, LATEST_LEVEL, type VolumeRecord } from '../../../src/registry/index.ts';
import { Lease } from '../../../src/volume/lease.ts';
import { ManualClock } from '../manual-clock.ts';
import type { SimRegistry } from '../volume/registry.ts';
import type { SteppedStore, StorageBackend } from '../volume/setting.ts';

/** Later than the end of any run. */
const LEASE_END_MS = 1e12;
/** How long a response waits for the renewal of an expired lease. */
const HOLD_MS = 10_000;

export class OwnerProcess {
  readonly node: string;
  readonly store: SteppedStore;
  readonly clock = new ManualClock();
  readonly owner: IndexOwner;
  /** Rejects when the process dies. */
  readonly gone: Promise<never>;
  isGone = false;
  private readonly registry: SimRegistry;
  private end: (error: ArchipelagoError) => void = () => undefined;

  constructor(node: string, ground: StorageBackend, registry: SimRegistry, seed: number) {
    this.node = node;
    this.registry = registry;
    this.store = ground.open(seed);
    this.gone = new Promise((_, reject) => {
      this.end = reject;
    });
    // Usually no request is waiting for it.
    this.gone.catch(() => undefined);
    const livenessEpoch: LivenessEpoch = registry.start(node);
    const lease = new Lease(this.clock, HOLD_MS);
    lease.extend(LEASE_END_MS);
    this.owner = new IndexOwner({
      node,
      livenessEpoch: () => livenessEpoch,
      registry: { propose: (command: Command) => this.propose(command) as Promise<never> },
      blockStore: this.store,
      pageCache: new PageCache(),
      lease: () => lease,
      level: () => LATEST_LEVEL,
      bootId: `boot ${ground.boot}`,
      clock: this.clock,
      log: silentLog,
    });
    this.hear();
  }

  /** Passes the current registry record of the index to the owner. */
  hear(): void {
    if (!this.isGone) this.owner.update(this.record);
  }

  private get record(): VolumeRecord | null {
    return this.registry.records().find(({ kind }) => kind === 'table') ?? null;
  }

  private async propose(command: Command): Promise<unknown> {
    return this.store.promise(() => {
      const answer = this.registry.apply(command);
      this.hear();
      return answer;
    });
  }

  answer<Name extends keyof IndexCalls>(
    name: Name,
    request: Parameters<IndexCalls[Name]>[0],
  ): Promise<Awaited<ReturnType<IndexCalls[Name]>>> {
    return Promise.race([this.owner.handle(name, request), this.gone]);
  }

  /** Kills the process. */
  die(): void {
    this.store.die();
    this.isGone = true;
    this.end(new ArchipelagoError('timeout', `node ${this.node} is unresponsive`));
  }

  /** Simulates a pause beyond the lease. In-flight work continues, but the process gets no registry updates. */
  expire(): void {
    this.isGone = true;
    this.clock.advance(2 * LEASE_END_MS);
  }
}
