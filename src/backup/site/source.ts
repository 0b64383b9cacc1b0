/** Chooses the cluster, the point in time and the catalogs from which a restore works. */
import type { SiteRestoreRequest } from '../../api/site-backups.ts';
import { ArchipelagoError, plural } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { listHeaders } from '../list.ts';
import { type Header, readHeader } from '../manifest.ts';
import { hasCode, isUnreadable } from '../target/errors.ts';
import { MANIFESTS } from '../target/format.ts';
import { type Catalog, readCatalog } from './catalog.ts';
import { backedUpIds, type Run, runIdOf, runsOf } from './runs.ts';

const LIST_HINT = '`archipelago backup runs` lists the runs of a target';

export interface CatalogedRun extends Run {
  readonly catalog: Catalog;
}

export interface RestoreSource {
  readonly clusterId: string;
  /** The manifests of all clusters up to the point in time, oldest first. */
  readonly headers: readonly Header[];
  /** Oldest first: the last run of the whole site, and the last later run of each schedule with labels. */
  readonly runs: readonly CatalogedRun[];
  readonly warnings: string[];
}

export async function chooseSource(
  request: SiteRestoreRequest,
  ownClusterId: string,
  context: TargetContext,
): Promise<RestoreSource> {
  const listing = await listHeaders(context);
  const warnings = listing.unreadable.map(({ problem }) => problem);
  const { headers, run } = limitInTime(listing.headers, request);
  const candidates = (run?.manifests ?? headers).filter(({ clusterId }) => clusterId.startsWith(request.cluster ?? ''));
  if (candidates.length === 0) {
    const which =
      (request.cluster ? ` of cluster ${request.cluster}` : '') + (request.at ? ` up to ${request.at}` : '');
    throw new ArchipelagoError('not-found', `${context.target.name} has no backups${which}`, { hint: LIST_HINT });
  }
  const clusterId = chooseCluster(candidates, request.all ? null : ownClusterId, warnings);
  const runs: CatalogedRun[] = [];
  for (const each of runsOf(headers.filter((header) => header.clusterId === clusterId)).reverse()) {
    const { isWholeSite, schedule } = each.view;
    if (!isWholeSite && runs.some(({ view }) => view.schedule?.id === schedule?.id)) continue;
    const cataloged = await readRun(each, request.acceptLoss === true, warnings, context);
    if (cataloged === null) continue;
    runs.unshift(cataloged);
    if (isWholeSite) break;
  }
  const site = runs.find(({ view }) => view.isWholeSite);
  const lacksNothing = run?.view.isWholeSite && run.view.isComplete && run.view.backups >= run.view.volumes;
  if (!request.acceptLoss && !lacksNothing)
    for (const { id } of listing.unreadable) await refuseUnknown(id, site, context);
  // A short run with labels can lie within a run of the whole site.
  runs.sort((a, b) => Date.parse(a.catalog.at) - Date.parse(b.catalog.at));
  return { clusterId, headers, runs, warnings };
}

function limitInTime(headers: readonly Header[], { at, run: id }: SiteRestoreRequest) {
  const run = id === undefined ? null : runsOf(headers).find(({ view }) => view.id === id);
  if (run === undefined) throw new ArchipelagoError('not-found', `the target has no run ${id}`, { hint: LIST_HINT });
  const end = run?.view.startedAt ?? at;
  const endMs = end === undefined ? Number.POSITIVE_INFINITY : Date.parse(end);
  return { run, headers: headers.filter((header) => Date.parse(header.createdAt) <= endMs || runIdOf(header) === id) };
}

/** A new cluster may have one empty volume, which `archipelago up` creates. */
function hasData(manifests: readonly Header[]): boolean {
  return (
    manifests.some(({ part, dataBytes }) => part !== 'catalog' && dataBytes > 0) ||
    runsOf(manifests).some(({ view }) => view.accounts > 0 || view.volumes > 1)
  );
}

/** A manifest without a readable header may be the newest catalog or backup, unless its file predates the run. */
async function refuseUnknown(id: string, site: Run | undefined, { target }: TargetContext): Promise<void> {
  try {
    // An unfinished backup has a header, and counts as none.
    await readHeader(target, id);
  } catch (error) {
    if (!isUnreadable(error) && !hasCode(error, 'io-error')) throw error;
    const file = await target.stat(`${MANIFESTS}/${id}`);
    if (site && file && file.modifiedAtMs < Date.parse(site.view.startedAt)) return;
    throw new ArchipelagoError(error.code, `${error.message}; it may be the newest catalog or backup`, {
      hint: 'add --i-accept-loss to use older ones in its place, or choose a complete run with --run',
    });
  }
}

/** The newest cluster is not the default: it may be the replacement of the lost one, or a neighbor. */
function chooseCluster(headers: readonly Header[], preferred: string | null, warnings: string[]): string {
  const clusters = [...Map.groupBy(headers, ({ clusterId }) => clusterId)];
  const withData = clusters.filter(([, manifests]) => hasData(manifests));
  const candidates = withData.length > 0 ? withData : clusters;
  const [chosen] = (candidates.length === 1 ? candidates[0] : candidates.find(([id]) => id === preferred)) ?? [];
  const describe = ([id, manifests]: [string, Header[]]) =>
    `${id} (${plural(backedUpIds(manifests).size, 'volume')}, last at ${manifests.at(-1)!.createdAt})`;
  if (chosen === undefined)
    throw new ArchipelagoError(
      'invalid-argument',
      `the target has backups of several clusters: ${candidates.map(describe).join(', ')}`,
      {
        hint: 'choose one with --cluster ID',
      },
    );
  for (const other of clusters)
    if (other[0] !== chosen) warnings.push(`the backups of cluster ${describe(other)} are used only with --cluster`);
  return chosen;
}

/** An older catalog may have revoked keys and removed volumes, so using it needs the operator's consent. */
async function readRun(
  run: Run,
  acceptsLoss: boolean,
  warnings: string[],
  context: TargetContext,
): Promise<CatalogedRun | null> {
  const { id } = run.catalogs.at(-1)!;
  try {
    return { ...run, catalog: await readCatalog(id, context) };
  } catch (error) {
    if (!hasCode(error, 'corrupt')) throw error;
    const hint = 'add --i-accept-loss to use the previous catalog, or choose another run with --run';
    if (!acceptsLoss) throw new ArchipelagoError('corrupt', error.message, { hint });
    warnings.push(error.message);
    const [rest] = runsOf(run.manifests.filter((header) => header.id !== id));
    return rest === undefined ? null : readRun(rest, acceptsLoss, warnings, context);
  }
}
