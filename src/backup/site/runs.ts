/** Groups the manifests of a target by run. A run exists while it has a catalog. */
import { z } from 'zod';
import type { Output } from '../../api/admin.ts';
import { type RunView, runSummary } from '../../api/site-backups.ts';
import type { VolumeDescription } from '../../api/volume-descriptions.ts';
import type { TargetContext } from '../context.ts';
import { listHeaders } from '../list.ts';
import type { Header } from '../manifest.ts';
import { notATarget } from '../target/errors.ts';
import { sha256 } from '../target/format.ts';

const summarySchema = runSummary(z);

export interface Run {
  /** As of the newest catalog. */
  readonly view: RunView;
  /** Oldest first: one from the start, and one from the end of each attempt. */
  readonly catalogs: readonly Header[];
  /** All that the run has written, oldest first. */
  readonly manifests: readonly Header[];
}

/** Every node and every leader derives the same id for a scheduled run. */
export const scheduledRunId = ({ id, run }: NonNullable<Header['schedule']>) => sha256(`${id}/${run}`).slice(0, 16);

export const runIdOf = ({ run, schedule }: Header) => run ?? (schedule && scheduledRunId(schedule));

export const isVolumeBackup = ({ part }: Header) => part === undefined;

/** Returns the runs by their start, given the headers by their creation. */
export function runsOf(headers: readonly Header[]): Run[] {
  const runs: Run[] = [];
  for (const [id, manifests] of Map.groupBy(headers, runIdOf)) {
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
    const view = { id, clusterId, schedule, ...newest.summary, backups: backedUpIds(manifests).size };
    runs.push({ view, catalogs: catalogs.map(({ header }) => header), manifests });
  }
  return runs.sort((a, b) => Date.parse(a.view.startedAt) - Date.parse(b.view.startedAt));
}

export function backedUpIds(manifests: readonly Header[]): Set<string> {
  return new Set(manifests.filter(isVolumeBackup).map(({ volumeId }) => volumeId));
}

/** Returns the object parts that a run has written, newest first. */
export function objectPartsOf({ manifests }: Run): string[] {
  return manifests.flatMap(({ id, part }) => (part === 'objects' ? id : [])).reverse();
}

/** Returns the newest part of each snapshot that has one, by the snapshot's id. `headers` are those of one cluster. */
export function snapshotPartsOf(
  snapshots: readonly VolumeDescription[],
  headers: readonly Header[],
): Map<string, Header> {
  // A cluster whose disks were rolled back uses the same ids again, but at another time.
  const times = new Map(snapshots.map(({ id, createdAt }) => [id, createdAt]));
  const parts = headers.filter(
    ({ part, snapshotId, snapshotAt }) => part === 'snapshot' && times.get(snapshotId) === snapshotAt,
  );
  return new Map(parts.map((header) => [header.snapshotId, header]));
}

export async function listRuns(context: TargetContext): Promise<Output<'listBackupRuns'>> {
  const { headers, unreadable } = await listHeaders(context);
  if (headers.length === 0 && (await context.target.identity.read()) === null) throw notATarget(context.target);
  return { runs: runsOf(headers).map(({ view }) => view), unreadable };
}
