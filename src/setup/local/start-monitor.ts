/**
 * Monitors a cluster while `up` starts it: reports progress and decides when to give up.
 *
 * Elapsed time cannot distinguish a slow host from a hung cluster. Neither can CPU time alone, because a node without a
 * leader still runs its timers. The scheduler state can: a slow process is runnable, paused or waiting for the disk,
 * and its CPU time grows, whereas a hung node sleeps.
 */
import { ArchipelagoError, type Clock, type Timer } from '../../base/index.ts';
import type { ProcessActivity } from '../../daemon/processes.ts';

/** The stages of a node's start, in order. A node makes progress when it reaches one for the first time. */
const STAGES = {
  starting: 'does not respond yet',
  noLeader: 'has no leader',
  noQuorum: 'has no quorum',
  noLease: 'has no lease',
  ready: 'is ready',
};
export type Stage = keyof typeof STAGES;
const ORDER = Object.keys(STAGES);

const TICK_MS = 1_000;
/** A faster start prints no progress. Also the minimum time between two lines. */
const QUIET_MS = 5_000;
/** An unchanged state is printed again after this time. */
const REPEAT_MS = 15_000;
/** Limit on the time that nodes may sleep without progress, or that a busy process may get no CPU time. */
const STALL_MS = 120_000;
/** Limit for nodes that keep using CPU time without progress. */
const BUSY_MS = 600_000;

export interface StartMonitorOptions {
  readonly nodes: readonly string[];
  /** Returns the current processes of a node. */
  readonly activity: (node: string) => readonly ProcessActivity[];
  /** Replaces the limits above with one limit for the whole start. */
  readonly timeoutMs: number | null;
  readonly clock: Clock;
  readonly report: (line: string) => void;
}

interface NodeState {
  stage: Stage;
  furthest: number;
  /** The error of the last request, unless the stage explains it. */
  error: string | null;
  processes: readonly ProcessActivity[];
}

export class StartMonitor {
  private readonly options: StartMonitorOptions;
  private readonly controller = new AbortController();
  private readonly nodes = new Map<string, NodeState>();
  private readonly startedMs: number;
  private timer: Timer;
  /** The current setup step, once all nodes are ready. */
  private step: { name: string; error: string | null } | null = null;
  private reported = { stages: '', atMs: 0 };
  // The next three are reset by progress. They count ticks, so time during which `up` itself was suspended does not
  // count against the nodes.
  private waitedMs = 0;
  private idleMs = 0;
  private blocked = new Map<number, { cpuTicks: number; forMs: number }>();

  constructor(options: StartMonitorOptions) {
    this.options = options;
    for (const name of options.nodes)
      this.nodes.set(name, { stage: 'starting', furthest: 0, error: null, processes: [] });
    this.startedMs = options.clock.nowMs();
    this.timer = options.clock.setTimer(TICK_MS, () => this.tick());
  }

  /** Aborts with a `timeout` error that names the state of each node. */
  get signal(): AbortSignal {
    return this.controller.signal;
  }

  setStage(name: string, stage: Stage, error: string | null = null): void {
    const node = this.nodes.get(name)!;
    Object.assign(node, { stage, error });
    if (ORDER.indexOf(stage) <= node.furthest) return;
    node.furthest = ORDER.indexOf(stage);
    this.recordProgress();
  }

  removeNode(name: string): void {
    this.nodes.delete(name);
  }

  beginStep(name: string): void {
    this.step = { name, error: null };
    this.recordProgress();
  }

  /** Records the error of a step that will be retried. */
  stepFailed(error: string): void {
    if (this.step !== null) this.step.error = error;
  }

  stop(): void {
    this.timer.cancel();
  }

  private recordProgress(): void {
    this.waitedMs = 0;
    this.idleMs = 0;
    this.blocked.clear();
  }

  private tick(): void {
    const { clock, report } = this.options;
    this.sample();
    const elapsedMs = clock.nowMs() - this.startedMs;
    const elapsed = `${Math.floor(elapsedMs / 1000)} s`;
    const state = this.describe();
    const hint = this.reasonToGiveUp(elapsedMs);
    if (hint !== null) {
      this.controller.abort(
        new ArchipelagoError('timeout', `the cluster is not ready after ${elapsed}: ${state}`, { hint }),
      );
      return;
    }
    // Ignore scheduler states here: a throttled process alternates between paused and running.
    const stages = JSON.stringify([this.step, ...Array.from(this.nodes.values(), ({ stage }) => stage)]);
    if (elapsedMs - this.reported.atMs >= (stages === this.reported.stages ? REPEAT_MS : QUIET_MS)) {
      this.reported = { stages, atMs: elapsedMs };
      report(`Waiting for the cluster (${elapsed}): ${state}`);
    }
    this.timer = clock.setTimer(TICK_MS, () => this.tick());
  }

  private sample(): void {
    for (const [name, node] of this.nodes) node.processes = this.options.activity(name);
    // Skip ready nodes: they may be busy with clients, which is no sign of progress on the others.
    const awaited = [...this.nodes.values()].filter(({ stage }) => stage !== 'ready' || this.step !== null);
    const busy = awaited.flatMap(({ processes }) => processes).filter(({ state }) => state !== 'sleeping');
    this.waitedMs += TICK_MS;
    if (busy.length === 0) this.idleMs += TICK_MS;
    this.blocked = new Map(
      busy.map(({ pid, cpuTicks }) => {
        const before = this.blocked.get(pid);
        return [pid, { cpuTicks, forMs: TICK_MS + (before?.cpuTicks === cpuTicks ? before.forMs : 0) }];
      }),
    );
  }

  /** Returns null if the start should continue. */
  private reasonToGiveUp(elapsedMs: number): string | null {
    const { timeoutMs } = this.options;
    const remedy = 'see node.log of each node, or wait longer with --timeout';
    if (timeoutMs !== null) return elapsedMs >= timeoutMs ? `--timeout has expired; ${remedy}` : null;
    const [pid] = [...this.blocked].find(([, { forMs }]) => forMs >= STALL_MS) ?? [];
    if (pid !== undefined) return `process ${pid} has not run for ${STALL_MS / 1000} s; ${remedy}`;
    if (this.idleMs < STALL_MS && this.waitedMs < BUSY_MS) return null;
    return `no node has made progress for ${this.waitedMs / 1000} s; ${remedy}`;
  }

  private describe(): string {
    const nodes = Array.from(this.nodes, ([name, node]) => `${name} ${describeNode(node)}`);
    const step =
      this.step === null ? [] : [this.step.error === null ? this.step.name : `${this.step.name} (${this.step.error})`];
    return [...nodes, ...step].join('; ');
  }
}

function describeNode({ stage, error, processes }: NodeState): string {
  if (processes.length === 0) return 'is not running';
  const details = [
    ...(error === null ? [] : [error]),
    ...(processes.some(({ state }) => state === 'paused') ? ['paused'] : []),
  ];
  return details.length === 0 ? STAGES[stage] : `${STAGES[stage]} (${details.join(', ')})`;
}
