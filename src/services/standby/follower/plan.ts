/** Chooses the backups that a standby should have, as a restore of the schedule's volumes would. */
import type { VolumeDescription } from '../../../api/volumes/descriptions.ts';
import type { TargetContext } from '../../../backup/context.ts';
import { completeGroups, groupKeyOf } from '../../../backup/groups.ts';
import { isVolumeBackup, type Timeline } from '../../../backup/history/timeline.ts';
import type { Header } from '../../../backup/manifest.ts';
import { type Catalog, readCatalog } from '../../../backup/site/catalog.ts';
import { contentsOf } from '../../../backup/site/contents.ts';
import { type Run, runsOf } from '../../../backup/site/runs.ts';
import { ArchipelagoError, DAY_MS } from '../../../base/index.ts';
import { scheduleDefinition } from '../../../registry/index.ts';
import { nextMatchMs } from '../../schedules/cron.ts';
import type { PassReport, ReplicaState } from '../methods.ts';

/** An election at either site may take this long. */
const MIN_ALLOWED_LAG_MS = 5 * 60_000;

export interface Member {
  readonly header: Header;
  readonly description: VolumeDescription;
}

export interface FollowPlan {
  /** Each has the backups of one instant. */
  readonly groups: readonly (readonly Member[])[];
  /** The volumes that the newest run covers. */
  readonly coveredIds: ReadonlySet<string>;
  /** Oldest first. They have only the backups of whole groups. */
  readonly runs: readonly Run[];
  readonly catalog: Catalog;
}

/** `own` are the manifests of the followed schedule. Returns null if they form no run. */
export async function planFollowing(
  own: readonly Header[],
  timeline: Timeline,
  context: TargetContext,
): Promise<FollowPlan | null> {
  const whole = new Set(completeGroups(own.filter(isVolumeBackup)).flat());
  const headers = own.filter((header) => header.part === 'catalog' || whole.has(header));
  const runs = runsOf(headers);
  const newest = runs.at(-1);
  if (newest === undefined) return null;
  const catalog = await readCatalog(newest.catalogs.at(-1)!.id, context);
  const coveredIds = new Set(catalog.volumes.flatMap(({ id, kind }) => (kind === 'volume' ? id : [])));
  // A volume that has left the schedule would count as a missing member of its group.
  const covered = headers.filter((header) => !isVolumeBackup(header) || coveredIds.has(header.volumeId));
  const source = { clusterId: newest.view.clusterId, headers: covered, timeline, runs: [{ ...newest, catalog }] };
  const noCutoff = { requested: new Set<Header>(), warnings: [], laterRuns: [], laterHeaders: [] };
  const { volumes } = contentsOf({ ...source, ...noCutoff, acceptsLoss: false });
  const members = volumes.flatMap(({ header, description, isSplit }) =>
    header && isVolumeBackup(header) && !isSplit ? { header, description } : [],
  );
  const groups = [...Map.groupBy(members, ({ header }) => groupKeyOf(header)).values()];
  return { groups, coveredIds, runs, catalog };
}

/** Returns the newest finished run of which all volumes have their data, or newer data, in these replicas. */
export function appliedRunOf(plan: FollowPlan, replicas: ReadonlyMap<string, ReplicaState>): PassReport['applied'] {
  const isApplied = ({ volumeId, snapshotId }: Header) =>
    !plan.coveredIds.has(volumeId) || (replicas.get(volumeId)?.snapshotId ?? -1) >= Number(snapshotId);
  const run = plan.runs.findLast(
    ({ view, manifests }) =>
      view.finishedAt !== null && view.backups >= view.volumes && manifests.filter(isVolumeBackup).every(isApplied),
  );
  if (run === undefined) return undefined;
  const { id, startedAt, schedule } = run.view;
  return { run: id, startedAt, allowedLagMs: allowedLagMs(plan.catalog, schedule!.name, Date.parse(startedAt)) };
}

/** Two later runs may be under way: one at the primary, and one here. */
function allowedLagMs({ schedules }: Catalog, name: string, startedMs: number): number {
  const { data: schedule } = scheduleDefinition.safeParse(schedules.find((each) => each.name === name));
  try {
    const thirdMs = schedule && [1, 2, 3].reduce((atMs) => nextMatchMs(schedule, atMs), startedMs);
    if (Number.isSafeInteger(thirdMs)) return Math.max(MIN_ALLOWED_LAG_MS, thirdMs! - startedMs);
  } catch (error) {
    // The primary may have newer time zones.
    if (!(error instanceof ArchipelagoError)) throw error;
  }
  return DAY_MS;
}
