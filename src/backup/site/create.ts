/** Backs up a whole site: its snapshots, volumes and objects, between two catalogs. */
import type { SiteBackup, SiteBackupRequest } from '../../api/site-backups.ts';
import { requireFeature, supports } from '../../base/index.ts';
import { backUpVolumes } from '../batch.ts';
import { ChunkIndex } from '../chunk-index.ts';
import type { ClusterContext } from '../context.ts';
import { prepareForBackup } from '../identity.ts';
import { ownStoreWarnings } from '../own-store.ts';
import { stepsOf } from '../steps.ts';
import { randomId } from '../target/format.ts';
import { omissionAtLevel, omissionsOfBackup } from './omissions.ts';
import { beginRun, finishRun, nameFailures } from './run.ts';

export async function createSiteBackup(
  { full, chunkSize, parallel }: SiteBackupRequest,
  context: ClusterContext,
): Promise<SiteBackup> {
  const { client, signal } = context;
  const { level } = await client.request('clusterStatus', {}, { signal });
  requireFeature(level, 'backups', 'a backup');
  await prepareForBackup(context, 'all');
  const ofTarget = await ownStoreWarnings(context);
  const step = stepsOf({ ...context, chunks: new ChunkIndex(context.target) });
  const request = { id: randomId(), schedule: null, isWholeSite: true, full, chunkSize };
  const start = supports(level, 'siteBackups') ? await beginRun(request, step()) : null;
  const listed =
    start?.catalog.volumes ?? (await client.request('listVolumes', { query: { fields: 'id,kind' } }, { signal }));
  const volumes = listed.flatMap(({ id, kind }) => (kind === 'volume' ? `id:${id}` : []));
  const batch = await backUpVolumes({ volumes, full, chunkSize, parallel, ...(start && { run: request.id }) }, step());
  const end = start && (await finishRun(request, step()));
  const failures = [
    ...(start?.failures ?? []),
    ...(await nameFailures(batch.failures, context)),
    ...(end?.failures ?? []),
  ];
  const total = (count: 'readBytes' | 'transferredBytes') =>
    [start, ...batch.backups, end].reduce((bytes, each) => bytes + (each?.[count] ?? 0), 0);
  return {
    ok: failures.length === 0,
    run: end?.run ?? null,
    backups: batch.backups,
    objects: end?.objects ?? null,
    readBytes: total('readBytes'),
    transferredBytes: total('transferredBytes'),
    failures,
    omitted: end === null ? [omissionAtLevel(level)] : omissionsOfBackup(end.catalog, end.objects),
    warnings: [...new Set([...ofTarget, ...batch.backups.flatMap(({ warnings }) => warnings)])],
  };
}
