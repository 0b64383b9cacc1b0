/** Verifies a target and applies a schedule's retention, in this order: the last good backup must stay. */
import { PARALLEL_LOOKUPS, type TargetContext } from '../../../backup/context.ts';
import { hasGoodData } from '../../../backup/groups.ts';
import { listHeaders } from '../../../backup/history/list.ts';
import { isVolumeBackup, startMsOf, type Timeline } from '../../../backup/history/timeline.ts';
import type { Header } from '../../../backup/manifest.ts';
import { findManifestFiles } from '../../../backup/manifest-files.ts';
import { readIfIntact } from '../../../backup/site/catalog.ts';
import { findNeededBackups } from '../../../backup/site/kept-runs.ts';
import { expiredCatalogs, removeWithParts } from '../../../backup/site/retention.ts';
import { runsOf } from '../../../backup/site/runs.ts';
import { MANIFESTS } from '../../../backup/target/format.ts';
import { summarizeDamage } from '../../../backup/verify/findings.ts';
import { verifyBackups } from '../../../backup/verify/verify.ts';
import { ArchipelagoError, forEachBounded, plural } from '../../../base/index.ts';
import type { Maintenance, Share, Sweep } from '../../../cluster/backup-worker-methods.ts';
import { latestStartOf } from '../../../registry/index.ts';
import { explainFailure } from '../../backups/target-checks.ts';
import { applyRetention } from '../retention.ts';
import { expiredBackups, ownHistory, type RetentionFacts, type TargetState } from './expiry.ts';
import type { WorkerContext } from './methods.ts';

interface MaintenanceRequest {
  readonly share: Share | null;
  readonly isFull: boolean;
  readonly keepsInterrupted: boolean;
  readonly sweep?: Sweep | undefined;
}

export async function maintain(request: MaintenanceRequest, context: WorkerContext): Promise<Maintenance> {
  const { share, isFull, keepsInterrupted, sweep } = request;
  // A backup that appears after this listing has no verdict, and must not displace one that has.
  const { headers, timeline } = await listHeaders(context);
  const verified = share && (await verifyBackups([], context, share));
  const intactIds = new Set((verified?.backups.filter(({ ok }) => ok) ?? headers).map(({ id }) => id));
  // This includes the backups that were removed meanwhile.
  const damagedIds = new Set(headers.map(({ id }) => id).filter((id) => !intactIds.has(id)));
  const ofRun = headersOfRun(headers, context);
  const errors: unknown[] = !isFull && (await hasDamagedPart(ofRun, damagedIds, context)) ? [damagedPart()] : [];
  if (!isFull) errors.push(...damagedSources(ofRun));
  const facts = await context.retentionFacts();
  const expired = facts === null ? [] : await findExpired(timeline, { damagedIds, isFull }, facts, context);
  const { pruningSuspended, paused } = facts?.schedule ?? {};
  const ids = pruningSuspended || paused ? [] : expired;
  // Without facts, later runs have removed the expired manifests, and left their chunks to this sweep.
  const removal =
    ids.length === 0 && !isFull && sweep !== 'due' && facts !== null
      ? undefined
      : await removeWithParts(ids, context, {
          skipsInUse: true,
          keepsInterrupted,
          keepsChunks: sweep === 'deferred',
        }).catch(
          // The result of the verification must still reach the leader.
          (error: unknown) => void errors.push(error),
        );
  // The target would fill up, or new backups would inherit damage, unnoticed.
  for (const warning of [...(verified?.warnings ?? context.target.identity.defects), ...(removal?.warnings ?? [])])
    errors.push(new ArchipelagoError('corrupt', warning));
  const removed = new Set(removal?.removed);
  const remaining = verified?.backups.filter(({ id }) => !removed.has(id)) ?? [];
  return {
    pruned: headers.filter(({ id, part }) => part === undefined && removed.has(id)).length,
    freedBytes: removal?.freedBytes ?? 0,
    isSuspended: pruningSuspended === true && expired.length > 0,
    restorable: ofRun.filter((each) => isVolumeBackup(each) && intactIds.has(each.id)).map(({ volumeId }) => volumeId),
    verification: verified && { chunks: verified.chunks, ...summarizeDamage(remaining, headers) },
    errors: errors.map((error) => explainFailure(error, context.call).toBody()),
  };
}

/** Returns the ids of the expired catalogs, and of the expired backups that no remaining run needs. */
async function findExpired(
  timeline: Timeline,
  { damagedIds, isFull }: Pick<TargetState, 'damagedIds' | 'isFull'>,
  facts: RetentionFacts,
  context: TargetContext,
): Promise<string[]> {
  const { headers } = timeline;
  const { schedule, startedAt } = facts;
  const keep = (starts: string[]) => applyRetention(starts, schedule);
  const current = { scheduleId: schedule.scheduleId, startedAt };
  const own = ownHistory(headers, facts);
  const catalogs = expiredCatalogs(own, current, keep, damagedIds);
  // A local target has the clock of the node, so ages count only up to the previous run.
  const previous = own.findLast((header) => header.schedule!.run !== startedAt);
  const wallMs = Math.min(facts.wallMs, previous ? startMsOf(previous) : 0);
  const agesMs = await readAges(schedule.keepRemovedDays === undefined ? [] : own, context);
  const state = { backups: headers.filter(isVolumeBackup), damagedIds, isFull, agesMs };
  const backups = expiredBackups(state, { ...facts, wallMs });
  if (backups.length === 0) return catalogs;
  const needed = await findNeededBackups(timeline, new Set(catalogs), damagedIds, context);
  return [...catalogs, ...backups.filter((id) => !needed.has(id))];
}

/** Returns how long before the last of these manifests each one was written, by the clock of the target. */
async function readAges(
  headers: readonly Header[],
  { target, onProgress }: TargetContext,
): Promise<Map<string, number>> {
  const ids = headers.map(({ id }) => id);
  const times = new Map<string, number | undefined>();
  await forEachBounded([...(await findManifestFiles(target, ids))], PARALLEL_LOOKUPS, async ([id, file]) => {
    onProgress?.({ doneBytes: 0, totalBytes: null });
    times.set(id, (await file.stat())?.modifiedAtMs);
  });
  const agesMs = new Map<string, number>();
  const lastMs = times.get(ids.at(-1) ?? '') ?? 0;
  let ageMs = 0;
  for (const id of ids.toReversed()) {
    const writtenMs = times.get(id) ?? Infinity;
    // A file that is dated in the future is at least as old as the next one.
    if (writtenMs <= lastMs) ageMs = lastMs - writtenMs;
    agesMs.set(id, ageMs);
  }
  return agesMs;
}

export function headersOfRun(headers: readonly Header[], { call }: WorkerContext): Header[] {
  const run = latestStartOf(call.schedule);
  return headers.filter(
    ({ clusterId, schedule }) =>
      clusterId === call.clusterId && schedule?.id === call.schedule.scheduleId && schedule.run === run,
  );
}

/** The newest catalog also names the parts that the run has inherited. */
async function hasDamagedPart(ofRun: readonly Header[], damagedIds: ReadonlySet<string>, context: WorkerContext) {
  const newest = runsOf(ofRun)[0]?.catalogs.at(-1);
  if (newest === undefined || damagedIds.size === 0) return false;
  const catalog = await readIfIntact(newest.id, context);
  // Later runs may have pruned this one during its verification.
  if (catalog === null) return (await context.target.stat(`${MANIFESTS}/${newest.id}`)) !== null;
  return [...catalog.snapshotParts, ...(catalog.objects?.parts ?? [])].some((id) => damagedIds.has(id));
}

/** Such a run is no success, because restores keep using older backups. A repeat would not help. */
function damagedSources(ofRun: readonly Header[]): ArchipelagoError[] {
  const newest = new Map(ofRun.map((header) => [header.snapshotName ?? header.volume, header]));
  const damaged = [...newest].filter(([, header]) => !hasGoodData(header));
  return damaged.slice(0, 1).map(([name, { sourceDamage }]) => {
    const message = `the run has ${plural(damaged.length, 'backup')} of damaged data; in '${name}', ${sourceDamage}`;
    return new ArchipelagoError('corrupt', message, {
      hint: 'the last good backups stay; see `archipelago scrub status`',
    });
  });
}

/** Not `corrupt`, because a run with that error is not repeated. */
const damagedPart = () =>
  new ArchipelagoError('io-error', 'the catalog, a snapshot or objects of this run are damaged in the target', {
    hint: 'check the storage of the target; the next attempt sends the damaged chunks again',
  });
