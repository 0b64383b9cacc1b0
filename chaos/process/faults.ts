/**
 * Kills, pauses and restarts a minority of real daemons. The plan of a round depends only on the seed, but its timing
 * depends on the machine.
 */
import type { Prng } from '../../src/base/index.ts';
import type { Cluster } from './cluster.ts';
import { sleepUntilAborted } from './wait.ts';

const KINDS = ['kill', 'kill-control', 'pause', 'pause-control', 'pause-then-kill'] as const;
export type FaultKind = (typeof KINDS)[number];

const MIN_PAUSE_MS = 500;
const MAX_PAUSE_MS = 10_000;
/** How long a killed node stays down. */
const MIN_AWAY_MS = 50;
const MAX_AWAY_MS = 3_000;
/** The gap between two faults of one victim. It is often too short for a start to complete. */
const MIN_GAP_MS = 50;
const MAX_GAP_MS = 1_500;
const MOST_FAULTS_IN_A_ROW = 3;
/**
 * For this long before a fault, clients send commands to its victim without a pause, so that the fault hits commands in
 * flight.
 */
const LURE_MS = 500;

export interface Fault {
  readonly kind: FaultKind;
  /** The duration of the fault, and the gap before the next one. */
  readonly ms: number;
  readonly gapMs: number;
}

export interface Victim {
  /** The index of the node, or `leader` for the node that leads when the round starts. */
  readonly place: number;
  readonly leader: boolean;
  readonly faults: readonly Fault[];
}

/** Plans rounds. The faults of one victim are sequential, and the victims of a round run concurrently. */
export class FaultPlanner {
  private readonly prng: Prng;
  private readonly nodes: number;
  /** The kinds not used yet. Every kind occurs once before any repeats. */
  private deck: FaultKind[] = [];

  constructor(prng: Prng, nodes: number) {
    this.prng = prng;
    this.nodes = nodes;
  }

  /** The victims are always a minority. */
  nextRound(): Victim[] {
    const { prng, nodes } = this;
    const minority = Math.floor((nodes - 1) / 2);
    const places = shuffled(
      prng,
      Array.from({ length: nodes }, (_, place) => place),
    );
    return places.slice(0, 1 + prng.below(minority)).map((place, order) => ({
      place,
      leader: order === 0 && prng.chance(0.5),
      faults: Array.from({ length: 1 + prng.below(MOST_FAULTS_IN_A_ROW) }, () => this.nextFault()),
    }));
  }

  private nextFault(): Fault {
    if (this.deck.length === 0) this.deck = shuffled(this.prng, KINDS);
    const kind = this.deck.pop() as FaultKind;
    const isPause = kind === 'pause' || kind === 'pause-control';
    return {
      kind,
      // Prefer long pauses: the more clients do while a node is paused, the staler it is when it resumes.
      ms: isPause ? this.spread(MIN_PAUSE_MS, MAX_PAUSE_MS, 0.6) : this.spread(MIN_AWAY_MS, MAX_AWAY_MS),
      gapMs: this.spread(MIN_GAP_MS, MAX_GAP_MS),
    };
  }

  /** Returns a log-uniform value. A bias below 1 favours the upper end. */
  private spread(min: number, max: number, bias = 1): number {
    return Math.round(min * (max / min) ** (this.prng.unit() ** bias));
  }
}

/** Executes rounds. */
export class Nemesis {
  kills = 0;
  pauses = 0;
  /**
   * The victim of the next fault, which clients should target. This makes rare cases more frequent, such as a pause
   * between forwarding a proposal and learning of its commit.
   */
  next: string | null = null;
  private readonly cluster: Cluster;
  private readonly planner: FaultPlanner;
  private readonly signal: AbortSignal;

  /**
   * When `signal` aborts, the current round ends early: paused nodes resume, killed nodes start, and no more faults
   * occur.
   */
  constructor(cluster: Cluster, prng: Prng, signal: AbortSignal) {
    this.cluster = cluster;
    this.planner = new FaultPlanner(prng, cluster.names.length);
    this.signal = signal;
  }

  /** Resolves when every node is ready. After an abort, the nodes are only guaranteed to be running. */
  async round(): Promise<void> {
    const struck = new Set<string>();
    const rows = this.planner.nextRound().map(async ({ place, leader, faults }) => {
      const { names } = this.cluster;
      const planned = names[place] as string;
      const name = leader ? ((await this.cluster.leaderOf(names)) ?? planned) : planned;
      // If two entries resolve to the same node, the victims are still a minority.
      if (struck.has(name)) return;
      struck.add(name);
      for (const fault of faults) await this.inject(name, fault);
    });
    // All victims must finish before the cleanup starts.
    for (const row of await Promise.allSettled(rows)) if (row.status === 'rejected') throw row.reason;
    if (!this.signal.aborted) await this.cluster.ready();
  }

  private async inject(name: string, { kind, ms, gapMs }: Fault): Promise<void> {
    const { cluster, signal } = this;
    this.next = name;
    await sleepUntilAborted(LURE_MS, signal);
    this.next = null;
    if (signal.aborted) return;
    if (kind === 'pause' || kind === 'pause-control') {
      const send = (which: NodeJS.Signals) =>
        kind === 'pause' ? cluster.signal(name, which) : cluster.signalControl(name, which);
      this.pauses++;
      send('SIGSTOP');
      await sleepUntilAborted(ms, signal);
      send('SIGCONT');
    } else {
      if (kind === 'pause-then-kill') {
        this.pauses++;
        cluster.signal(name, 'SIGSTOP');
        await sleepUntilAborted(ms, signal);
      }
      this.kills++;
      await (kind === 'kill-control' ? cluster.killControl(name) : cluster.kill(name));
      await sleepUntilAborted(ms, signal);
      await cluster.start(name);
    }
    await sleepUntilAborted(gapMs, signal);
  }
}

export function shuffled<Value>(prng: Prng, values: readonly Value[]): Value[] {
  const result = [...values];
  for (let place = result.length - 1; place > 0; place--) {
    const other = prng.below(place + 1);
    [result[place], result[other]] = [result[other] as Value, result[place] as Value];
  }
  return result;
}
