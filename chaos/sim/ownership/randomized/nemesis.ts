/** Injects faults at seeded times, and heals all of them at the end. `moves.ts` lists the faults. */
import type { Prng } from '../../../../src/base/index.ts';
import { CALM } from '../../network.ts';
import type { ControlProcess } from './control-process.ts';
import { assignRoles, type FaultPattern } from './fault-patterns.ts';
import { drawMoves, type WeightedMove } from './moves.ts';
import type { SimNode } from './node.ts';
import type { OwnershipSimulation } from './simulation.ts';

/** The delay before the next attempt to assign the roles of a fault pattern. */
const RECAST_MS = 300;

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

export class Nemesis {
  readonly counts: NemesisCounts = { ...NO_COUNTS };
  readonly sim: OwnershipSimulation;
  readonly random: Prng;
  private readonly moves: readonly WeightedMove[];
  private readonly meanGapMs: number;
  private stopped = false;

  constructor(sim: OwnershipSimulation, random: Prng) {
    this.sim = sim;
    this.random = random;
    this.moves = drawMoves(random, sim.setting);
    this.meanGapMs = 60 * 12 ** random.unit();
  }

  start(): void {
    if (this.sim.pattern === null) this.next();
    else this.playOn(this.sim.pattern);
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
  private healAll(): void {
    const { sim } = this;
    this.heal();
    sim.network.troubles.clear();
    sim.guestsOnly = null;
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

  /** Repeats a fault pattern with one guest per node, and leaves time to recover in between. */
  private playOn(pattern: FaultPattern): void {
    const { sim } = this;
    for (const [at, guest] of sim.guests.entries()) guest.sit(sim.nodes[at % sim.nodes.length] as SimNode);
    this.later(200 + 400 * this.random.unit(), () => {
      const roles = assignRoles(this, pattern);
      if (roles !== null) pattern.play(this, roles);
      this.later(roles === null ? RECAST_MS : pattern.lastsMs, () => {
        this.healAll();
        this.later(400 * this.random.unit(), () => this.playOn(pattern));
      });
    });
  }

  private next(): void {
    this.sim.scheduler.in(this.meanGapMs * this.random.unit() * 2, () => {
      if (this.stopped) return;
      this.draw().move(this);
      this.next();
    });
  }

  private draw(): WeightedMove {
    let rest = this.random.below(this.moves.reduce((sum, { weight }) => sum + weight, 0));
    return this.moves.find(({ weight }) => {
      rest -= weight;
      return rest < 0;
    }) as WeightedMove;
  }
}
