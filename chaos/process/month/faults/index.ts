/** Causes and repairs one fault during each day's work. */
import type { Prng } from '../../../../src/base/index.ts';
import { shuffled } from '../../faults.ts';
import { LAUNCHER } from '../../programs.ts';
import { sleepUntilAborted } from '../../wait.ts';
import type { Month } from '../context.ts';
import { HealthChecker, type Symptoms } from './health.ts';
import { FAULTS, type FaultKind } from './kinds.ts';

/** The plan repeats, so that the days whose figures are compared have the same faults behind them. */
const PERIOD_DAYS = 15;
const MAX_DELAY_MS = 4000;
/** A fault outlasts a lease. A long one also outlasts a write's wait for space. */
const DURATION_MS = { least: 5000, spread: 8000 };

/** It lasts from before its fault until all nodes are ready again. */
interface Incident {
  readonly kind: FaultKind;
  readonly nodes: readonly string[];
  endMs: number;
}

export class DailyFaults {
  private readonly month: Month;
  private readonly prng: Prng;
  private readonly plan: FaultKind[] = [];
  /** By the error that the fault gave the clients. Its finding can last until the health is first watched. */
  private readonly repairedAtMs = new Map<string, number>();
  private readonly incidents: Incident[] = [];
  /** A front keeps the first version until its host restarts after the upgrade. */
  private readonly oldFronts: Set<string>;
  private readonly stopped = new AbortController();
  private health: HealthChecker | null = null;
  private repair: unknown;
  private watching: Promise<void> | null = null;

  constructor(month: Month, prng: Prng) {
    this.month = month;
    this.prng = prng;
    this.oldFronts = new Set(month.cluster.names);
    // A repair that outlasts the cleanup would leave its daemon behind.
    month.atEnd(() => Promise.allSettled([this.repair]));
    while (this.plan.length < PERIOD_DAYS) this.plan.push(...shuffled(prng, Object.keys(FAULTS) as FaultKind[]));
  }

  /** Returns the incidents that have lasted beyond this value of `performance.now()`. */
  since(startMs: number): Incident[] {
    return this.incidents.filter(({ endMs }) => endMs >= startMs);
  }

  /** From now on, every finding needs a cause. */
  watchHealth(): void {
    this.health = new HealthChecker(this.month, this.oldFronts, this.repairedAtMs);
    this.watching = this.health.watch(AbortSignal.any([this.stopped.signal, this.month.signal]));
  }

  /** Must follow the day's last runs of the schedules, GC and the scrub. */
  async expectHealthy(): Promise<void> {
    await this.health?.expectHealthy();
  }

  /** Runs a planned operation, whose findings must clear after it. */
  async explain(symptoms: Symptoms, work: () => Promise<void>): Promise<void> {
    this.health?.announce(symptoms);
    await work();
    await this.health?.expectCleared(symptoms);
  }

  async stop(): Promise<void> {
    this.stopped.abort();
    await this.watching;
  }

  /** Resolves when the day's fault is repaired, and its finding has cleared. */
  async inject(startWork: () => void): Promise<void> {
    const { month, prng, health } = this;
    const kind = this.plan[(month.day - 1) % PERIOD_DAYS]!;
    const fault = FAULTS[kind](month, prng.fork());
    const { subjects } = fault;
    const durationMs = DURATION_MS.least + prng.below(DURATION_MS.spread);
    if (!fault.precedesWork) startWork();
    await sleepUntilAborted(prng.below(MAX_DELAY_MS), month.signal);
    const startedMs = performance.now();
    const steps: string[] = [];
    const record = (step: string) => steps.push(`${step} ${((performance.now() - startedMs) / 1000).toFixed(1)} s`);
    const incident = { kind, nodes: month.cluster.names.filter((node) => subjects.includes(node)), endMs: Infinity };
    this.incidents.push(incident);
    health?.announce(fault);
    await fault.strike();
    if (fault.precedesWork) startWork();
    const naming = health?.expectNamed(fault).then(() => record('named'));
    await Promise.all([naming, sleepUntilAborted(durationMs, month.signal)]);
    month.signal.throwIfAborted();
    if (kind === 'host' && month.cluster.launcher === LAUNCHER) this.oldFronts.delete(subjects[0]!);
    this.repair = fault.repair();
    await this.repair;
    if (fault.clientError) this.repairedAtMs.set(fault.clientError, performance.now());
    await month.cluster.ready();
    incident.endMs = performance.now();
    record('repaired');
    await health?.expectCleared(fault).then(() => record('cleared'));
    month.count('faults');
    month.note(`fault ${[kind, ...subjects].join(' ')}: ${steps.join(', ')}`);
  }
}
