/**
 * The in-process cluster of the model test over a real store. Time is simulated, and passes only while no call to the
 * store is in flight.
 */
import type { NodeStore } from '../../src/blocker/index.ts';
import { Cluster } from '../sim/model/cluster/cluster.ts';
import { configOf } from '../sim/model/cluster/config.ts';
import type { Node } from '../sim/model/cluster/node.ts';
import type { RegistryState } from '../sim/model/cluster/registry-log.ts';
import { Stuck } from '../sim/scenario.ts';
import { nextTurn } from '../sim/turns.ts';
import { PendingCalls } from './pending-calls.ts';
import type { SweptStore } from './store.ts';

const SETTINGS = { collectsByItself: false };
export const CLUSTER_ID = configOf('any', SETTINGS).clusterId;

/** Longer than every timeout of the product. */
const STUCK_MS = 60 * 60_000;
/**
 * A message between nodes takes one event loop iteration. After this many iterations without a call to the store, only
 * a timer can start new work.
 */
const QUIET_TURNS = 6;
/** No time passes while the store is busy, so only this limit ends a loop that has no timer. */
const MAX_BUSY_TURNS = 10_000;
const SHORTEST_STEP_MS = 10;

export class SweptCluster extends Cluster {
  private readonly swept: SweptStore;
  private readonly stores = new Map<string, NodeStore>();
  private readonly calls = new PendingCalls();
  private isNew: boolean;

  /** Without a `registry`, the first node creates the store. */
  constructor(store: SweptStore, registry: RegistryState | null) {
    super(SETTINGS);
    this.swept = store;
    this.isNew = registry === null;
    if (registry !== null) this.log.restart(registry);
  }

  /** The node that clients use: the one that started last. */
  get node(): Node {
    return [...this.nodes.values()].at(-1)!;
  }

  override storeOf(name: string): NodeStore {
    return this.stores.get(name)!;
  }

  /** Fails where the node refuses the store. */
  override async start(name: string): Promise<void> {
    this.stores.set(name, this.calls.watch(await this.swept.open(!this.isNew)));
    this.isNew = false;
    await this.until(super.start(name));
  }

  /** Ends all nodes without a release. */
  async killAll(): Promise<void> {
    await this.rest();
    for (const name of this.names) this.kill(name);
    for (const store of this.stores.values()) await store.close();
    this.stores.clear();
  }

  /**
   * Advances time until `work` has ended. The steps grow, so a request that is retried until its timeout costs few
   * attempts.
   */
  async until<Result>(work: Promise<Result>): Promise<Result> {
    let hasEnded = false;
    const end = () => {
      hasEnded = true;
    };
    work.then(end, end);
    const beganMs = this.time.scheduler.nowMs;
    for (;;) {
      await this.rest();
      if (hasEnded) return work;
      const waitedMs = this.time.scheduler.nowMs - beganMs;
      if (waitedMs > STUCK_MS) throw new Stuck(`a request has not ended after ${STUCK_MS / 60_000} minutes`);
      const untilMs = this.time.scheduler.nowMs + Math.max(SHORTEST_STEP_MS, waitedMs / 2);
      while (this.time.scheduler.step(untilMs));
    }
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.time.scheduler.nowMs + ms;
    do await this.rest();
    while (this.time.scheduler.step(untilMs));
  }

  private async rest(): Promise<void> {
    for (let quiet = 0, turns = 0; quiet < QUIET_TURNS; quiet++, turns++) {
      if (turns === MAX_BUSY_TURNS) {
        for (const name of this.names) this.kill(name);
        throw new Stuck('the nodes call the store in an endless loop');
      }
      // A registry backup is compressed in another thread.
      const backups = [...this.nodes.values()].flatMap((node) => node.services.registryBackup['writing'] ?? []);
      if (backups.length > 0 || !this.calls.isIdle) quiet = 0;
      await Promise.allSettled([...backups, this.calls.idle()]);
      await nextTurn();
    }
  }
}
