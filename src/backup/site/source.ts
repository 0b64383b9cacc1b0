/** Chooses the cluster, the point in time and the catalogs from which a restore works. */
import type { SiteRestoreRequest } from '../../api/backups/site.ts';
import { ArchipelagoError, plural } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { returnsAccess } from '../core/access-plan.ts';
import { listHeaders } from '../history/list.ts';
import { checkNewestRun, refuseUnknown, warnOfDates } from '../history/order-doubts.ts';
import { isVolumeBackup, type Timeline } from '../history/timeline.ts';
import type { Header } from '../manifest.ts';
import { hasCode } from '../target/errors.ts';
import { type Catalog, readCatalog } from './catalog.ts';
import { type Cutoff, upToRun, upToTime } from './cutoff.ts';
import { backedUpIds, isWhole, type Run, runsOf } from './runs.ts';

const LIST_HINT = '`archipelago backup runs` lists the runs of a target';

export interface CatalogedRun extends Run {
  readonly catalog: Catalog;
}

export interface RestoreSource extends Cutoff {
  readonly clusterId: string;
  readonly timeline: Timeline;
  /** Oldest first: the last run of the whole site, and the last later run of each schedule with labels. */
  readonly runs: readonly CatalogedRun[];
  readonly acceptsLoss: boolean;
  /** The runs of the whole site after the chosen point in time, oldest first. */
  readonly laterRuns: readonly Run[];
  /** The manifests of the cluster after the chosen point in time. */
  readonly laterHeaders: readonly Header[];
}

export async function chooseSource(
  request: SiteRestoreRequest,
  ownClusterId: string | null,
  context: TargetContext,
): Promise<RestoreSource> {
  const listing = await listHeaders(context);
  const { timeline } = listing;
  const acceptsLoss = request.acceptLoss === true;
  const { run, headers, requested, warnings } = limitInTime(listing.headers, request);
  warnings.push(...listing.unreadable.map(({ problem }) => problem));
  const candidates = (run?.manifests ?? headers).filter(({ clusterId }) => clusterId.startsWith(request.cluster ?? ''));
  if (candidates.length === 0) {
    const which =
      (request.cluster ? ` of cluster ${request.cluster}` : '') + (request.at ? ` up to ${request.at}` : '');
    throw new ArchipelagoError('not-found', `${context.target.name} has no backups${which}`, { hint: LIST_HINT });
  }
  const clusterId = chooseCluster(candidates, request.all ? null : ownClusterId, warnings);
  const runs: CatalogedRun[] = [];
  const own = headers.filter((header) => header.clusterId === clusterId);
  if (requested.size === 0) warnings.push(...(await checkOrder(own, timeline, acceptsLoss, context)));
  for (const each of runsOf(own).reverse()) {
    const { isWholeSite, schedule } = each.view;
    if (!isWholeSite && runs.some(({ view }) => view.schedule?.id === schedule?.id)) continue;
    const cataloged = await readRun(each, acceptsLoss, warnings, context);
    if (cataloged === null) continue;
    runs.unshift(cataloged);
    if (isWholeSite) break;
  }
  const site = runs.find(({ view }) => view.isWholeSite);
  const lacksNothing = run?.view.isWholeSite && isWhole(run.view);
  if (!acceptsLoss && (!lacksNothing || returnsAccess(request)))
    await refuseUnknown(listing.unreadable, site?.catalogs[0], context);
  // A short run with labels can lie within a run of the whole site.
  runs.sort((a, b) => timeline.compare(a.catalogs.at(-1)!, b.catalogs.at(-1)!));
  const ofCluster = listing.headers.filter((header) => header.clusterId === clusterId);
  const laterRuns = runsOf(ofCluster).filter(
    ({ view, catalogs }) => view.isWholeSite && site && timeline.compare(catalogs.at(-1)!, site.catalogs.at(-1)!) > 0,
  );
  const earlier = new Set(own);
  const laterHeaders = ofCluster.filter((header) => !earlier.has(header));
  return { clusterId, headers, requested, timeline, runs, laterRuns, laterHeaders, acceptsLoss, warnings };
}

function limitInTime(headers: readonly Header[], { at, run: id }: SiteRestoreRequest) {
  const run = id === undefined ? null : runsOf(headers).find(({ view }) => view.id === id);
  if (run === undefined) throw new ArchipelagoError('not-found', `the target has no run ${id}`, { hint: LIST_HINT });
  if (run !== null) return { run, ...upToRun(headers, run) };
  const all: Cutoff = { headers, requested: new Set(), warnings: [] };
  return { run, ...(at === undefined ? all : upToTime(headers, at)) };
}

/** Returns warnings. `headers` are those of one cluster. */
async function checkOrder(headers: Header[], timeline: Timeline, acceptsLoss: boolean, context: TargetContext) {
  const runs = runsOf(headers);
  const startOf = ({ catalogs }: Run) => catalogs[0]!;
  const ofSite = runs.filter(({ view }) => view.isWholeSite).map(startOf);
  const dates = [runs.map(startOf), timeline.sortByData(headers.filter(isVolumeBackup))].flatMap(warnOfDates);
  return [...(await checkNewestRun(ofSite, timeline, acceptsLoss, context)), ...dates.slice(0, 1)];
}

/** A new cluster may have one empty volume, which `archipelago up` creates. */
function hasData(manifests: readonly Header[]): boolean {
  return (
    manifests.some(({ part, dataBytes }) => part !== 'catalog' && dataBytes > 0) ||
    runsOf(manifests).some(({ view }) => view.accounts > 0 || view.volumes > 1)
  );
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
    const hint = 'add --i-accept-loss to use the previous catalog, which may have revoked keys';
    if (!acceptsLoss) throw new ArchipelagoError('corrupt', error.message, { hint });
    warnings.push(error.message);
    const [rest] = runsOf(run.manifests.filter((header) => header.id !== id));
    return rest === undefined ? null : readRun(rest, acceptsLoss, warnings, context);
  }
}
