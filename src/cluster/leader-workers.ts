/**
 * Runs the background work that only the Raft leader does. A deposed leader may notice that late, so each worker must
 * be safe while two nodes run it.
 */
import type { WorkerStatus } from '../api/diagnostics.ts';
import { ArchipelagoError, abbreviate, type Clock, pause } from '../base/index.ts';
import type { Registry, RegistryChange } from '../registry/index.ts';

const MAX_MESSAGE_LENGTH = 200;
/** Errors within a shorter time are normal, as while the leader's data process starts. */
const FAILING_AFTER_MS = 10_000;
/** Every worker retries sooner, so one that is idle for this long after an error no longer has the failed work. */
const ERROR_EXPIRY_MS = 60_000;
const DEFAULT_STALL_MS = 60_000;

export interface LeaderWorker {
  /** Identifies the worker in the diagnostics. */
  readonly name: string;
  /**
   * What the worker does between a recovery and `gc adopt`, while the registry may be older than the store. With
   * `failsWith`, it keeps its tenure and `Tenure.admitRun` throws, so that a user sees why a run has done nothing.
   */
  readonly duringRecovery: 'pauses' | 'continues' | { readonly failsWith: () => ArchipelagoError };
  /** Keeps the worker running while a stopping node hands its volumes over. */
  readonly outlastsDrain?: boolean;
  /** How long a run may make no progress before it counts as stalled. The default is a minute. */
  readonly stallMs?: number;
  /**
   * Starts a tenure. If it returns a promise, the next tenure on this node waits for that, and a rejection ends the
   * process. Otherwise the worker itself must keep a run of an earlier tenure from overlapping with a new one.
   */
  lead(tenure: Tenure): void | Promise<void>;
  /** Called on every node, after the change has started or ended the tenure. */
  registryChanged?(change: RegistryChange): void;
  /** Runs on every node until it stops, to collect what the worker needs if this node becomes the leader. */
  watch?(signal: AbortSignal): Promise<void>;
  /** Returns the runs that wait for a service outside the cluster. */
  waiting?(): NonNullable<WorkerStatus['waiting']>;
  /** The last work of a worker that outlasts the drain. Called only within a tenure. */
  flush?(): Promise<void>;
}

/** A period in which a worker may act. It ends with the leadership, the node, or a recovery that pauses the worker. */
export interface Tenure {
  /** Aborts at the end, and stays aborted if this node leads again. */
  readonly signal: AbortSignal;
  readonly isActive: boolean;
  /** Throws during a recovery if the worker declares `failsWith`. */
  admitRun(): void;
  /** These two record the outcome of a run. They do nothing after the end, which itself makes runs fail. */
  succeeded(): void;
  failed(error: unknown): void;
  /** Watches a run for a stall, and returns it. `repeat` does that itself. */
  track<Result>(run: Promise<Result>): Promise<Result>;
  /** Restarts the stall time of the tracked runs. */
  progressed(): void;
  /** Alternates a pause and `run` until the end. A run fails if it calls `failed` or throws an `ArchipelagoError`. */
  repeat(pauseMs: number, run: () => Promise<unknown>): Promise<void>;
}

export interface LeaderWorkersOptions {
  readonly registry: Pick<Registry, 'awaitsAdoption' | 'onChange'>;
  readonly clock: Clock;
}

type Outcomes = Pick<WorkerStatus, 'lastSuccessAt' | 'lastError' | 'consecutiveErrors'>;

interface Slot {
  readonly worker: LeaderWorker;
  readonly outcomes: Outcomes;
  tenure: WorkerTenure | null;
  /** The promise of the latest `lead` is pending. */
  isBusy: boolean;
  /** The runs in flight. One of an earlier tenure counts too, because it blocks the worker. */
  readonly runs: Set<{ progressedMs: number }>;
  /** The times of the first and the latest of the consecutive errors. */
  errors: { readonly firstMs: number; readonly lastMs: number } | null;
}

export class LeaderWorkers {
  private readonly options: LeaderWorkersOptions;
  private readonly slots: readonly Slot[];
  private readonly watching = new AbortController();
  private phase: 'new' | 'running' | 'draining' | 'stopped' = 'new';
  private isLeader = false;

  constructor(options: LeaderWorkersOptions, workers: readonly LeaderWorker[]) {
    this.options = options;
    this.slots = workers.map((worker) => ({
      worker,
      outcomes: { lastSuccessAt: null, lastError: null, consecutiveErrors: 0 },
      tenure: null,
      isBusy: false,
      runs: new Set(),
      errors: null,
    }));
  }

  /** No worker runs before this call, even if this node is already the leader. A stop before it is final. */
  start(): void {
    if (this.phase !== 'new') return;
    this.phase = 'running';
    this.options.registry.onChange((change) => {
      if (change.kind === 'collection' || change.kind === 'reset') this.updateTenures();
      for (const { worker } of this.slots) worker.registryChanged?.(change);
    });
    for (const { worker } of this.slots) void worker.watch?.(this.watching.signal);
    this.updateTenures();
  }

  leaderChanged(isLeader: boolean): void {
    this.isLeader = isLeader;
    this.updateTenures();
  }

  /** Stops the workers that do not outlast the drain. It does not wait for their runs, which may need a quorum. */
  beginStop(): void {
    this.phase = 'draining';
    this.watching.abort();
    this.updateTenures();
  }

  /** Flushes and stops the remaining workers. Must follow the drain. */
  async stop(): Promise<void> {
    try {
      for (const { worker, tenure } of this.slots) if (tenure !== null) await worker.flush?.();
    } finally {
      this.phase = 'stopped';
      this.updateTenures();
    }
  }

  /** Returns null unless this node is the leader. */
  status(): WorkerStatus[] | null {
    if (!this.isLeader) return null;
    const nowMs = this.options.clock.nowMs();
    return this.slots.map(({ worker, outcomes, runs, errors }) => ({
      name: worker.name,
      awaitsAdoption: worker.duringRecovery !== 'continues' && this.options.registry.awaitsAdoption,
      ...outcomes,
      failing:
        errors !== null &&
        errors.lastMs - errors.firstMs >= FAILING_AFTER_MS &&
        (runs.size > 0 || nowMs - errors.lastMs < ERROR_EXPIRY_MS),
      stalled: [...runs].some(({ progressedMs }) => nowMs - progressedMs > (worker.stallMs ?? DEFAULT_STALL_MS)),
      ...(worker.waiting && { waiting: worker.waiting() }),
    }));
  }

  private mayRun({ duringRecovery, outlastsDrain = false }: LeaderWorker): boolean {
    if (!this.isLeader || (duringRecovery === 'pauses' && this.options.registry.awaitsAdoption)) return false;
    return this.phase === 'running' || (this.phase === 'draining' && outlastsDrain);
  }

  private updateTenures(): void {
    for (const slot of this.slots) {
      if (!this.mayRun(slot.worker)) {
        slot.tenure?.end();
        slot.tenure = null;
      } else if (slot.tenure === null && !slot.isBusy) this.beginTenure(slot);
    }
  }

  private beginTenure(slot: Slot): void {
    // Another leader may have done the failed work since.
    slot.outcomes.consecutiveErrors = 0;
    slot.errors = null;
    slot.tenure = new WorkerTenure(this.options, slot);
    const leading = slot.worker.lead(slot.tenure);
    if (leading === undefined) return;
    slot.isBusy = true;
    void leading.then(() => {
      slot.isBusy = false;
      this.updateTenures();
    });
  }
}

class WorkerTenure implements Tenure {
  private readonly options: LeaderWorkersOptions;
  private readonly worker: LeaderWorker;
  private readonly outcomes: Outcomes;
  private readonly slot: Slot;
  private readonly ended = new AbortController();
  readonly signal = this.ended.signal;

  constructor(options: LeaderWorkersOptions, slot: Slot) {
    this.options = options;
    this.worker = slot.worker;
    this.outcomes = slot.outcomes;
    this.slot = slot;
  }

  get isActive(): boolean {
    return !this.signal.aborted;
  }

  end(): void {
    const hint = 'the next leader continues its work';
    this.ended.abort(new ArchipelagoError('unavailable', `the ${this.worker.name} worker has stopped`, { hint }));
  }

  admitRun(): void {
    const { duringRecovery } = this.worker;
    if (typeof duringRecovery === 'object' && this.options.registry.awaitsAdoption) throw duringRecovery.failsWith();
  }

  succeeded(): void {
    if (!this.isActive) return;
    this.outcomes.lastSuccessAt = this.now();
    this.outcomes.consecutiveErrors = 0;
    this.slot.errors = null;
  }

  failed(error: unknown): void {
    if (!this.isActive) return;
    const { code, message } = ArchipelagoError.from(error, `the ${this.worker.name} worker`);
    this.outcomes.lastError = { at: this.now(), code, message: abbreviate(message, MAX_MESSAGE_LENGTH) };
    this.outcomes.consecutiveErrors++;
    const lastMs = this.options.clock.nowMs();
    this.slot.errors = { firstMs: this.slot.errors?.firstMs ?? lastMs, lastMs };
  }

  track<Result>(run: Promise<Result>): Promise<Result> {
    const { runs, errors } = this.slot;
    const entry = { progressedMs: this.options.clock.nowMs() };
    if (errors !== null && entry.progressedMs - errors.lastMs >= ERROR_EXPIRY_MS) this.slot.errors = null;
    runs.add(entry);
    const ended = () => runs.delete(entry);
    run.then(ended, ended);
    return run;
  }

  progressed(): void {
    for (const run of this.slot.runs) run.progressedMs = this.options.clock.nowMs();
  }

  async repeat(pauseMs: number, run: () => Promise<unknown>): Promise<void> {
    for (;;) {
      await pause(this.options.clock, pauseMs, this.signal);
      if (!this.isActive) return;
      const { lastError } = this.outcomes;
      try {
        this.admitRun();
        await this.track(run());
        if (this.outcomes.lastError === lastError) this.succeeded();
      } catch (error) {
        if (!(error instanceof ArchipelagoError)) throw error;
        this.failed(error);
      }
    }
  }

  private now(): string {
    return new Date(this.options.clock.wallMs()).toISOString();
  }
}
