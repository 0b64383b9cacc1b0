/** The leader's side of a run's backup workers: it starts them, assigns tasks, and replaces the workers that fail. */
import { randomBytes } from 'node:crypto';
import { onAbort } from '../../../api/jobs/job.ts';
import { ArchipelagoError, retryUntil } from '../../../base/index.ts';
import {
  type BackupTask,
  type BackupTasks,
  type TaskKind,
  type TaskOutcome,
  WORKER_LEASE_MS,
  type WorkerReport,
} from '../../../cluster/backup-worker-methods.ts';
import type { ClusterAccess } from '../../../cluster/cluster-access.ts';
import type { Schedule } from '../../../registry/index.ts';
import { ChangeSignal } from '../../../volume/index.ts';

/** Each worker may list the whole target. */
const MAX_WORKERS = 8;
/** The tasks of one worker, without and with a limit for the run. Their buffers share the memory of one process. */
const WORKER_TASKS = { usual: 4, most: 32 };
/** How often a node's worker is started, and how many workers may be lost with one task. */
const MAX_ATTEMPTS = 3;
/** How long the first task waits for all workers, so that the fastest does not take the volumes of the others. */
const ASSEMBLY_MS = 5000;
const IDLE_POLL_MS = 1000;
const RETRY_MS = 250;
/** A task is not detached before this time, because starting the workers of another run takes seconds too. */
export const PATIENCE_MS = 5000;

/** Takes the place of a task's output if its run continues without it. */
export class Detached<Output> {
  /** Null if the task had not started, and was withdrawn. */
  readonly result: Promise<Output> | null;
  readonly elapsedMs: number;

  constructor(result: Promise<Output> | null, elapsedMs: number) {
    this.result = result;
    this.elapsedMs = elapsedMs;
  }
}

type DetachableKind = 'backUp' | 'maintain';
type Result<Kind extends TaskKind> =
  | BackupTasks[Kind]['output']
  | (Kind extends DetachableKind ? Detached<BackupTasks[Kind]['output']> : never);

interface PoolOptions {
  readonly cluster: Pick<ClusterAccess, 'node' | 'clock' | 'log' | 'registry' | 'atNode'>;
  readonly schedule: Schedule;
  readonly term: number;
  /** The owner of each volume or group, and estimates of the tasks and of their chunks. */
  readonly work: { readonly owners: readonly (string | null)[]; readonly tasks: number; readonly chunks: number };
  readonly signal: AbortSignal;
  readonly bandwidthOfWorker: () => number | null;
  /** Called after each report of a worker. */
  readonly onReport: (waiting: string | null) => void;
}

interface QueuedTask extends Omit<BackupTask, 'number'> {
  readonly owner: string | null;
  result: PromiseWithResolvers<unknown>;
  attempts: number;
  assignedMs?: number;
  /** It counts towards no limit. It gets no second attempt, whose snapshot would be much newer than its run. */
  isDetached?: true;
  /** The first failure of a backup, whose cause may be the node. */
  failure?: { readonly node: string; readonly outcome: TaskOutcome };
}

interface Worker {
  readonly id: string;
  readonly node: string;
  readonly tasks: Map<number, QueuedTask>;
  readonly assigned: ChangeSignal;
  report: WorkerReport | null;
}

export class WorkerPool {
  /** Set once the pool performs no more tasks. */
  failure: ArchipelagoError | null = null;
  /** Set once the run has ended. */
  isReleased = false;
  private readonly options: PoolOptions;
  private readonly workers = new Set<Worker>();
  /** The nodes without a worker, the best first. */
  private readonly candidates: string[];
  private readonly starts = new Map<string, number>();
  private readonly errors = new Map<string, ArchipelagoError>();
  /** By the node that should perform them. No list is empty. */
  private readonly queues = new Map<string | null, QueuedTask[]>();
  /** The failed backups that wait for another node. */
  private readonly retries: QueuedTask[] = [];
  private readonly stops: Promise<unknown>[] = [];
  private readonly assembledMs: number;
  private wanted: number;
  /** The worker that has cached the headers of the manifests. */
  private surveyor: Worker | null = null;
  private lastNumber = 0;
  private lastSequence = 0;

  constructor(options: PoolOptions) {
    const { cluster, schedule, work, signal } = options;
    this.options = options;
    this.candidates = rankNodes(options);
    this.wanted = Math.min(MAX_WORKERS, this.candidates.length, schedule.parallel ?? Infinity, work.tasks || 1);
    this.assembledMs = cluster.clock.nowMs() + ASSEMBLY_MS;
    onAbort(signal, () => this.fail(signal.reason));
  }

  /** `owner` is the preferred node. */
  perform<Kind extends TaskKind>(kind: Kind, input: BackupTasks[Kind]['input'], owner: string | null = null) {
    const result = Promise.withResolvers<unknown>();
    if (this.failure !== null) result.reject(this.failure);
    else {
      // The owners get their volumes only if all tasks of this turn are queued first.
      if (this.queues.size === 0) queueMicrotask(() => this.update());
      this.enqueue({ kind, input, owner, result, attempts: 0 });
    }
    return result.promise as Promise<Result<Kind>>;
  }

  /** Returns the number of attached tasks in flight, or 0 unless all are of this kind and have taken this long. */
  countIfAllSlow(kind: DetachableKind, minMs: number): number {
    const tasks = [...this.workers].flatMap(attachedTasksOf);
    const sinceMs = this.options.cluster.clock.nowMs() - minMs;
    return tasks.every((task) => task.kind === kind && task.assignedMs! <= sinceMs) ? tasks.length : 0;
  }

  /** Resolves all tasks with `Detached`. Those in flight continue, and the others are withdrawn. */
  detach(): void {
    const nowMs = this.options.cluster.clock.nowMs();
    for (const task of [...this.workers].flatMap(attachedTasksOf)) {
      const { resolve } = task.result;
      task.result = Promise.withResolvers();
      task.isDetached = true;
      resolve(new Detached(task.result.promise, nowMs - task.assignedMs!));
    }
    for (const task of this.retries.splice(0)) this.settle(task, task.failure!.outcome, task.failure!.node);
    for (const { result } of [...this.queues.values()].flat()) result.resolve(new Detached(null, 0));
    this.queues.clear();
  }

  get hasDetachedTasks(): boolean {
    return this.detachedTasks().length > 0;
  }

  /** Closes the pool when its detached tasks have ended. Until then, only their workers stay. */
  async release(): Promise<void> {
    this.isReleased = true;
    this.update();
    await Promise.allSettled(this.detachedTasks().map(({ result }) => result.promise));
    await this.close();
  }

  busy(): Worker[] {
    return [...this.workers].filter(({ tasks }) => tasks.size > 0);
  }

  /** Keeps a single worker, and those with detached tasks, which frees the memory of the others. */
  shrink(): void {
    const [kept] = this.available();
    this.wanted = 1;
    for (const worker of [...this.workers].filter((each) => each !== kept && each.tasks.size === 0)) {
      this.stop(worker);
      this.candidates.unshift(worker.node);
    }
  }

  /** Resolves when the interrupted workers have cleaned up. */
  async close(): Promise<void> {
    this.fail(new ArchipelagoError('cancelled', 'the run has ended'));
    await Promise.all(this.stops);
  }

  private enqueue(task: QueuedTask): void {
    if (!this.queues.has(task.owner)) this.queues.set(task.owner, []);
    this.queues.get(task.owner)!.push(task);
  }

  private update(): void {
    if (this.failure !== null) return;
    if (this.isReleased) {
      for (const worker of this.workers) if (worker.tasks.size === 0) this.stop(worker);
      return;
    }
    const { node, clock } = this.options.cluster;
    this.recruit();
    const workers = [...this.workers];
    const isAssembling = workers.some(isStarting);
    if (workers.length === 0) this.fail(this.errors.get(node)!);
    else if (!isAssembling || clock.nowMs() >= this.assembledMs) this.dispatch();
  }

  private recruit(): void {
    const { workers, candidates } = this;
    const { node: leader, registry } = this.options.cluster;
    const count = () => [...workers].filter((worker) => !isDelayed(worker) && !this.isDrained(worker.node)).length;
    // If the target is at fault, a large cluster must not try all of its nodes.
    if (this.lastNumber === 0 && this.errors.size >= MAX_WORKERS) candidates.length = 0;
    while (count() < this.wanted && workers.size < MAX_WORKERS && candidates.length > 0) {
      const node = candidates.shift()!;
      if (registry.node(node)?.alive && !this.isDrained(node)) this.start(node);
    }
    // The target was checked on the voters, so the leader is the last resort, even if it is drained.
    if (workers.size === 0 && !this.errors.has(leader)) this.start(leader);
  }

  private isDrained(node: string): boolean {
    return this.options.cluster.registry.node(node)?.drained !== undefined;
  }

  /** Returns the workers that may get tasks, the least busy first. */
  private available(): Worker[] {
    const ready = [...this.workers].filter(isReady);
    const preferred = ready.filter(({ node, report }) => !this.isDrained(node) && report!.waiting === null);
    const rank = (worker: Worker) => 2 * loadOf(worker) - Number(worker === this.surveyor);
    return (preferred.length > 0 ? preferred : ready).sort((a, b) => rank(a) - rank(b));
  }

  private dispatch(): void {
    const { queues } = this;
    const { parallel } = this.options.schedule;
    const maxTasks = parallel === undefined ? WORKER_TASKS.usual : WORKER_TASKS.most;
    let running = [...this.workers].reduce((sum, worker) => sum + loadOf(worker), 0);
    while (this.retries.length > 0 && running < (parallel ?? Infinity)) {
      const { node, outcome } = this.retries[0]!.failure!;
      const worker = this.available().find((each) => each.node !== node);
      const isExpected = [...this.workers].some((each) => each.node !== node && isStarting(each));
      if (worker === undefined ? isExpected : loadOf(worker) >= maxTasks) break;
      const task = this.retries.shift()!;
      if (worker === undefined) this.settle(task, outcome, node);
      else {
        this.assign(task, worker);
        running++;
      }
    }
    for (; queues.size > 0 && running < (parallel ?? Infinity); running++) {
      const available = this.available();
      const idlest = available.filter((each) => loadOf(each) < maxTasks && loadOf(each) === loadOf(available[0]!));
      const worker = idlest.find(({ node }) => queues.has(node)) ?? idlest[0];
      if (worker === undefined) return;
      this.assign(this.takeTask(worker, available), worker);
    }
  }

  private assign(task: QueuedTask, worker: Worker): void {
    if (task.kind === 'survey') this.surveyor = worker;
    task.assignedMs = this.options.cluster.clock.nowMs();
    worker.tasks.set(++this.lastNumber, task);
    worker.assigned.notify();
  }

  /** A node that cannot read the store fails fast, and so takes most volumes. Each gets an attempt on a second node. */
  private settle(task: QueuedTask, outcome: TaskOutcome, node: string): void {
    if (task.kind === 'backUp' && task.failure === undefined && !task.isDetached && maySucceedElsewhere(outcome)) {
      this.retries.push({ ...task, failure: { node, outcome } });
      this.wanted = Math.max(this.wanted, 2);
    } else if ('error' in outcome) task.result.reject(ArchipelagoError.fromBody(outcome.error));
    else task.result.resolve(outcome.output);
  }

  /** Any node can read a snapshot. A worker takes its own volumes, then those without a worker, then any. */
  private takeTask({ node }: Worker, available: readonly Worker[]): QueuedTask {
    const { queues } = this;
    const queue =
      queues.get(node) ??
      [...queues.values()].find(([first]) => !available.some((worker) => worker.node === first!.owner)) ??
      [...queues.values()].reduce((longest, each) => (each.length > longest.length ? each : longest));
    const task = queue.shift()!;
    if (queue.length === 0) queues.delete(task.owner);
    return task;
  }

  private start(node: string): void {
    const assigned = new ChangeSignal(this.options.cluster.clock);
    const worker: Worker = { id: randomBytes(8).toString('hex'), node, tasks: new Map(), assigned, report: null };
    this.starts.set(node, (this.starts.get(node) ?? 0) + 1);
    this.workers.add(worker);
    this.follow(worker).catch((error: unknown) => this.lose(worker, ArchipelagoError.from(error, `node ${node}`)));
  }

  private async follow(worker: Worker): Promise<void> {
    while (this.workers.has(worker)) {
      const report = await this.poll(worker);
      if (!this.workers.has(worker)) return;
      for (const outcome of report.outcomes) {
        const task = worker.tasks.get(outcome.number);
        worker.tasks.delete(outcome.number);
        if (task !== undefined) this.settle(task, outcome, worker.node);
      }
      if (report.error !== null) throw ArchipelagoError.fromBody(report.error);
      worker.report = report;
      this.update();
      const busy = this.busy();
      const waiting = (busy.length > 0 ? busy : [...this.workers]).find((each) => each.report?.waiting);
      this.options.onReport(waiting?.report?.waiting ?? null);
      // The node holds a poll only while the worker is busy.
      if (report.state !== 'starting' && worker.tasks.size === 0)
        await worker.assigned.next(this.options.cluster.clock.nowMs() + IDLE_POLL_MS);
    }
  }

  private detachedTasks(): QueuedTask[] {
    return [...this.workers].flatMap(({ tasks }) => [...tasks.values()].filter(({ isDetached }) => isDetached));
  }

  private poll(worker: Worker): Promise<WorkerReport> {
    const { cluster, schedule, term, work, bandwidthOfWorker } = this.options;
    const { clock, registry } = cluster;
    const retryOn = () => this.workers.has(worker) && isReady(worker) && registry.node(worker.node)?.alive === true;
    return retryUntil({ clock, timeoutMs: WORKER_LEASE_MS, intervalMs: RETRY_MS, retryOn }, () =>
      cluster.atNode(worker.node, 'pollBackupWorker', {
        workerId: worker.id,
        sequence: ++this.lastSequence,
        setup: worker.report === null ? { schedule, term, expectedChunks: Math.ceil(work.chunks / this.wanted) } : null,
        tasks: Array.from(worker.tasks, ([number, { kind, input }]) => ({ number, kind, input })),
        bytesPerSecond: bandwidthOfWorker(),
      }),
    );
  }

  private lose(worker: Worker, error: ArchipelagoError): void {
    if (!this.workers.has(worker)) return;
    const { cluster, schedule } = this.options;
    const { node } = worker;
    const { code, message, hint } = error;
    cluster.log.warn({ schedule: schedule.name, worker: node, code, error: message, hint }, 'a backup worker failed');
    this.stop(worker);
    this.errors.set(node, error);
    // A node that has not reached the target would only fail again.
    if (isReady(worker) && this.starts.get(node)! < MAX_ATTEMPTS) this.candidates.push(node);
    for (const task of worker.tasks.values()) {
      if (++task.attempts < MAX_ATTEMPTS && !task.isDetached) this.enqueue(task);
      else task.result.reject(error);
    }
    this.update();
  }

  private stop(worker: Worker): void {
    const { cluster } = this.options;
    this.workers.delete(worker);
    worker.assigned.notify();
    // If the call fails, the worker's lease expires.
    const stopped = cluster.atNode(worker.node, 'stopBackupWorker', { workerId: worker.id }).catch(() => undefined);
    if (worker.tasks.size > 0) this.stops.push(stopped);
  }

  private fail(error: ArchipelagoError): void {
    this.failure ??= error;
    const lists = [this.retries, ...this.queues.values(), ...Array.from(this.workers, ({ tasks }) => tasks.values())];
    for (const tasks of lists) for (const { result } of tasks) result.reject(error);
    this.queues.clear();
    for (const worker of this.workers) this.stop(worker);
  }
}

const attachedTasksOf = ({ tasks }: Worker) => [...tasks.values()].filter(({ isDetached }) => !isDetached);

const loadOf = (worker: Worker) => attachedTasksOf(worker).length;

const isReady = ({ report }: Worker) => report?.state === 'ready';

/** Another node should stand in for such a worker. */
const isDelayed = ({ report }: Worker) => report !== null && (report.state === 'queued' || report.waiting !== null);

const isStarting = (worker: Worker) => !isReady(worker) && !isDelayed(worker);

function maySucceedElsewhere(outcome: TaskOutcome): boolean {
  const errors = 'error' in outcome ? [outcome.error] : (outcome.output as BackupTasks['backUp']['output']);
  return errors.some((error) => error !== null && error.code !== 'no-space' && error.code !== 'cancelled');
}

/** Returns the nodes that can run a worker: those that own the most volumes first, and the leader before its equals. */
function rankNodes({ cluster: { node: leader, registry }, work: { owners } }: PoolOptions): string[] {
  const owned = Map.groupBy(owners, (owner) => owner);
  const score = (node: string) => 2 * (owned.get(node)?.length ?? 0) + Number(node === leader);
  return Array.from(registry.nodes(), ({ name }) => name).sort((a, b) => score(b) - score(a));
}
