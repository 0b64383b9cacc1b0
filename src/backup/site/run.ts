/** The steps of a run before and after the backups of its volumes. They share only the target, and can be repeated. */
import type { Output } from '../../api/admin.ts';
import type { ObjectBackup } from '../../api/backups/objects.ts';
import type { RunView, SiteBackup } from '../../api/backups/site.ts';
import { ArchipelagoError, plural, SerialQueue } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import type { BackupRequest } from '../create/create.ts';
import { backUpSnapshots } from '../create/snapshot-parts.ts';
import { completeGroups } from '../groups.ts';
import { listHeaders } from '../history/list.ts';
import { findReusedId } from '../history/rollback.ts';
import { isVolumeBackup, runIdOf, scheduledRunId } from '../history/timeline.ts';
import { type Header, readHeader } from '../manifest.ts';
import { backupObjects } from '../objects/backup.ts';
import { MANIFESTS, randomId } from '../target/format.ts';
import { type Catalog, readIfIntact, writeCatalog } from './catalog.ts';
import { announceRun } from './inheritance.ts';
import { backedUpIds, objectPartsOf, type Run, runsOf, snapshotPartsOf } from './runs.ts';

export type RunRequest = { readonly isWholeSite: boolean } & Pick<BackupRequest, 'full' | 'chunkSize' | 'targetKey'> &
  ({ readonly schedule: NonNullable<Header['schedule']> } | { readonly schedule: null; readonly id: string });

interface StepResult extends Pick<SiteBackup, 'failures' | 'readBytes' | 'transferredBytes'> {
  readonly catalog: Catalog;
}

/** Writes the first catalog, so that a run that is cut short has its accounts, and stores the named snapshots. */
export async function beginRun(
  request: RunRequest,
  context: ClusterContext,
): Promise<StepResult & { warnings: string[] }> {
  const fields = fieldsOf(request);
  const { headers, catalog, transferredBytes } = await openRun(request, context);
  const ids = catalog.volumes.flatMap(({ id, kind }) => (kind === 'snapshot' ? id : []));
  if (ids.length === 0) return { catalog, failures: [], warnings: [], readBytes: 0, transferredBytes };
  const { full, chunkSize, targetKey } = request;
  const reusable = heldSnapshotParts(fields.run, catalog, headers);
  const stored = await backUpSnapshots({ ids, ...fields, reusable, full, chunkSize, targetKey }, context);
  const failures = await nameFailures(stored.failures, context);
  return {
    catalog,
    failures,
    warnings: stored.warnings,
    readBytes: stored.readBytes,
    transferredBytes: transferredBytes + stored.transferredBytes,
  };
}

/** Reads the run's newest catalog. Writes a first one if there is none, or in the place of a damaged one. */
async function openRun(request: RunRequest, context: ClusterContext) {
  const fields = fieldsOf(request);
  const find = async () => {
    const { headers, timeline } = await listHeaders(context);
    return { headers, timeline, run: runsOf(headers).find(({ view }) => view.id === fields.run) };
  };
  const before = await find();
  const newest = before.run?.catalogs.at(-1);
  const catalog = newest && (await readIfIntact(newest.id, context));
  if (before.run && catalog) return { ...before, run: before.run, catalog, transferredBytes: 0 };
  const own = await describeSite(request, before.headers, context);
  const summary = summarize(request, own, before.run?.view.startedAt ?? request.schedule?.run ?? own.at);
  const announced = await announceRun(
    own,
    { ...fields, catalog: { ...summary, ...before.timeline.nextCatalogOrder(own) } },
    request.isWholeSite ? before.headers : [],
    context,
  );
  if (newest) await context.target.remove(`${MANIFESTS}/${newest.id}`);
  const { headers, timeline, run } = await find();
  if (run === undefined) throw runRemoved(fields.run);
  return { headers, timeline, run, ...announced };
}

const runRemoved = (id: string) =>
  new ArchipelagoError('conflict', `run ${id} was removed from the target before its end`);

/** Stores the objects and the final catalog. If the objects fail, the catalog keeps those of the previous run. */
export async function finishRun(
  request: RunRequest & { readonly busyIds?: readonly string[] },
  context: ClusterContext,
): Promise<StepResult & { run: RunView; objects: ObjectBackup | null }> {
  const { target } = context;
  const fields = fieldsOf(request);
  if (!runsOf((await listHeaders(context)).headers).some(({ view }) => view.id === fields.run))
    throw runRemoved(fields.run);
  const { headers, timeline, run, catalog: earlier } = await openRun(request, context);
  const { objects, stored, failures } = await storeObjects(request, run, earlier, context);
  const backedUp = backedUpIds(run.manifests);
  const now = narrow(
    await describeSite(request, headers, context),
    new Set([...earlier.volumes.map(({ id }) => id), ...backedUp]),
  );
  const parts = snapshotPartsOf(now.volumes, heldSnapshotParts(fields.run, earlier, headers));
  const consistent = backedUpIds(completeGroups(run.manifests.filter(isVolumeBackup)).flat());
  const lacking = new Set(now.volumes.flatMap(({ id, kind }) => (kind === 'volume' && !consistent.has(id) ? id : [])));
  const busyIds = request.busyIds?.filter((id) => lacking.has(id)) ?? [];
  const catalog = {
    ...now,
    ...(busyIds.length > 0 && { busyIds }),
    snapshotParts: Array.from(parts.values(), ({ id }) => id),
    objects: stored,
  };
  const summary = {
    ...summarize(request, catalog, run.view.startedAt),
    // A standby compares this number with that of the backups, so one of a departed volume must not fill a gap.
    ...(lacking.size > 0 && { volumes: new Set([...lacking, ...backedUp, ...(request.busyIds ?? [])]).size }),
    ...(busyIds.length > 0 && { busyVolumes: busyIds.length }),
    finishedAt: catalog.at,
    isComplete: failures.length === 0 && catalog.volumes.every(({ id }) => consistent.has(id) || parts.has(id)),
    objects: objects?.objects ?? run.view.objects,
  };
  const ordered = { ...summary, ...timeline.nextCatalogOrder(catalog) };
  const { header, transferredBytes } = await writeCatalog(catalog, { ...fields, catalog: ordered }, context);
  // Without the first catalog, nothing has protected the parts.
  if ((await readHeader(target, run.catalogs[0]!.id)) === null) {
    await target.remove(`${MANIFESTS}/${header.id}`);
    throw runRemoved(fields.run);
  }
  return {
    run: { ...run.view, ...summary },
    catalog,
    objects,
    failures,
    readBytes: objects?.readBytes ?? 0,
    transferredBytes: transferredBytes + (objects?.transferredBytes ?? 0),
  };
}

async function storeObjects(request: RunRequest, run: Run, earlier: Catalog, context: ClusterContext) {
  const unchanged = { objects: null, stored: earlier.objects, failures: [] };
  if (!request.isWholeSite) return unchanged;
  const failure = (error: unknown) => ({
    volume: null,
    error: ArchipelagoError.from(error, 'backing up the objects').toBody(),
  });
  const known = new Set([...objectPartsOf(run), ...earlier.unfinishedParts, ...(earlier.objects?.parts ?? [])]);
  try {
    const { signal } = context;
    const { at, level, accounts } = await context.client.request('describeSite', { body: {} }, { signal });
    const objects = await backupObjects(
      {
        ...fieldsOf(request),
        previous: request.full ? [] : [...known],
        confirmPart: guardTenants(run, earlier, context),
      },
      context,
    );
    const failures = objects.damaged.count === 0 ? [] : [failure(damageError(objects.damaged))];
    // The parts may have data of any tenant of a name that had none at the start, so it gets an id that matches none.
    const names = new Set(accounts.map(({ name }) => name));
    for (const name of objects.accounts) if (!names.has(name)) accounts.push({ name, accountId: randomId() });
    const { parts, resets } = objects;
    return { objects, stored: { at, level, accounts, parts, ...(resets && { resets }) }, failures };
  } catch (error) {
    context.signal.throwIfAborted();
    return { ...unchanged, failures: [failure(error)] };
  }
}

/**
 * If the run is cut short, its parts return to the tenants of its first catalog. So before a part appears, an amended
 * catalog drops the names that have changed hands.
 */
function guardTenants({ view, catalogs }: Run, first: Catalog, context: ClusterContext): () => Promise<void> {
  const { run, schedule, catalog: summary } = catalogs.at(-1)!;
  const queue = new SerialQueue();
  let catalog = first;
  return () =>
    queue.run(async () => {
      if (view.finishedAt !== null) return;
      const now = await context.client.request('describeSite', { body: {} }, { signal: context.signal });
      const ids = new Set(now.accounts.map(({ accountId }) => accountId));
      const accounts = catalog.accounts.filter(({ accountId }) => ids.has(accountId));
      if (accounts.length === catalog.accounts.length) return;
      // It must follow the previous catalog, but precede every part in a restore with `--at`.
      const amended = { ...catalog, accounts, at: new Date(Date.parse(catalog.at) + 1).toISOString() };
      await writeCatalog(amended, { run, schedule, catalog: summary }, context);
      catalog = amended;
    });
}

function damageError({ count, first: [first] }: ObjectBackup['damaged']): ArchipelagoError {
  const message = `the backup lacks ${plural(count, 'unreadable object')}, such as ${first?.path}: ${first?.problem}`;
  return new ArchipelagoError('corrupt', message, { hint: 'restore them from an earlier run, or delete them' });
}

/** Replaces `id:42` by the name, and drops the failures of what was removed meanwhile. */
export async function nameFailures(
  failures: readonly (SiteBackup['failures'][number] & { volume: string })[],
  { client, signal }: ClusterContext,
): Promise<SiteBackup['failures']> {
  if (failures.length === 0) return [];
  const volumes = await client.request('listVolumes', { query: { fields: 'id,name' } }, { signal });
  const names = new Map(volumes.map(({ id, name }) => [`id:${id}`, name]));
  return failures.flatMap(({ volume, error }) => {
    const name = volume.startsWith('id:') ? names.get(volume) : volume;
    return name === undefined ? [] : { volume: name, error };
  });
}

function fieldsOf(request: RunRequest) {
  return { run: request.schedule ? scheduledRunId(request.schedule) : request.id, schedule: request.schedule };
}

/** Returns the snapshot parts that stay for as long as the run does. */
function heldSnapshotParts(run: string, catalog: Catalog, headers: readonly Header[]): Header[] {
  const inherited = new Set(catalog.snapshotParts);
  return headers.filter(
    (header) => header.part === 'snapshot' && (inherited.has(header.id) || runIdOf(header) === run),
  );
}

async function describeSite(
  request: RunRequest,
  headers: readonly Header[],
  { client, target, signal }: ClusterContext,
): Promise<Catalog> {
  const scheduleId = request.isWholeSite ? undefined : request.schedule?.id;
  const body = { scheduleId, withSecrets: target.isEncrypted };
  let state = await client.request('describeSite', { body }, { signal });
  const lastKnownId = findReusedId(headers, state.clusterId, state.nextVolumeId);
  if (lastKnownId) state = await client.request('describeSite', { body: { ...body, lastKnownId } }, { signal });
  const catalog: Catalog = {
    ...state,
    volumes: [],
    otherIds: [],
    snapshotParts: [],
    objects: null,
    unfinishedParts: [],
  };
  for (let after: number | null = 0; after !== null; ) {
    const page: Output<'describeSiteVolumes'> = await client.request(
      'describeSiteVolumes',
      { query: { scheduleId, after } },
      { signal },
    );
    catalog.volumes.push(...page.volumes);
    catalog.otherIds.push(...page.otherIds);
    after = page.next;
  }
  return catalog;
}

/** What was created during the run belongs to the next one. */
function narrow(catalog: Catalog, covered: ReadonlySet<string>): Catalog {
  const later = catalog.volumes.flatMap(({ id }) => (covered.has(id) ? [] : id));
  return {
    ...catalog,
    volumes: catalog.volumes.filter(({ id }) => covered.has(id)),
    otherIds: [...catalog.otherIds, ...later],
  };
}

function summarize({ isWholeSite }: RunRequest, { volumes, accounts, secrets }: Catalog, startedAt: string) {
  const snapshots = volumes.filter(({ kind }) => kind === 'snapshot').length;
  const counts = { volumes: volumes.length - snapshots, snapshots, accounts: accounts.length, objects: null };
  return { startedAt, finishedAt: null, isWholeSite, isComplete: false, ...counts, hasSecrets: secrets !== null };
}
