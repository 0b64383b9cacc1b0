/** Compares the backups of a run with copies of its volumes. */
import { forEachBounded } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { listHeaders } from '../history/list.ts';
import { isVolumeBackup } from '../history/timeline.ts';
import { contentDigestOf, readStoredManifest } from '../manifest.ts';
import { runsOf } from './runs.ts';

const PARALLEL_READS = 16;

export interface ComparisonRequest {
  readonly run: string;
  readonly clusterId: string;
  readonly schedule: string;
  /** The run that the copies have. */
  readonly laterRun: string;
  /** The content digests of the copies, by the ids of their volumes. */
  readonly contents: Readonly<Record<string, string>>;
}

export type RunComparison =
  | { readonly state: 'missing' | 'newer' | 'incomplete' }
  /** `changed` names the volumes whose copies have other data, or are missing. */
  | { readonly state: 'earlier'; readonly changed: readonly string[] };

export async function compareRun(request: ComparisonRequest, context: TargetContext): Promise<RunComparison> {
  const { clusterId, schedule, contents } = request;
  const { headers } = await listHeaders(context);
  const runs = runsOf(headers.filter((header) => header.clusterId === clusterId && header.schedule?.name === schedule));
  const placeOf = (id: string) => runs.findIndex(({ view }) => view.id === id);
  const run = runs[placeOf(request.run)];
  if (run === undefined) return { state: 'missing' };
  if (run.view.finishedAt === null || run.view.backups < run.view.volumes) return { state: 'incomplete' };
  if (placeOf(request.laterRun) < placeOf(request.run)) return { state: 'newer' };
  const backups = new Map(run.manifests.filter(isVolumeBackup).map((header) => [header.volumeId, header]));
  const changed: string[] = [];
  await forEachBounded(backups.values(), PARALLEL_READS, async ({ id, volumeId, volume }) => {
    const manifest = await readStoredManifest(context.target, id);
    if (manifest === null || contentDigestOf(manifest) !== contents[volumeId]) changed.push(volume);
  });
  return { state: 'earlier', changed: changed.sort() };
}
