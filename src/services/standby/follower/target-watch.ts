/**
 * Keeps the plan of a standby up to date with few requests to the target.
 *
 * A **scan** lists all manifests, and derives the plan from them. A **probe** only shows whether the target has changed
 * since. It reads the primary's **mark**, a file that names its newest catalog. If the mark could miss the next backup,
 * the probe lists the names of the manifests instead.
 *
 * A read returns the last scan until a probe is due. It scans again if the probe shows a change, on request, or when
 * the scan has expired.
 *
 * Invariant: a scan reads the mark before the listings, so a run that they miss changes the mark afterwards. Whatever a
 * probe cannot see is found once the scan expires.
 */
import { BACKUP_ID, type BackupList } from '../../../api/backups/views.ts';
import { listHeaders } from '../../../backup/history/list.ts';
import { runsOf } from '../../../backup/site/runs.ts';
import {
  listPromotions,
  type PromotionMark,
  readLatestCatalog,
  scheduleKeyOf,
  wasMarkedAfter,
} from '../../../backup/standby-marks.ts';
import { listNames, MANIFESTS, sha256 } from '../../../backup/target/format.ts';
import { ArchipelagoError, wasEnabled } from '../../../base/index.ts';
import type { Standby } from '../../../registry/index.ts';
import type { FollowerContext } from '../methods.ts';
import { chooseCluster } from '../source.ts';
import { type FollowPlan, planFollowing } from './plan.ts';

export const PROBE_MS = 20_000;
/** A probe misses a manifest that was repaired in place, and a run whose primary could not write its mark. */
const SCAN_MS = { intact: 30 * 60_000, damaged: 5 * 60_000 };

export interface Scan {
  /** Null while no other cluster has a run of the schedule. */
  readonly clusterId: string | null;
  readonly plan: FollowPlan | null;
  readonly unreadable: BackupList['unreadable'];
  /** Another cluster that has promoted its standby of the schedule since the newest run. */
  readonly successorId: string | null;
}

interface LastScan extends Scan {
  /** The cluster that the standby followed at that time. */
  readonly followedId: string | null;
  readonly expiresMs: number;
  /** The digests of the ids of all manifests, and of those of the followed schedule. */
  readonly all: string;
  readonly own: string;
  /** The content of the primary's mark, unless that may miss the next run. */
  readonly mark: string | null;
}

const digestOf = (ids: readonly string[]) => sha256(ids.toSorted().join());

export class TargetWatch {
  private readonly context: FollowerContext;
  private last: LastScan | null = null;
  private probedMs = 0;

  constructor(context: FollowerContext) {
    this.context = context;
  }

  get untilProbeMs(): number {
    return Math.max(0, this.probedMs + PROBE_MS - this.context.clock.nowMs());
  }

  /** Returns the same object until the next scan. */
  async read(standby: Standby, mustScan: boolean): Promise<Scan> {
    const { last } = this;
    const nowMs = this.context.clock.nowMs();
    const isValid = !mustScan && last?.followedId === standby.clusterId && nowMs < last.expiresMs;
    if (isValid && this.untilProbeMs > 0) return last;
    this.probedMs = nowMs;
    if (isValid && (await this.isUnchanged(standby, last))) return last;
    this.last = await this.scan(standby);
    return this.last;
  }

  private async isUnchanged({ schedule }: Standby, { clusterId, mark, all }: LastScan): Promise<boolean> {
    const { target, signal } = this.context;
    try {
      if (mark !== null) return mark === (await readLatestCatalog(target, scheduleKeyOf(clusterId!, schedule)));
      return all === digestOf((await listNames(target, MANIFESTS)).filter((id) => BACKUP_ID.test(id)));
    } catch (error) {
      signal.throwIfAborted();
      // The scan explains a missing or replaced target.
      if (error instanceof ArchipelagoError && error.code !== 'unavailable') return false;
      throw error;
    }
  }

  private async scan({ clusterId: followedId, schedule }: Standby): Promise<LastScan> {
    const { context, last } = this;
    const { target, request, clock } = context;
    // An unmounted directory would look like a target without runs.
    await context.checkTarget();
    // The mark is read first, so that whatever the listings miss changes it afterwards.
    const mark = followedId === null ? null : await readLatestCatalog(target, scheduleKeyOf(followedId, schedule));
    const marks = await listPromotions(target);
    await request('noticePromotions', { marks });
    const { headers, timeline, unreadable } = await listHeaders(context);
    const runs = followedId === null ? runsOf(headers).map(({ view }) => view) : [];
    const clusterId = followedId ?? chooseCluster(runs, schedule, context.clusterId);
    if (headers.some((header) => header.encryptedSource && header.clusterId === clusterId))
      await request('admitEncryptedSource', {});
    const followed = headers.filter((header) => header.clusterId === followedId && header.schedule?.name === schedule);
    const [all, own] = [[...headers, ...unreadable], followed].map((some) => digestOf(some.map(({ id }) => id)));
    const plan = last !== null && own === last.own ? last.plan : await planFollowing(followed, timeline, context);
    const expiresMs = clock.nowMs() + SCAN_MS[unreadable.length === 0 ? 'intact' : 'damaged'];
    const scan = {
      clusterId,
      plan,
      unreadable,
      successorId: plan && (await this.findSuccessor(marks, plan, schedule)),
    };
    return { ...scan, followedId, expiresMs, all: all!, own: own!, mark: trusted(mark, plan) };
  }

  /** The primary starts a run after a promotion only if it has accepted that one, or taken it back. */
  private async findSuccessor(marks: readonly PromotionMark[], { runs }: FollowPlan, schedule: string) {
    const { context } = this;
    const { clusterId, startedAt } = runs.at(-1)!.view;
    for (const mark of marks) {
      if (mark.scheduleKey !== scheduleKeyOf(clusterId, schedule) || mark.clusterId === context.clusterId) continue;
      if (await wasMarkedAfter(context.target, mark, Date.parse(startedAt))) return mark.clusterId;
    }
    return null;
  }
}

/**
 * Only after a whole run does each further backup follow a new catalog. A catalog of a lower level comes from a primary
 * that does not update the mark.
 */
function trusted(mark: string | null, plan: FollowPlan | null): string | null {
  if (plan === null || !wasEnabled(plan.catalog.level ?? 0, 'standbyProgress')) return null;
  const { view, catalogs } = plan.runs.at(-1)!;
  return view.finishedAt !== null && view.backups >= view.volumes && catalogs.at(-1)!.id === mark ? mark : null;
}
