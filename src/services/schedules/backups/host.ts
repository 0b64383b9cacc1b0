/** Runs this node's backup workers: one job process for each scheduled run in which the node takes part. */
import { ArchipelagoError, type ErrorBody, type Timer } from '../../../base/index.ts';
import {
  type BackupTask,
  type TaskOutcome,
  WORKER_LEASE_MS,
  type WorkerPoll,
  type WorkerReport,
  type WorkerSetup,
} from '../../../cluster/backup-worker-methods.ts';
import type { ClusterAccess } from '../../../cluster/cluster-access.ts';
import { isReplaced, latestStartOf } from '../../../registry/index.ts';
import type { Handlers } from '../../../rpc/index.ts';
import { ChangeSignal } from '../../../volume/index.ts';
import type { BackupProcesses } from '../../backups/processes.ts';
import { awaitsRestore } from '../incomplete-restore.ts';
import { holdersAmong } from '../reused-names.ts';
import { hasSameTarget, scheduleRemoved, targetChanged } from '../run.ts';
import { findSplitVolumes, volumesOf } from '../selection.ts';
import type { RetentionFacts } from './expiry.ts';
import { BACKUP_WORKER_JOB, type WorkerParent } from './methods.ts';

/** The workers of further schedules wait, while other nodes do their work. */
const MAX_SCHEDULES = 4;
const POLL_MS = 1000;
/** How long a worker may go without progress. Each retry counts as progress, so these outlast one request. */
const STALL_MS = { queued: Infinity, starting: 2 * 60_000, ready: 15 * 60_000 };

interface WorkerHostOptions {
  readonly cluster: ClusterAccess;
  readonly clusterId: string;
  readonly backupProcesses: BackupProcesses;
}

export class BackupWorkerHost {
  private readonly options: WorkerHostOptions;
  /** By worker id, in the order of their arrival. */
  private readonly workers = new Map<string, HostedWorker>();

  constructor(options: WorkerHostOptions) {
    this.options = options;
  }

  async poll(poll: WorkerPoll): Promise<WorkerReport> {
    const { workerId, setup } = poll;
    if (setup !== null && !this.workers.has(workerId)) {
      const { scheduleId } = setup.schedule;
      // The worker of a previous leader would duplicate backups until its lease expires.
      for (const [id, other] of this.workers)
        if (other.setup.schedule.scheduleId === scheduleId && other.setup.term < setup.term) void this.stop(id);
      this.workers.set(workerId, new HostedWorker(this.options, setup, () => void this.stop(workerId)));
    }
    const worker = this.workers.get(workerId);
    if (worker === undefined) return { state: 'queued', waiting: null, outcomes: [], error: this.ended().toBody() };
    // A run must not wait for the workers that earlier runs of its schedule have left in the background.
    const scheduleIds = new Set(Array.from(this.workers.values(), (each) => each.setup.schedule.scheduleId));
    return worker.poll(poll, [...scheduleIds].indexOf(worker.setup.schedule.scheduleId) < MAX_SCHEDULES);
  }

  async stop(workerId: string): Promise<void> {
    await this.workers.get(workerId)?.stop(this.ended());
    this.workers.delete(workerId);
  }

  private ended(): ArchipelagoError {
    return new ArchipelagoError('unavailable', `node ${this.options.cluster.node}: the backup worker has stopped`);
  }
}

class HostedWorker {
  readonly setup: WorkerSetup;
  private readonly options: WorkerHostOptions;
  private readonly expire: () => void;
  private readonly stopping = new AbortController();
  private readonly reported: ChangeSignal;
  private readonly assigned: ChangeSignal;
  private state: WorkerReport['state'] = 'queued';
  private waiting: string | null = null;
  private error: ErrorBody | null = null;
  private process: Promise<void> | null = null;
  private lease: Timer | null = null;
  private latest: WorkerPoll | null = null;
  private lastNumber = 0;
  /** The tasks that the process has not fetched. */
  private readonly inbox: BackupTask[] = [];
  /** The outcomes that the leader has not acknowledged. */
  private outcomes: TaskOutcome[] = [];
  private progressedMs = 0;

  constructor(options: WorkerHostOptions, setup: WorkerSetup, expire: () => void) {
    this.options = options;
    this.setup = setup;
    this.expire = expire;
    this.reported = new ChangeSignal(options.cluster.clock);
    this.assigned = new ChangeSignal(options.cluster.clock);
  }

  async poll(poll: WorkerPoll, mayStart: boolean): Promise<WorkerReport> {
    if (poll.sequence > (this.latest?.sequence ?? 0) && !this.stopping.signal.aborted) {
      this.accept(poll);
      if (mayStart) this.process ??= this.start();
    }
    const isBusy = this.state === 'starting' || poll.tasks.length > 0;
    if (isBusy && this.outcomes.length === 0 && this.error === null)
      await this.reported.next(this.options.cluster.clock.nowMs() + POLL_MS);
    return { state: this.state, waiting: this.waiting, outcomes: [...this.outcomes], error: this.error };
  }

  async stop(reason: ArchipelagoError): Promise<void> {
    this.lease?.cancel();
    this.fail(reason);
    await this.process;
  }

  private accept(poll: WorkerPoll): void {
    const { cluster, backupProcesses } = this.options;
    const { clock } = cluster;
    // The usual watchdog would never fire, because the process always waits for its next assignment.
    const stallMs = STALL_MS[this.state];
    if (this.state !== 'starting' && !this.latest?.tasks.length) this.progressedMs = clock.nowMs();
    if (clock.nowMs() - this.progressedMs > stallMs) this.fail(backupProcesses.stalled(stallMs));
    this.lease?.cancel();
    this.lease = clock.setTimer(WORKER_LEASE_MS, this.expire);
    this.latest = poll;
    this.outcomes = this.outcomes.filter(({ number }) => poll.tasks.some((task) => task.number === number));
    this.inbox.push(...poll.tasks.filter(({ number }) => number > this.lastNumber));
    this.lastNumber = this.inbox.at(-1)?.number ?? this.lastNumber;
    this.assigned.notify();
  }

  private start(): Promise<void> {
    const { backupProcesses, clusterId } = this.options;
    const call = { ...this.setup, target: this.setup.schedule.target!, clusterId };
    const options = { handlers: this.handlers(), signal: this.stopping.signal, stallMs: STALL_MS.starting };
    this.state = 'starting';
    return backupProcesses
      .start(BACKUP_WORKER_JOB, { call }, options)
      .catch((error: unknown) => this.fail(ArchipelagoError.from(error, 'running the backup worker')));
  }

  private fail(error: ArchipelagoError): void {
    this.error ??= error.toBody();
    this.stopping.abort(error);
    this.assigned.notify();
    this.reported.notify();
  }

  private handlers(): Handlers<WorkerParent> {
    const { signal } = this.stopping;
    const progressed = () => {
      this.progressedMs = this.options.cluster.clock.nowMs();
    };
    let bytesPerSecond: number | null = null;
    return {
      nextAssignment: async () => {
        if (this.state === 'starting') this.reported.notify();
        this.state = 'ready';
        while (!signal.aborted && this.inbox.length === 0 && bytesPerSecond === this.latest!.bytesPerSecond)
          await this.assigned.next(this.options.cluster.clock.nowMs() + WORKER_LEASE_MS);
        ({ bytesPerSecond } = this.latest!);
        return signal.aborted ? null : { tasks: this.inbox.splice(0), bytesPerSecond };
      },
      finished: (outcome) => {
        // The task was interrupted, and another worker repeats it.
        if (signal.aborted) return;
        progressed();
        this.outcomes.push(outcome);
        this.reported.notify();
      },
      progressed,
      waiting: ({ problem }) => {
        progressed();
        this.waiting = problem;
      },
      retentionFacts: () => this.retentionFacts(),
    };
  }

  private async retentionFacts(): Promise<RetentionFacts | null> {
    const { cluster, clusterId } = this.options;
    const { registry, clock } = cluster;
    const started = this.setup.schedule;
    const startedAt = latestStartOf(started);
    await cluster.barrier();
    const schedule = registry.schedules.get(started.scheduleId);
    if (schedule === undefined) throw scheduleRemoved();
    if (!hasSameTarget(schedule, started)) throw targetChanged();
    if (latestStartOf(schedule) !== startedAt) return null;
    const volumes = registry.sortedRecords().filter(({ kind }) => kind === 'volume');
    const volumeIds = volumes.map(({ id }) => String(id));
    const sourceIds = volumes.flatMap(({ restoredFrom: from }) => (from?.clusterId === clusterId ? from.id : []));
    const replacedIds = volumes.filter(isReplaced).map(({ id }) => String(id));
    const covered = volumesOf(registry, schedule);
    const coveredIds = covered.map(({ id }) => String(id));
    const adoptedClusterIds = registry.siteRestore?.adoptedClusterIds ?? [];
    return {
      schedule: awaitsRestore(registry, schedule) ? { ...schedule, pruningSuspended: true } : schedule,
      startedAt,
      clusterId,
      adoptedClusterIds,
      volumeIds,
      sourceIds,
      replacedIds,
      coveredIds,
      splitIds: findSplitVolumes(covered, schedule.groupBy).map(({ id }) => String(id)),
      nameHolders: holdersAmong(volumes, schedule),
      wallMs: clock.wallMs(),
    };
  }
}
