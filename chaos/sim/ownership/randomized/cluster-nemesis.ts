/** Injects faults into any simulated cluster at seeded times, and heals all of them at the end. */
import type { Prng } from '../../../../src/base/index.ts';
import { CALM } from '../../network.ts';
import type { ControlProcess } from './control-process.ts';
import type { SimNode } from './node.ts';
import type { SimCluster } from './sim-cluster.ts';

const NO_COUNTS = {
  crashes: 0,
  controlDeaths: 0,
  dataDeaths: 0,
  powerFailures: 0,
  pauses: 0,
  dataPauses: 0,
  controlPauses: 0,
  partitions: 0,
  oneWayPartitions: 0,
  bridgePartitions: 0,
  lags: 0,
  brokenConnections: 0,
  badNetworks: 0,
  troubledMessages: 0,
  slowStores: 0,
  storeErrors: 0,
  slowLogs: 0,
  leaderChanges: 0,
  migrations: 0,
  drains: 0,
  snapshots: 0,
  reverts: 0,
  opens: 0,
  locks: 0,
  brokenLocks: 0,
  guestMoves: 0,
};

export type NemesisCounts = Record<keyof typeof NO_COUNTS, number>;

export interface WeightedMove<Player> {
  readonly move: (nemesis: Player) => void;
  readonly weight: number;
}

export class ClusterNemesis<Sim extends SimCluster = SimCluster> {
  readonly counts: NemesisCounts = { ...NO_COUNTS };
  readonly sim: Sim;
  readonly random: Prng;
  private stopped = false;

  constructor(sim: Sim, random: Prng) {
    this.sim = sim;
    this.random = random;
  }

  stop(): void {
    this.stopped = true;
    const { sim } = this;
    this.healAll();
    sim.network.conditions = { ...CALM, delayMs: sim.setting.networkMs };
    Object.assign(sim.storeFaults, { noSpace: 0, ioError: 0, syncError: 0, ambiguousAppend: 0 });
    for (const node of sim.nodes) {
      node.applyStoreFaults();
      node.start();
    }
  }

  /** Ends all faults that do not end by themselves. */
  protected healAll(): void {
    const { sim } = this;
    this.heal();
    sim.network.troubles.clear();
    for (const node of sim.nodes) {
      Object.assign(node.storeConditions, { slowChance: 0, slowKind: null });
      node.applyStoreFaults();
      node.disk.conditions.writeMs = sim.setting.logDiskMs;
    }
  }

  heal(): void {
    const { sim } = this;
    sim.network.heal();
    for (const pair of sim.everyPair) pair.heal();
  }

  /** Runs an action after a delay, unless the nemesis has stopped by then. */
  later(delayMs: number, action: () => void): void {
    this.sim.scheduler.in(delayMs, () => {
      if (!this.stopped) action();
    });
  }

  pick(): SimNode {
    return this.oneOf(this.sim.nodes);
  }

  /** Picks a node, usually the owner. */
  target(): SimNode {
    return (this.random.chance(0.6) ? this.sim.owner : this.random.chance(0.3) ? this.sim.leader : null) ?? this.pick();
  }

  oneOf<Value>(values: readonly Value[]): Value {
    return values[this.random.below(values.length)] as Value;
  }

  shuffled(): SimNode[] {
    const nodes = [...this.sim.nodes];
    for (let at = nodes.length - 1; at > 0; at--) {
      const other = this.random.below(at + 1);
      [nodes[at], nodes[other]] = [nodes[other] as SimNode, nodes[at] as SimNode];
    }
    return nodes;
  }

  others(than: SimNode): SimNode[] {
    return this.sim.nodes.filter((node) => node !== than);
  }

  crash(node: SimNode): void {
    if (!node.isUp) return;
    this.counts.crashes++;
    node.crash();
    this.sim.scheduler.in(this.downMs(), () => node.start());
  }

  downMs(): number {
    return this.random.unit() * (this.random.chance(0.5) ? 300 : 3_000);
  }

  /** Draws a pause, usually longer than a lease. */
  pauseMs(): number {
    return this.random.unit() * (this.random.chance(0.2) ? 300 : 4_000);
  }

  /** Draws the affected networks: control, data or both. */
  layers(): { readonly control: boolean; readonly data: boolean } {
    const lot = this.random.below(6);
    return { control: lot !== 0, data: lot !== 1 };
  }

  cut(from: SimNode, to: SimNode, { control, data }: { readonly control: boolean; readonly data: boolean }): void {
    if (control) this.sim.network.cutLink(from.name, to.name);
    if (data) this.sim.pair(from.name, to.name).cut(from.name);
  }

  cutBetween(some: readonly SimNode[], others: readonly SimNode[]): void {
    const layers = this.layers();
    for (const a of some) {
      for (const b of others) {
        this.cut(a, b, layers);
        this.cut(b, a, layers);
      }
    }
  }

  /** Sends an admin request to a node without waiting for the result. */
  ask(node: SimNode, what: (control: ControlProcess) => Promise<unknown>, then: () => void = () => undefined): void {
    const { control } = node;
    if (control?.raft === undefined) return;
    // A rejection is a valid outcome. The checkers detect the invalid ones.
    what(control).then(then, () => undefined);
  }

  /** Makes random moves until the nemesis is stopped. */
  playRandomly(moves: readonly WeightedMove<this>[], meanGapMs: number): void {
    this.later(meanGapMs * this.random.unit() * 2, () => {
      let rest = this.random.below(moves.reduce((sum, { weight }) => sum + weight, 0));
      const drawn = moves.find(({ weight }) => {
        rest -= weight;
        return rest < 0;
      });
      drawn?.move(this);
      this.playRandomly(moves, meanGapMs);
    });
  }
}
