/** Runs the moves that the registry records. Only the Raft leader does this, and the next leader starts them again. */
import { isDeepStrictEqual } from 'node:util';
import { type Job, type JobControl, onAbort, startJob } from '../../api/jobs/job.ts';
import { ArchipelagoError, abbreviate, type Generation, pause, Semaphore, type VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type RunJob, STORE_WATCHDOG } from '../../daemon/job/run.ts';
import type { JobTable } from '../../gateway/admin/job-table.ts';
import {
  type Command,
  type Move,
  type MoveProgress,
  moveSnapshotName,
  type RegistryChange,
  type VolumeRecord,
} from '../../registry/index.ts';
import { changeVolume } from '../volumes/changing.ts';
import { MOVES_AT_ONCE } from './limits.ts';
import { MOVE_JOB, NO_PROGRESS } from './methods.ts';
import { viewOf } from './move-handlers.ts';
import { countClones, planMove } from './move-plan.ts';

const RECORD_MS = 1000;
const FIRST_RETRY_MS = 250;
const LAST_RETRY_MS = 30_000;
const SWEEP_MS = 10_000;
const MAX_MESSAGE_LENGTH = 300;
const QUEUED = 'other moves come first';

export interface MoveWorkerOptions {
  readonly cluster: ClusterAccess;
  readonly jobs: Pick<JobTable, 'add'>;
  readonly config: NodeConfig;
  readonly runJob: RunJob;
}

interface ActiveMove {
  readonly id: VolumeId;
  readonly move: Generation;
  readonly job: Job<unknown>;
  /** The most blocks that a run under this leader has passed. */
  furthest: number;
  waitingSince: string | undefined;
  /** The run in flight. It ends early if the registry no longer has it, as after a revert or a change of the rate. */
  run: { readonly id: Generation; readonly ended: AbortController } | null;
}

export class MoveWorker implements LeaderWorker {
  readonly name = 'move';
  /** The registry may lack snapshots, and have a move that was since reversed. */
  readonly duringRecovery = 'pauses';
  private readonly options: MoveWorkerOptions;
  private readonly turns = new Semaphore(MOVES_AT_ONCE);
  private readonly active = new Map<VolumeId, ActiveMove>();
  private tenure: Tenure | null = null;

  constructor(options: MoveWorkerOptions) {
    this.options = options;
  }

  lead(tenure: Tenure): Promise<void> {
    this.tenure = tenure;
    onAbort(tenure.signal, () => this.plan());
    this.plan();
    return tenure.repeat(SWEEP_MS, () => this.dropLeftovers());
  }

  registryChanged(change: RegistryChange): void {
    const isOfVolume = change.kind === 'volume' || change.kind === 'removed';
    if (change.kind === 'reset' || (isOfVolume && (change.volume.move || this.active.has(change.volume.id))))
      this.plan();
  }

  private async dropLeftovers(): Promise<void> {
    const { cluster } = this.options;
    const { registry } = cluster;
    const { byTrait } = registry.indexes;
    const used = new Set(byTrait.ids('moving').map((id) => registry.recordById(id)?.move?.snapshotId));
    if (byTrait.ids('moveSnapshot').some((id) => !used.has(id))) await cluster.propose({ type: 'dropMoveSnapshots' });
  }

  private plan(): void {
    const { registry } = this.options.cluster;
    for (const active of this.active.values()) {
      const move = this.moveOf(active);
      if (!this.tenure?.isActive) active.job.cancel(this.tenure?.signal.reason);
      else if (move === null)
        active.job.cancel(new ArchipelagoError('cancelled', 'the move was cancelled or replaced'));
      else if (registry.byId(active.id) === null)
        active.job.cancel(new ArchipelagoError('cancelled', 'the volume was moved to the trash'));
      else if (move.run !== active.run?.id) active.run?.ended.abort();
    }
    if (!this.tenure?.isActive) return;
    for (const id of registry.indexes.byTrait.ids('moving'))
      if (!this.active.has(id)) this.start(registry.recordById(id)!);
  }

  /** Returns null once the move has ended. */
  private moveOf({ id, move: moveId }: ActiveMove): Move | null {
    const move = this.options.cluster.registry.recordById(id)?.move;
    return move?.id === moveId && move.state === 'running' ? move : null;
  }

  private start({ id, name, move, trashed }: VolumeRecord): void {
    const job = startJob('move', trashed?.name ?? name, (control) => this.complete(active, control));
    const active: ActiveMove = { id, move: move!.id, job, run: null, furthest: 0, waitingSince: undefined };
    this.active.set(id, active);
    this.options.jobs.add(job, { caller: null, role: 'operator' });
    if (trashed) job.cancel(new ArchipelagoError('cancelled', 'the volume was moved to the trash'));
    void Promise.allSettled([job.result]).then(() => {
      this.active.delete(id);
      this.plan();
    });
  }

  /** Repeats runs until one completes. A failure is recorded as the reason for which the move waits. */
  private async complete(active: ActiveMove, job: JobControl): Promise<unknown> {
    const { cluster } = this.options;
    const { signal } = job;
    for (let delayMs = FIRST_RETRY_MS; !signal.aborted; delayMs = Math.min(2 * delayMs, LAST_RETRY_MS)) {
      try {
        return viewOf(await this.attempt(active, job));
      } catch (cause) {
        const error = ArchipelagoError.from(cause, 'moving a volume');
        if (signal.aborted || (active.run?.ended.signal.aborted && error.code !== 'no-space')) continue;
        cluster.log.warn({ volume: active.id, error: error.message }, 'a move has failed, and will be repeated');
        const waiting = abbreviate(error.message, MAX_MESSAGE_LENGTH);
        await this.record(active, job, { ...(this.moveOf(active)?.progress ?? NO_PROGRESS), waiting });
        await pause(cluster.clock, delayMs, signal);
      } finally {
        active.run = null;
      }
    }
    // A cancellation of the job must reach the registry, or the next leader would continue the move.
    while (signal.reason.code === 'cancelled' && this.moveOf(active) !== null && this.tenure?.isActive)
      await this.end(active, null).catch(() => pause(cluster.clock, FIRST_RETRY_MS));
    throw signal.reason;
  }

  private async attempt(active: ActiveMove, job: JobControl): Promise<VolumeRecord> {
    const { cluster } = this.options;
    const { id } = active;
    // New writes leave the former class at once, also while other moves have the turns.
    if (cluster.registry.byId(id)?.kind === 'volume' && this.moveOf(active)?.snapshotId === null) {
      const name = moveSnapshotName(active.move);
      await changeVolume(cluster, { volume: `id:${id}`, signal: job.signal }, (change) =>
        change.send('snapshot', { name, volumeName: change.record.name }),
      );
    }
    if (this.active.size > MOVES_AT_ONCE) await this.record(active, job, { ...NO_PROGRESS, waiting: QUEUED });
    return this.turns.run(() => this.run(active, job), { signal: job.signal });
  }

  private async run(active: ActiveMove, job: JobControl): Promise<VolumeRecord> {
    const { cluster, config, runJob } = this.options;
    const { registry, clock } = cluster;
    const { id, move } = active;
    const run = await cluster.propose({ type: 'beginMoveRun', id, move });
    await cluster.barrier();
    const record = registry.byId(id);
    if (record?.move?.run !== run) throw new ArchipelagoError('conflict', 'the move has started again');
    const ended = new AbortController();
    active.run = { id: run, ended };
    let totalBlocks = 0;
    let isRecording = false;
    const recordLatest = async (progress: MoveProgress) => {
      isRecording = true;
      await Promise.all([this.record(active, job, progress), pause(clock, RECORD_MS)]);
      isRecording = false;
    };
    const handlers = {
      moved: (progress: MoveProgress) => {
        ({ totalBlocks } = progress);
        // A queued move may be the one that frees the space.
        if (progress.waiting !== null && this.active.size > MOVES_AT_ONCE)
          ended.abort(new ArchipelagoError('no-space', progress.waiting));
        if (!isRecording) void recordLatest(progress);
        return registry.nodes().some(({ name }) => registry.volumesWithClientsAt(name).length > 0);
      },
      exists: (snapshot: { id: VolumeId }) => cluster.barrier().then(() => registry.recordById(snapshot.id) !== null),
    };
    const signal = AbortSignal.any([job.signal, ended.signal]);
    const plan = planMove(registry, record, run);
    const result = await runJob(MOVE_JOB, { config, plan }, { ...STORE_WATCHDOG, handlers, clock, signal });
    const done = Math.max(totalBlocks, result.movedBlocks);
    job.progress = { done, total: done, unit: 'blocks' };
    return this.end(active, { run, report: { ...result, clones: countClones(registry, plan) } });
  }

  /** Never rejects: the progress is only for display. */
  private async record(active: ActiveMove, job: JobControl, reported: MoveProgress): Promise<void> {
    const { waitingSince: _, ...figures } = reported;
    const { doneBlocks: done, totalBlocks: total, waiting } = figures;
    if (done > active.furthest || waiting === QUEUED) active.waitingSince = undefined;
    active.furthest = Math.max(active.furthest, done);
    if (waiting !== null && waiting !== QUEUED) active.waitingSince ??= this.options.cluster.now();
    const progress = { ...figures, ...(active.waitingSince !== undefined && { waitingSince: active.waitingSince }) };
    job.progress = { done, total, unit: 'blocks', ...(waiting !== null && { waiting }) };
    if (isDeepStrictEqual(progress, this.moveOf(active)?.progress)) return;
    const { id, move } = active;
    await Promise.allSettled([this.options.cluster.propose({ type: 'recordMove', id, move, progress })]);
  }

  private end({ id, move }: ActiveMove, result: Extract<Command, { type: 'endMove' }>['result']) {
    const { cluster } = this.options;
    return cluster.propose({ type: 'endMove', id, move, result, finishedAt: cluster.now() });
  }
}
