/** Groups the manifests of a target by run. A run exists while it has a catalog. */
import { z } from 'zod';
import type { Output } from '../../api/admin.ts';
import { type RunView, runSummary } from '../../api/backups/site.ts';
import type { VolumeDescription } from '../../api/volumes/descriptions.ts';
import type { TargetContext } from '../context.ts';
import { hasGoodData } from '../groups.ts';
import { listHeaders } from '../history/list.ts';
import { isSharedPart, isVolumeBackup, runIdOf } from '../history/timeline.ts';
import type { Header } from '../manifest.ts';
import { notATarget } from '../target/errors.ts';

const summarySchema = runSummary(z);

export interface Run {
  /** As of the newest catalog. */
  readonly view: RunView;
  /** Oldest first: one from the start, and one from the end of each attempt. */
  readonly catalogs: readonly Header[];
  /** All that the run has written, oldest first. */
  readonly manifests: readonly Header[];
}

/** Returns the runs in the order of their starts, given the headers in that of the timeline. */
export function runsOf(headers: readonly Header[]): Run[] {
  const runs: Run[] = [];
  const byRun = Map.groupBy(headers, runIdOf);
  for (const id of new Set(headers.filter((header) => !isSharedPart(header)).map(runIdOf))) {
    const manifests = byRun.get(id)!;
    const catalogs = manifests
      .flatMap((header) => {
        const summary = header.part === 'catalog' && summarySchema.safeParse(header.catalog).data;
        return summary ? { header, summary } : [];
      })
      // A leader with a slower clock may have finished the run.
      .sort((a, b) => Number(a.summary.finishedAt !== null) - Number(b.summary.finishedAt !== null));
    const newest = catalogs.at(-1);
    if (id === null || newest === undefined) continue;
    const { clusterId, schedule } = newest.header;
    // A worker of version 0.7.0 may have written some of the manifests.
    const source = manifests.some((each) => each.encryptedSource) && { encryptedSource: true as const };
    const view = { id, clusterId, schedule, ...newest.summary, ...source, backups: backedUpIds(manifests).size };
    runs.push({ view, catalogs: catalogs.map(({ header }) => header), manifests });
  }
  return runs;
}

/** Returns false also for a complete run that has since lost backups of volumes. */
export const isWhole = ({ isComplete, backups, volumes }: RunView) => isComplete && backups >= volumes;

export function backedUpIds(manifests: readonly Header[]): Set<string> {
  return new Set(manifests.filter(isVolumeBackup).map(({ volumeId }) => volumeId));
}

/** Returns the object parts that a run has written, newest first. */
export function objectPartsOf({ manifests }: Run): string[] {
  return manifests.flatMap(({ id, part }) => (part === 'objects' ? id : [])).reverse();
}

/** Returns the newest part of each snapshot by its id, with good data if possible. `headers` are of one cluster. */
export function snapshotPartsOf(
  snapshots: readonly VolumeDescription[],
  headers: readonly Header[],
): Map<string, Header> {
  // A cluster whose disks were rolled back uses the same ids again, but at another time.
  const times = new Map(snapshots.map(({ id, createdAt }) => [id, createdAt]));
  const parts = headers.filter(
    ({ part, snapshotId, snapshotAt }) => part === 'snapshot' && times.get(snapshotId) === snapshotAt,
  );
  return new Map([...parts, ...parts.filter(hasGoodData)].map((header) => [header.snapshotId, header]));
}

export async function listRuns(context: TargetContext): Promise<Output<'listBackupRuns'>> {
  const { headers, unreadable } = await listHeaders(context);
  if (headers.length === 0 && (await context.target.identity.read()) === null) throw notATarget(context.target);
  return { runs: runsOf(headers).map(({ view }) => ({ ...view, isComplete: isWhole(view) })), unreadable };
}
