/** One pass over the target: it applies what is new, or records the promotion. Every step can be repeated. */
import { listHeaders } from '../../../backup/history/list.ts';
import { runIdOf } from '../../../backup/history/timeline.ts';
import { runsOf } from '../../../backup/site/runs.ts';
import { listPromotions, pinRuns, recordPromotion, scheduleKeyOf } from '../../../backup/standby-marks.ts';
import { hasCode } from '../../../backup/target/errors.ts';
import { sha256 } from '../../../backup/target/format.ts';
import { ArchipelagoError, type ErrorBody, forEachBounded } from '../../../base/index.ts';
import type { Standby } from '../../../registry/index.ts';
import type { FollowerContext, PassReport, PassState, ReplicaState } from '../methods.ts';
import { chooseCluster } from '../source.ts';
import { applyGroup } from './apply.ts';
import { appliedRunOf, DAMAGE_HINT, type FollowPlan, type Member, planFollowing, shortfallOf } from './plan.ts';
import { familyOf } from './seeds.ts';

const PARALLEL_GROUPS = 4;
/** A damaged backup would otherwise be fetched again in every pass, until the next run replaces it. */
const RETRY_DAMAGED_MS = 5 * 60_000;

type Replicas = Map<string, ReplicaState>;

export class Follower {
  private readonly context: FollowerContext;
  /** The outcome of the last pass, and what it has left in the target and in the registry. */
  private settled: { readonly digest: string; readonly report: PassReport; readonly untilMs: number } | null = null;

  constructor(context: FollowerContext) {
    this.context = context;
  }

  async pass(state: PassState): Promise<PassReport> {
    const { standby, isStopped, replicas } = state;
    if (!isStopped && standby.promotion === null) return this.follow(state);
    const isRecorded = !isStopped && (await this.recordPromotion(state));
    await this.pin(standby, isStopped ? [] : replicas);
    return { isRecorded };
  }

  private async recordPromotion({ standby, acceptedPromotionIds }: PassState): Promise<true> {
    const { target, clusterId } = this.context;
    if (standby.promotion!.isRecorded || standby.clusterId === null) return true;
    const ended = (await listPromotions(target)).filter(({ id }) => acceptedPromotionIds.includes(id));
    const scheduleKey = scheduleKeyOf(standby.clusterId, standby.schedule);
    await recordPromotion(target, { scheduleKey, id: standby.standbyId, clusterId }, ended);
    return true;
  }

  private async follow({ standby, replicas: all }: PassState): Promise<PassReport> {
    const { context } = this;
    const { request, clock } = context;
    await request('noticePromotions', { marks: await listPromotions(context.target) });
    const { headers, timeline, unreadable } = await listHeaders(context);
    const clusterId =
      standby.clusterId ??
      chooseCluster(
        runsOf(headers).map(({ view }) => view),
        standby.schedule,
        context.clusterId,
      );
    if (clusterId === null) return {};
    // The next pass gets the replicas that an earlier standby of this cluster has left.
    if (standby.clusterId === null) return { clusterId };
    const own = headers.filter(
      (header) => header.clusterId === clusterId && header.schedule?.name === standby.schedule,
    );
    const replicas: Replicas = new Map(all.map((replica) => [replica.volumeId, replica]));
    const digest = () =>
      sha256([...own.map(({ id }) => id), ...Array.from(replicas.values(), ({ id }) => id).sort()].join());
    const { settled } = this;
    const isSettled =
      settled?.digest === digest() && clock.nowMs() < settled.untilMs && standby.wantedPass === standby.finishedPass;
    const plan = isSettled ? null : await planFollowing(own, timeline, context);
    const failure = plan && (await this.apply(plan, standby, replicas));
    await this.pin(standby, replicas.values());
    if (isSettled) return settled.report;
    const applied = plan ? appliedRunOf(plan, replicas) : undefined;
    const problem = failure ?? (plan ? shortfallOf(plan, applied?.run, unreadable) : undefined);
    const report = { clusterId, applied, problem, newestRun: plan?.runs.at(-1)?.view.id };
    const waitMs = problem ? (problem.code === 'corrupt' ? RETRY_DAMAGED_MS : 0) : Infinity;
    this.settled = { digest: digest(), report, untilMs: clock.nowMs() + waitMs };
    return report;
  }

  /** Returns the first error. It does not keep the other groups from being applied. */
  private async apply(
    { groups, coveredIds }: FollowPlan,
    standby: Standby,
    replicas: Replicas,
  ): Promise<ErrorBody | null> {
    const { context } = this;
    const successors = await context.request('findSuccessors', {});
    const isOutdated = ({ description }: Member) => Object.hasOwn(successors, description.id);
    const outdated = groups.flat().find(isOutdated);
    const due = groups.filter((group) => isDue(group, replicas) && !group.some(isOutdated));
    const runs = due.flat().map(({ header }) => ({ run: runIdOf(header)! }));
    if (runs.length > 0) await this.pin(standby, [...replicas.values(), ...runs]);
    let problem = outdated ? outdatedError(outdated.description.name, successors[outdated.description.id]!) : null;
    // The first clone of each origin lends its blocks to the others.
    const families = new Set(Array.from(replicas.values(), ({ family }) => family));
    const { first = [], rest = [] } = Object.groupBy(due, ([member]) => {
      const family = familyOf(member!.description);
      if (families.has(family)) return 'rest';
      families.add(family);
      return 'first';
    });
    for (const some of [first, rest]) {
      await forEachBounded(some, PARALLEL_GROUPS, (group) =>
        applyGroup(group, standby, replicas, context).catch((cause: unknown) => {
          context.signal.throwIfAborted();
          const { code, message, hint } = ArchipelagoError.from(cause, 'applying a backup');
          const { name } = group[0]!.description;
          problem ??= { code, message: `volume '${name}': ${message}`, hint: code === 'corrupt' ? DAMAGE_HINT : hint };
        }),
      );
    }
    // The replicas of a group that has failed still need their departed peers.
    if (problem !== null || coveredIds.size === 0) return problem;
    for (const { id, volumeId } of [...replicas.values()].filter(({ volumeId }) => !coveredIds.has(volumeId))) {
      await context.request('propose', { type: 'retireReplicas', standbyId: standby.standbyId, ids: [id] });
      replicas.delete(volumeId);
    }
    return null;
  }

  private async pin({ standbyId }: Standby, users: Iterable<{ readonly run: string }>): Promise<void> {
    await pinRuns(standbyId, new Set(Array.from(users, ({ run }) => run)), this.context).catch((error: unknown) => {
      // A pin only saves fetching all data again.
      if (!hasCode(error, 'no-space')) throw error;
    });
  }
}

/** A replica never returns to older data, also if its backup is removed from the target. */
function isDue(group: readonly Member[], replicas: Replicas): boolean {
  const pairs = group.map(({ header }) => ({ header, own: replicas.get(header.volumeId) }));
  if (pairs.some(({ header, own }) => own !== undefined && own.snapshotId > Number(header.snapshotId))) return false;
  return pairs.some(({ header, own }) => own?.backup !== header.id || !own.isUsable);
}

/** Right after a failback, the newest run of the other site is still the one from before its loss. */
function outdatedError(name: string, successor: string): ErrorBody {
  return {
    code: 'conflict',
    message: `the target has volume '${name}' only from before '${successor}' in this cluster took over from it`,
    hint: `wait for the first run after the failback, or remove '${successor}' if the other site has kept its volume`,
  };
}
