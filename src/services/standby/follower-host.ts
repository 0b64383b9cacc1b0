/**
 * The leader's side of one follower process: it starts each pass, and records its outcome.
 *
 * The **follower** keeps the **replicas** of a standby up to date from a backup target. It runs in its own process,
 * which has no registry, and works in **passes**. An operator requests a pass by raising `wantedPass`, and
 * `finishedPass` acknowledges the request. A follower is **waiting** if it has work, but makes no progress. The host of
 * a **stopped** standby, which the registry no longer has, runs one pass to release its pins in the target.
 *
 * 1. `nextPass` waits for the follower's interval, a request or a changed setting. It returns the standby and its
 *    replicas, or null to end the follower.
 * 2. During the pass, the other handlers respond to the follower's queries, and propose its commands.
 * 3. `finishPass` records the report. The host itself reports a follower that is waiting or has failed.
 *
 * Invariant: a host serves only the standby that it was created for. Each pass starts from the registry's state after a
 * read barrier. Reports are recorded one at a time, in order, and only while the registry still has that standby.
 */

import { isDeepStrictEqual } from 'node:util';
import { ArchipelagoError, DEFAULT_CLASS, pause, SerialQueue, supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import {
  type Command,
  doubtOf,
  partialsOf,
  type ReplicaRecord,
  replicasOf,
  type Standby,
} from '../../registry/index.ts';
import type { Caller, Handlers } from '../../rpc/index.ts';
import type { ChangeSignal } from '../../volume/index.ts';
import { recordLineage } from '../backups/lineage.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { admitEncryptedSource } from './encrypted-source.ts';
import { noticeMarks } from './failback.ts';
import {
  type PassReport,
  type PassState,
  type ReplicaState,
  STALL_MS,
  STANDBY_JOB,
  type StandbyParent,
} from './methods.ts';
import { shorten } from './problems.ts';
import { findRelatives } from './relatives.ts';
import { findSuccessors } from './successors.ts';

/** A follower that has work, but makes no progress, counts as waiting after this time. */
const WAITING_MS = 15_000;
/** A change of one of these starts a pass. */
const INPUTS = ['wantedPass', 'clusterId', 'bytesPerSecond'] as const;

export interface FollowerHostOptions {
  readonly cluster: ClusterAccess;
  readonly clusterId: string;
  readonly backupProcesses: BackupProcesses;
  readonly request: Caller<DataMethods>;
}

export class FollowerHost {
  private readonly options: FollowerHostOptions;
  /** The standby's record at the start of the latest pass. */
  private standby: Standby;
  private readonly isStopped: boolean;
  /** Fires when the standby changes, and when the signal of the follower aborts. */
  private readonly changed: ChangeSignal;
  private readonly reports = new SerialQueue();
  private last: PassReport | null = null;
  /** The follower has asked for its next pass at once. */
  private isHurried = false;
  /** The time of the last progress. Null while the follower is idle. */
  private progressedMs: number | null = null;
  /** The reason that the follower has given for waiting. */
  private outage: string | null = null;
  /** After a promotion, passes continue until one has found no replica, and so has released all pins. */
  private hadReplicas = true;

  constructor(options: FollowerHostOptions, standby: Standby, changed: ChangeSignal) {
    this.options = options;
    this.standby = standby;
    this.isStopped = options.cluster.registry.standby?.standbyId !== standby.standbyId;
    this.changed = changed;
  }

  get hasFinishedPass(): boolean {
    return this.last !== null;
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
      // A later report of the watch would hide the failure.
      ended.abort();
      this.progressedMs = null;
      const problem = ArchipelagoError.from(cause, 'following the target').toBody();
      if (!signal.aborted) await this.report({ problem, finishedPass: this.standby.wantedPass });
      throw cause;
    } finally {
      ended.abort();
      await watching;
    }
  }

  /** The lack of progress covers retries and hanging mounts alike. */
  private get isWaiting(): boolean {
    return this.progressedMs !== null && this.options.cluster.clock.nowMs() - this.progressedMs >= WAITING_MS;
  }

  private async watch(signal: AbortSignal): Promise<void> {
    const { clock, registry } = this.options.cluster;
    while (await pause(clock, 1000, signal).then(() => !signal.aborted)) {
      // The next turn repeats a proposal that has failed.
      if (this.isWaiting !== registry.standby?.isWaiting) await this.report(this.last ?? {}).catch(() => undefined);
    }
  }

  private handlers(signal: AbortSignal): Handlers<StandbyParent> {
    const { cluster, clusterId, request } = this.options;
    const progressed = () => {
      if (this.progressedMs !== null) this.progressedMs = cluster.clock.nowMs();
    };
    return {
      nextPass: ({ waitMs }) => this.nextPass(waitMs, signal),
      hurry: () => {
        this.isHurried = true;
        this.changed.notify();
      },
      finishPass: (report) => {
        this.last = report;
        if (!report.isBusy) this.progressedMs = null;
        return this.report(report);
      },
      // A store that does not respond fails the transfer itself.
      measureStore: ({ className: name }) =>
        (name === DEFAULT_CLASS ? request('storeStatus', {}) : request('classStatus', { name })).then(
          ({ availableBytes }) => availableBytes,
          () => null,
        ),
      propose: (command) => cluster.propose(fitToLevel(command, cluster.registry.level)).then(progressed),
      findRelatives: (query) => findRelatives(cluster, clusterId, query),
      recordLineage: ({ id, lineage }) => recordLineage(cluster, id, lineage),
      admitEncryptedSource: async () => {
        if (!this.options.backupProcesses.isStoreEncrypted) await admitEncryptedSource(cluster, this.standby);
      },
      findSuccessors: () => findSuccessors(cluster.registry, this.standby),
      noticePromotions: ({ marks }) => noticeMarks(cluster, { clusterId, targetId: this.standby.target.id, marks }),
      progressed,
      waiting: ({ problem }) => {
        this.outage = problem;
      },
    };
  }

  private async nextPass(waitMs: number, signal: AbortSignal): Promise<PassState | null> {
    const { cluster } = this.options;
    const { registry, clock } = cluster;
    const { standbyId } = this.standby;
    const isFinished = this.isStopped || (registry.standby?.promotion?.isRecorded === true && !this.hadReplicas);
    if (this.last !== null && isFinished) return null;
    const isDue = () => this.isHurried || INPUTS.some((key) => registry.standby?.[key] !== this.standby[key]);
    const dueMs = clock.nowMs() + waitMs;
    while (!signal.aborted && !isDue() && clock.nowMs() < dueMs) await this.changed.next(dueMs);
    this.isHurried = false;
    await cluster.barrier();
    if (signal.aborted) return null;
    if (registry.standby?.standbyId === standbyId) this.standby = registry.standby;
    else if (!this.isStopped) return null;
    this.progressedMs ??= clock.nowMs();
    const all = registry.replicas();
    const replicas = replicasOf(all, this.standby).map(stateOf);
    const partials = partialsOf(all, this.standby).map(stateOf);
    this.hadReplicas = replicas.length > 0;
    const noticed = [...registry.schedules.values()].flatMap(({ promotions = [] }) => promotions);
    const promotions = [...noticed, ...registry.promotions.values()];
    const acceptedPromotionIds = promotions.flatMap(({ id, isAccepted }) => (isAccepted ? id : []));
    return {
      standby: this.standby,
      isStopped: this.isStopped,
      replicas,
      partials,
      acceptedPromotionIds,
      ownScheduleNames: Array.from(registry.schedules.values(), ({ name }) => name),
      classNames: [...registry.classes.values()].flatMap(({ name, isClosed }) => (isClosed ? [] : name)),
    };
  }

  private report(report: PassReport): Promise<void> {
    return this.reports.run(() => this.record(report));
  }

  /** Proposes the report only if it changes the standby's record. */
  private async record(report: PassReport): Promise<void> {
    const { cluster } = this.options;
    const { standbyId } = this.standby;
    const current = cluster.registry.standby;
    if (current?.standbyId !== standbyId) return;
    const { isWaiting } = this;
    const message = `node ${cluster.node}: ${this.outage ?? 'the standby makes no progress'}`;
    const problem = isWaiting
      ? new ArchipelagoError('unavailable', message, { hint: 'check the target and the store' }).toBody()
      : report.problem;
    const isNewRun = report.applied !== undefined && report.applied.run !== current.applied?.run;
    const fields = {
      ...{ standbyId, isWaiting, clusterId: report.clusterId ?? null },
      applied: isNewRun ? { ...report.applied!, appliedAt: cluster.now() } : null,
      newestRun: report.newestRun ?? current.newestRun,
      problem: problem === undefined ? null : shorten(problem),
      finishedPass: report.finishedPass ?? 0,
      isRecorded: report.isRecorded === true,
    };
    const updatedPass = Math.max(current.backlog?.updatedPass ?? 0, report.updatedPass ?? 0);
    const backlog = report.late && { ...report.late, updatedPass };
    const hasNews =
      isNewRun ||
      (current.clusterId === null && fields.clusterId !== null) ||
      fields.newestRun !== current.newestRun ||
      fields.problem?.message !== current.problem?.message ||
      fields.isWaiting !== current.isWaiting ||
      fields.finishedPass > current.finishedPass ||
      (fields.isRecorded && current.promotion?.isRecorded === false);
    if (backlog && !isDeepStrictEqual(backlog, current.backlog))
      await cluster.propose({ type: 'reportBacklog', ...fields, backlog });
    else if (hasNews) await cluster.propose({ type: 'reportStandby', ...fields });
  }
}

/** The followed cluster may have a higher level. Once this one has it too, the next run supplies the settings. */
function fitToLevel<Of extends Command>(command: Of, level: number): Of {
  if (supports(level, 'oneWriter') || (command.type !== 'recordReplica' && command.type !== 'checkpointReplica'))
    return command;
  const { manyWriters: _manyWriters, class: _class, ...settings } = command.replica.settings;
  return { ...command, replica: { ...command.replica, settings } };
}

function stateOf(record: ReplicaRecord): ReplicaState {
  const { id, blockSizeBytes } = record;
  const { settings, ...replica } = record.replica;
  return { ...replica, id, name: settings.name, blockSizeBytes, isUsable: doubtOf(record) === null };
}
