/** A kept run is whole: finds the volume backups that the restore of each remaining run reads. */
import type { TargetContext } from '../context.ts';
import { completeGroups } from '../groups.ts';
import { isVolumeBackup, type Timeline } from '../history/timeline.ts';
import { readIfIntact } from './catalog.ts';
import { contentsOf } from './contents.ts';
import { upToRun } from './cutoff.ts';
import { backedUpIds, type Run, runsOf } from './runs.ts';

/** Considers every finished run whose catalogs are not about to expire, whichever schedule or cluster has made it. */
export async function findNeededBackups(
  timeline: Timeline,
  expiredIds: ReadonlySet<string>,
  damagedIds: ReadonlySet<string>,
  context: TargetContext,
): Promise<Set<string>> {
  const needed = new Set<string>();
  for (const run of runsOf(timeline.headers)) {
    if (run.view.finishedAt === null || expiredIds.has(run.catalogs.at(-1)!.id)) continue;
    const own = run.manifests.filter(isVolumeBackup);
    const intact = own.filter(({ id }) => !damagedIds.has(id));
    const whole = completeGroups(intact).flat();
    // Of the backups that several attempts have made of a volume, the best one stays.
    const best = new Map([...own, ...intact, ...whole].map(({ volumeId, id }) => [volumeId, id]));
    for (const id of best.values()) needed.add(id);
    if (run.view.isComplete && backedUpIds(completeGroups(own).flat()).size >= run.view.volumes) continue;
    for (const id of await findFallbacks(run, timeline, context)) needed.add(id);
  }
  return needed;
}

/** Returns the backups that stand in for those that the run lacks. */
async function findFallbacks(run: Run, timeline: Timeline, context: TargetContext): Promise<string[]> {
  context.onProgress?.({ doneBytes: 0, totalBytes: null });
  const catalog = await readIfIntact(run.catalogs.at(-1)!.id, context);
  const runs = catalog ? [{ ...run, catalog }] : [];
  const source = { ...upToRun(timeline.headers, run), clusterId: run.view.clusterId, timeline, runs };
  // A run with an unreadable catalog may cover any volume.
  const covered = catalog && new Set(catalog.volumes.map(({ id }) => id));
  return contentsOf({ ...source, laterRuns: [], laterHeaders: [], acceptsLoss: false }).volumes.flatMap(
    ({ description, header }) => (header && (covered?.has(description.id) ?? true) ? header.id : []),
  );
}
