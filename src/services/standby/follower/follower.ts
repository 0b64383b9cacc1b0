/**
 * Keeps the replicas of a standby up to date with the backups in a target, in passes.
 *
 * A **replica** is this cluster's copy of one backup of a volume, and a **partial** is the checkpoint of an unfinished
 * copy. A **group** is the backups of one instant. The **plan** lists the groups that the standby should have, and a
 * group is **due** while its replicas differ from it. A **transfer** applies one group. A **pin** protects a run in the
 * target against pruning. A **successor** is a volume that has taken over here from a followed one.
 *
 * 1. A pass gets the replicas from the leader, and the plan from the target.
 * 2. It finds the due groups, except those that would displace a successor with older data, and pins their runs.
 * 3. It queues their transfers, and waits for none of them, so a slow group delays no other.
 * 4. It retires the replicas of volumes that have left the schedule, unless step 2 has refused a group, and reports.
 * After a promotion or a stop, a pass only records the promotion in the target, and releases the unneeded pins.
 *
 * Invariant: replicas advance only by whole groups, and never return to older data. Every step can be repeated, so a
 * follower may end at any point, and the next one continues from the registry and the target alone. This file chooses
 * the groups, and `transfers.ts` applies each one.
 */
import { runIdOf } from '../../../backup/history/timeline.ts';
import { listPromotions, pinRuns, recordPromotion, scheduleKeyOf } from '../../../backup/standby-marks.ts';
import type { ErrorBody } from '../../../base/index.ts';
import type { Standby } from '../../../registry/index.ts';
import type { FollowerContext, PassReport, PassState, Successor } from '../methods.ts';
import { yieldsTo } from '../successors.ts';
import { lateGroupsOf } from './backlog.ts';
import { groupByClass } from './classes.ts';
import { LocalCopies } from './local-copies.ts';
import {
  appliedRunOf,
  dataBytesOf,
  departedOf,
  type FollowPlan,
  type Group,
  type GroupMember,
  idsOf,
  shortfallOf,
} from './plan.ts';
import { measureClasses } from './space.ts';
import { SyncRequests } from './sync-requests.ts';
import { PROBE_MS, type Scan, TargetWatch } from './target-watch.ts';
import { type TransferStatus, Transfers } from './transfers.ts';

/** The interval of the passes that report the progress of transfers. They send no request to the target. */
const BUSY_PASS_MS = 3000;

export class Follower {
  private readonly context: FollowerContext;
  private readonly ended = new AbortController();
  private readonly watch: TargetWatch;
  private readonly copies: LocalCopies;
  private readonly transfers: Transfers;
  private readonly requests: SyncRequests;
  /** Each scan also renews the pins. */
  private pinned: { readonly scan: Scan; readonly runs: string } | null = null;

  constructor(outer: FollowerContext) {
    const context = { ...outer, signal: AbortSignal.any([outer.signal, this.ended.signal]) };
    this.context = context;
    this.watch = new TargetWatch(context);
    this.copies = new LocalCopies(context.request);
    // Without this call, the next pass only comes later.
    const hurry = () => void Promise.allSettled([context.request('hurry', {})]);
    this.transfers = new Transfers(context, this.copies, hurry);
    this.requests = new SyncRequests(context.clock, this.copies, this.transfers);
  }

  /** Resolves when the standby needs no more passes. The transfers end with it. */
  async run(): Promise<void> {
    const { context, copies, transfers, watch } = this;
    const { request } = context;
    const isRunning = (id: string) => transfers.isRunning(id);
    try {
      for (let waitMs = 0; ; ) {
        const state = await copies.update(() => request('nextPass', { waitMs }), isRunning);
        if (state === null) return;
        const isFollowing = !state.isStopped && state.standby.promotion === null;
        context.link.bytesPerSecond = state.standby.bytesPerSecond ?? null;
        const report = await (isFollowing ? this.follow(state) : this.conclude(state));
        await request('finishPass', report);
        waitMs = Math.min(isFollowing ? watch.untilProbeMs : PROBE_MS, report.isBusy ? BUSY_PASS_MS : Infinity);
      }
    } finally {
      this.ended.abort();
    }
  }

  /** Records the promotion, and releases the pins that are no longer needed. */
  private async conclude(state: PassState): Promise<PassReport> {
    const { standby, isStopped, replicas } = state;
    await this.context.checkTarget();
    if (!isStopped) await this.recordPromotion(state);
    await pinRuns(standby.standbyId, new Set(isStopped ? [] : replicas.map(({ run }) => run)), this.context);
    return { isRecorded: !isStopped, finishedPass: standby.wantedPass };
  }

  private async recordPromotion({ standby, acceptedPromotionIds, ownScheduleNames }: PassState): Promise<void> {
    const { target, clusterId } = this.context;
    if (standby.promotion!.isRecorded || standby.clusterId === null) return;
    // The followed cluster may have taken over from a third one, which must still find that mark when it returns.
    const ownKeys = [...ownScheduleNames, standby.schedule].map((name) => scheduleKeyOf(clusterId, name));
    const ended = (await listPromotions(target)).filter(
      ({ id, scheduleKey }) => acceptedPromotionIds.includes(id) && ownKeys.includes(scheduleKey),
    );
    const scheduleKey = scheduleKeyOf(standby.clusterId, standby.schedule);
    await recordPromotion(target, { scheduleKey, id: standby.standbyId, clusterId }, ended);
  }

  private async follow(state: PassState): Promise<PassReport> {
    const { context, copies, transfers, requests } = this;
    const { standby } = state;
    transfers.expectProgress();
    const isRequested = requests.isNew(standby);
    const scan = await this.watch.read(standby, isRequested);
    const { clusterId, plan } = scan;
    if (clusterId === null) return requests.settle(standby, []);
    // The next pass gets the replicas that an earlier standby of this cluster has left.
    if (standby.clusterId === null) return { clusterId };
    const { due, refusals } = await this.findDue(plan);
    const [conflict] = refusals.values();
    await this.updatePins(standby, scan, due);
    const { classNames } = state;
    const availableBytes = await measureClasses(due.flat(), classNames, context);
    const followed = groupByClass(plan?.groups.flat() ?? [], classNames);
    const dataBytes = new Map(Array.from(followed, ([className, members]) => [className, dataBytesOf(members)]));
    transfers.schedule({ standby, groups: due, classNames, dataBytes, availableBytes }, isRequested);
    // From here on, the report shows one instant. A finished request must not come with the outcome from before it.
    const passes = requests.settle(standby, due);
    const isBusy = transfers.groups.length > 0;
    const failure = conflict ?? transfers.problem ?? supersededError(scan);
    if (plan === null) return { clusterId, isBusy, problem: failure, ...passes, late: { groups: [], moreGroups: 0 } };
    const applied = appliedRunOf(plan, copies.replicas);
    const unapplied = [...due, ...transfers.groups].filter((group) => copies.isDue(group));
    const problem = failure ?? (unapplied.length > 0 ? undefined : shortfallOf(plan, applied?.run, scan.unreadable));
    const late = lateGroupsOf(plan, copies.replicas, (id) => transfers.statusOf(id) ?? refusedStatus(refusals.get(id)));
    if (conflict === undefined) await this.retireUnneeded(standby, plan, unapplied, applied?.run);
    await this.updatePins(standby, scan, due);
    return { clusterId, applied, problem, newestRun: plan.runs.at(-1)!.view.id, isBusy, ...passes, late };
  }

  /** `refusals` has the reasons why other groups are not applied, by the ids of their volumes. */
  private async findDue(plan: FollowPlan | null): Promise<{ due: Group[]; refusals: Map<string, ErrorBody> }> {
    const refusals = new Map<string, ErrorBody>();
    if (!plan?.groups.some((group) => this.copies.isDue(group))) return { due: [], refusals };
    const successors = new Map(Object.entries(await this.context.request('findSuccessors', {})));
    const refusalsOf = ({ header, description }: GroupMember) =>
      (successors.get(description.id) ?? [])
        .filter((successor) => !yieldsTo(successor, header))
        .map((successor) => outdatedError(description.name, successor));
    const due: Group[] = [];
    for (const group of plan.groups.filter((each) => this.copies.isDue(each))) {
      const [refusal] = group.flatMap(refusalsOf);
      if (refusal === undefined) due.push(group);
      else for (const id of idsOf(group)) refusals.set(id, refusal);
    }
    return { due, refusals };
  }

  private async retireUnneeded(standby: Standby, plan: FollowPlan, unapplied: Group[], appliedRun?: string) {
    const { copies } = this;
    if (plan.coveredIds.size === 0) return;
    const busyIds = new Set(unapplied.flatMap(idsOf));
    const isObsolete = (id: string) => !busyIds.has(id) && (copies.replicas.has(id) || !plan.coveredIds.has(id));
    await copies.retire('replicas', departedOf(plan, copies.replicas, busyIds, appliedRun), standby);
    await copies.retire('partials', [...copies.partials.keys()].filter(isObsolete), standby);
  }

  private async updatePins(standby: Standby, scan: Scan, due: readonly Group[]): Promise<void> {
    const { replicas, partials } = this.copies;
    const runs = new Set([
      ...[...replicas.values(), ...partials.values()].map(({ run }) => run),
      ...[...due, ...this.transfers.groups].flat().map(({ header }) => runIdOf(header)!),
    ]);
    const pinned = { scan, runs: [...runs].sort().join() };
    if (this.pinned?.scan !== scan || this.pinned.runs !== pinned.runs)
      await pinRuns(standby.standbyId, runs, this.context);
    this.pinned = pinned;
  }
}

function supersededError({ successorId }: Scan): ErrorBody | undefined {
  if (successorId === null) return undefined;
  return {
    code: 'conflict',
    message: `cluster ${successorId} has promoted its standby of this schedule, and has the newer data`,
    hint: `follow it: run \`archipelago standby stop\`, and \`standby follow\` with \`--cluster ${successorId}\``,
  };
}

function refusedStatus(problem: ErrorBody | undefined): TransferStatus | null {
  return problem === undefined ? null : { state: 'failed', doneBytes: 0, totalBytes: 0, problem, retryAt: null };
}

/** Right after a failback, the newest run of the other site is still the one from before its loss. */
function outdatedError(source: string, { name, yieldsAfter }: Successor): ErrorBody {
  if (yieldsAfter !== null)
    return {
      code: 'conflict',
      message: `the newest backup of volume '${source}' may be older than '${name}', which was restored from it here`,
      hint: 'wait for the next run at the other site',
    };
  return {
    code: 'conflict',
    message: `the target has volume '${source}' only from before '${name}' in this cluster took over from it`,
    hint: `wait for the first run after the failback, or remove '${name}' if the other site has kept its volume`,
  };
}
