/** Injects faults at seeded times, and heals all of them at the end. `moves.ts` lists the faults. */
import type { Prng } from '../../../src/base/index.ts';
import { CALM } from '../network.ts';
import type { WriteKind } from './disk.ts';
import { drawMoves, type Move, type WeightedMove } from './moves.ts';
import { encodeWrite } from './registers.ts';
import { restoreNow } from './restores.ts';
import type { RaftSimulation, Watch } from './simulation.ts';

const NO_COUNTS = {
  crashes: 0,
  restartsOfAll: 0,
  crashesAfterSending: 0,
  crashesAtWrites: 0,
  partitions: 0,
  oneWayPartitions: 0,
  bridgePartitions: 0,
  lags: 0,
  pauses: 0,
  slowDisks: 0,
  stuckDisks: 0,
  failingDisks: 0,
  badReads: 0,
  badNetworks: 0,
  troubledMessages: 0,
  rivalries: 0,
  lateVotes: 0,
  lateSnapshots: 0,
  olderTerms: 0,
  ambushes: 0,
  transfers: 0,
  membershipChanges: 0,
  restores: 0,
};

export type NemesisCounts = Record<keyof typeof NO_COUNTS, number>;

/** A one-shot trigger on an action of a member. */
interface Trap {
  readonly on: 'sent' | 'leads' | 'writes' | 'written';
  /** The kind of frame or write, or null for any. */
  readonly kind: string | null;
  /** Returns true if the trap is used up. `to` is the receiver of the frame. */
  spring(id: string, to: string): boolean;
}

/** The register and operation ids of the nemesis's own writes, which no client uses. */
const REGISTER = 200;
const FIRST_WRITE = 2_000_000;
/** Slow enough that an isolated leader accumulates no more entries than its followers can later take at once. */
const WRITE_GAP_MS = 40;
/** The maximum number of pending traps. */
const MAX_TRAPS = 8;

export class Nemesis implements Watch {
  readonly counts: NemesisCounts = { ...NO_COUNTS };
  readonly sim: RaftSimulation;
  readonly random: Prng;
  private readonly moves: readonly WeightedMove[];
  private readonly meanGapMs: number;
  private traps: Trap[] = [];
  /** Ends the running fault pattern. */
  private pattern: (() => void) | null = null;
  private writes = FIRST_WRITE;
  private stopped = false;

  constructor(sim: RaftSimulation, random: Prng) {
    this.sim = sim;
    this.random = random;
    this.moves = drawMoves(random);
    // Log-uniform, from very frequent to rare faults.
    this.meanGapMs = 40 * 30 ** random.unit();
  }

  start(): void {
    const { sim } = this;
    sim.watch = this;
    for (const id of sim.ids) sim.disk(id).onWrite = (kind, through) => this.wrote(id, kind, through);
    sim.network.conditions = { ...CALM, delayMs: sim.setting.networkMs };
    if (sim.setting.restores) restoreNow(this);
    this.next();
  }

  stop(): void {
    this.stopped = true;
    const { sim } = this;
    sim.watch = null;
    sim.network.heal();
    sim.network.conditions = CALM;
    sim.network.troubles.clear();
    for (const id of sim.ids) {
      const disk = sim.disk(id);
      disk.onWrite = null;
      Object.assign(disk.conditions, {
        writeMs: sim.setting.diskMs,
        slowChance: 0,
        errorChance: 0,
        readErrorChance: 0,
      });
      sim.restart(id);
    }
  }

  sent(id: string, to: string, kind: string): void {
    this.springTraps('sent', id, kind, to);
  }

  leads(id: string): void {
    this.springTraps('leads', id, null);
  }

  // --- building blocks of faults ---

  /** Runs an action after a delay, unless the nemesis has stopped by then. */
  later(delayMs: number, action: () => void): void {
    this.sim.scheduler.in(delayMs, () => {
      if (!this.stopped) action();
    });
  }

  /** Sets a trap for a limited time. */
  trap(trap: Trap, forMs: number): void {
    if (this.traps.length >= MAX_TRAPS) return;
    this.traps.push(trap);
    this.later(forMs, () => {
      this.traps = this.traps.filter((other) => other !== trap);
    });
  }

  /** True while a fault pattern runs that another pattern or a heal would disturb. */
  get isPatternRunning(): boolean {
    return this.pattern !== null;
  }

  /**
   * Starts a fault pattern, or returns null if one is running. The returned function, or the timeout, ends it and heals
   * the network.
   */
  startPattern(forMs: number): (() => void) | null {
    if (this.pattern !== null) return null;
    const end = () => {
      if (this.pattern !== end) return;
      this.pattern = null;
      this.sim.network.heal();
    };
    this.pattern = end;
    this.later(forMs, end);
    return end;
  }

  /** Makes a member propose writes for a while, because all clients may be waiting for an isolated member. */
  keepBusy(id: string, forMs: number): void {
    const endMs = this.sim.scheduler.nowMs + forMs;
    const propose = () => {
      const answer = this.sim.member(id)?.node.propose(encodeWrite(++this.writes, REGISTER), { timeoutMs: forMs });
      // The outcome is irrelevant. The checkers still verify that all members apply the same entries.
      answer?.catch(() => {});
      if (this.sim.scheduler.nowMs < endMs) this.later(WRITE_GAP_MS, propose);
    };
    propose();
  }

  pick(): string {
    const { ids } = this.sim;
    return ids[this.random.below(ids.length)] as string;
  }

  oneOf<Value>(values: readonly Value[]): Value {
    return values[this.random.below(values.length)] as Value;
  }

  /** Returns a random member in the leader role, which may be deposed. */
  leader(): string | null {
    const leaders = this.sim.ids.filter((id) => this.sim.member(id)?.node.status().role === 'leader');
    return leaders.length === 0 ? null : this.oneOf(leaders);
  }

  shuffled(): string[] {
    const ids = [...this.sim.ids];
    for (let at = ids.length - 1; at > 0; at--) {
      const other = this.random.below(at + 1);
      [ids[at], ids[other]] = [ids[other] as string, ids[at] as string];
    }
    return ids;
  }

  others(than: string): string[] {
    return this.sim.ids.filter((id) => id !== than);
  }

  crash(id: string, downMs: number): void {
    if (!this.sim.isUp(id)) return;
    this.counts.crashes++;
    this.sim.crash(id);
    this.sim.scheduler.in(downMs, () => this.sim.restart(id));
  }

  downMs(): number {
    return this.random.unit() * (this.random.chance(0.5) ? 100 : 2_000);
  }

  cutBetween(some: readonly string[], others: readonly string[]): void {
    for (const a of some) {
      for (const b of others) {
        this.sim.network.cutLink(a, b);
        this.sim.network.cutLink(b, a);
      }
    }
  }

  private next(): void {
    this.sim.scheduler.in(this.meanGapMs * this.random.unit() * 2, () => {
      if (this.stopped) return;
      this.draw()(this);
      this.next();
    });
  }

  private draw(): Move {
    let rest = this.random.below(this.moves.reduce((sum, { weight }) => sum + weight, 0));
    const drawn = this.moves.find(({ weight }) => {
      rest -= weight;
      return rest < 0;
    });
    return (drawn as WeightedMove).move;
  }

  private wrote(id: string, kind: WriteKind, through: boolean): void {
    this.springTraps(through ? 'written' : 'writes', id, kind);
  }

  private springTraps(on: Trap['on'], id: string, kind: string | null, to = ''): void {
    if (this.traps.length === 0) return;
    const sprung = this.traps.filter(
      (trap) => trap.on === on && (trap.kind === null || trap.kind === kind) && trap.spring(id, to),
    );
    if (sprung.length > 0) this.traps = this.traps.filter((trap) => !sprung.includes(trap));
  }
}
