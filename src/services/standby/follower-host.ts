/** The leader's side of one follower process: it starts each pass, and records its outcome. */

import {
  ArchipelagoError,
  abbreviate,
  BACKUP_BASE_LABEL,
  type ErrorBody,
  pause,
  type VolumeId,
} from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import { doubtOf, replicasOf, type Standby } from '../../registry/index.ts';
import type { Handlers } from '../../rpc/index.ts';
import { identityOf, siblingsOf } from '../backups/bases.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { noticeMarks } from './failback.ts';
import { type PassReport, type PassState, type Predecessor, STANDBY_JOB, type StandbyParent } from './methods.ts';

export const POLL_MS = 10_000;
/** A pass without progress counts as waiting after this time, and its process is ended after the second one. */
const WAITING_MS = 15_000;
const STALL_MS = 15 * 60_000;
const MAX_PROBLEM_CHARACTERS = 400;

export interface FollowerHostOptions {
  readonly cluster: ClusterAccess;
  readonly clusterId: string;
  readonly backupProcesses: BackupProcesses;
}

export class FollowerHost {
  private readonly options: FollowerHostOptions;
  /** As of the start of the latest pass. */
  private standby: Standby;
  private readonly isStopped: boolean;
  /** Resolves after the time, or earlier if the standby changes or the signal aborts. */
  private readonly waitForChange: (ms: number) => Promise<void>;
  private passes = 0;
  /** Null between two passes. */
  private progressedMs: number | null = null;
  private outage: string | null = null;
  private hadReplicas = true;

  constructor(options: FollowerHostOptions, standby: Standby, waitForChange: FollowerHost['waitForChange']) {
    this.options = options;
    this.standby = standby;
    this.isStopped = options.cluster.registry.standby?.standbyId !== standby.standbyId;
    this.waitForChange = waitForChange;
  }

  /** Resolves when the standby needs no more passes. A failure is in its record afterwards. */
  async run(signal: AbortSignal): Promise<void> {
    const { backupProcesses, clusterId, cluster } = this.options;
    const ended = new AbortController();
    this.progressedMs = cluster.clock.nowMs();
    const watching = this.watch(ended.signal);
    try {
      const options = { handlers: this.handlers(signal), signal, stallMs: STALL_MS };
      await backupProcesses.start(STANDBY_JOB, { call: { target: this.standby.target, clusterId } }, options);
    } catch (cause) {
      if (!signal.aborted)
        await this.report({ problem: ArchipelagoError.from(cause, 'following the target').toBody() });
      throw cause;
    } finally {
      ended.abort();
      await watching;
    }
  }

  /** Covers retries and hanging mounts alike. */
  private async watch(signal: AbortSignal): Promise<void> {
    const { clock, registry, node } = this.options.cluster;
    while (await pause(clock, 1000, signal).then(() => !signal.aborted)) {
      const isWaiting = this.progressedMs !== null && clock.nowMs() - this.progressedMs >= WAITING_MS;
      if (isWaiting === registry.standby?.isWaiting) continue;
      const message = `node ${node}: ${this.outage ?? 'the standby makes no progress'}`;
      const error = new ArchipelagoError('unavailable', message, { hint: 'check the target and the store' });
      // The next turn repeats a proposal that has failed.
      await this.report(isWaiting ? { problem: error.toBody() } : {}, { isWaiting }).catch(() => undefined);
    }
  }

  private handlers(signal: AbortSignal): Handlers<StandbyParent> {
    const { cluster, clusterId } = this.options;
    const progressed = () => {
      if (this.progressedMs !== null) this.progressedMs = cluster.clock.nowMs();
    };
    return {
      nextPass: () => this.nextPass(signal),
      finishPass: (report) => this.report(report),
      propose: (command) => cluster.propose(command).then(progressed),
      findPredecessor: ({ id }) => findPredecessor(cluster, Number(id) as VolumeId),
      findSuccessors: async () => {
        const names: Record<string, string> = {};
        await visitInSlices(cluster.registry.sortedRecords(), ({ name, kind, restoredFrom: from, trashed }) => {
          if (kind === 'volume' && from?.clusterId === this.standby.clusterId && !trashed) names[from.id] = name;
        });
        return names;
      },
      noticePromotions: ({ marks }) => noticeMarks(cluster, { clusterId, targetId: this.standby.target.id, marks }),
      progressed,
      waiting: ({ problem }) => {
        this.outage = problem;
      },
    };
  }

  private async nextPass(signal: AbortSignal): Promise<PassState | null> {
    const { cluster } = this.options;
    const { registry, clock } = cluster;
    const { standbyId, wantedPass, clusterId } = this.standby;
    const isFinished = this.isStopped || (registry.standby?.promotion?.isRecorded === true && !this.hadReplicas);
    if (this.passes++ > 0 && isFinished) return null;
    this.progressedMs = null;
    const isDue = () => registry.standby?.wantedPass !== wantedPass || registry.standby.clusterId !== clusterId;
    const dueMs = clock.nowMs() + (this.passes > 1 ? POLL_MS : 0);
    while (!signal.aborted && !isDue() && clock.nowMs() < dueMs) await this.waitForChange(dueMs - clock.nowMs());
    await cluster.barrier();
    if (signal.aborted) return null;
    if (registry.standby?.standbyId === standbyId) this.standby = registry.standby;
    else if (!this.isStopped) return null;
    this.progressedMs = clock.nowMs();
    const replicas = replicasOf(registry.replicas(), this.standby).map((record) => {
      const { settings: _, ...replica } = record.replica;
      return { ...replica, id: record.id, blockSizeBytes: record.blockSizeBytes, isUsable: doubtOf(record) === null };
    });
    this.hadReplicas = replicas.length > 0;
    const noticed = [...registry.schedules.values()].flatMap(({ promotions = [] }) => promotions);
    const promotions = [...noticed, ...registry.promotions.values()];
    const acceptedPromotionIds = promotions.flatMap(({ id, isAccepted }) => (isAccepted ? id : []));
    return { standby: this.standby, isStopped: this.isStopped, replicas, acceptedPromotionIds };
  }

  /** Proposes only a change. Without `during`, the report ends the pass. */
  private async report(report: PassReport, during?: { isWaiting: boolean }): Promise<void> {
    const { cluster } = this.options;
    const { standbyId, wantedPass, clusterId: boundId } = this.standby;
    const current = cluster.registry.standby;
    if (current?.standbyId !== standbyId) return;
    if (during === undefined) this.progressedMs = null;
    const isNewRun = report.applied !== undefined && report.applied.run !== current.applied?.run;
    // The pass that finds the cluster has applied nothing yet.
    const isBinding = boundId === null && report.clusterId !== undefined;
    const fields = {
      clusterId: report.clusterId ?? null,
      applied: isNewRun ? { ...report.applied!, appliedAt: cluster.now() } : null,
      newestRun: report.newestRun ?? current.newestRun,
      problem: report.problem === undefined ? null : shorten(report.problem),
      isWaiting: during?.isWaiting ?? false,
      finishedPass: during || isBinding ? current.finishedPass : wantedPass,
      isRecorded: report.isRecorded === true,
    };
    const hasNews =
      isNewRun ||
      isBinding ||
      fields.newestRun !== current.newestRun ||
      fields.problem?.message !== current.problem?.message ||
      fields.isWaiting !== current.isWaiting ||
      fields.finishedPass > current.finishedPass ||
      (fields.isRecorded && current.promotion?.isRecorded === false);
    if (hasNews) await cluster.propose({ type: 'reportStandby', standbyId, ...fields });
  }
}

function shorten({ code, message, hint }: ErrorBody): ErrorBody {
  return {
    code,
    message: abbreviate(message, MAX_PROBLEM_CHARACTERS),
    hint: hint && abbreviate(hint, MAX_PROBLEM_CHARACTERS),
  };
}

function findPredecessor({ registry }: ClusterAccess, id: VolumeId): Predecessor | null {
  const volume = registry.byId(id);
  if (volume?.kind !== 'volume' || doubtOf(volume) !== null) return null;
  const snapshots = siblingsOf(registry, { ...volume, originId: id }).filter((record) => doubtOf(record) === null);
  // The location of the target, and with it the key of the label, may have been spelled differently.
  const bases = snapshots.flatMap((record) =>
    Object.entries(record.labels).flatMap(([key, backup]) =>
      key.startsWith(BACKUP_BASE_LABEL) ? { backup, snapshot: identityOf(record) } : [],
    ),
  );
  return { id: String(id), blockSizeBytes: volume.blockSizeBytes, bases };
}
