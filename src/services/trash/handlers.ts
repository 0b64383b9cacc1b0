/** The handlers for the trash and for protection. */

import type { TrashEntryView, TrashView } from '../../api/admin.ts';
import { valuesOf } from '../../api/filters.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { ArchipelagoError, volumeIdIn } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import { isBackupSnapshot, isTrashed, type Registry, type TrashedRecord } from '../../registry/index.ts';
import { proposeChange } from '../volumes/changing.ts';
import { proposeKeeping, restoreHint } from '../volumes/keeping.ts';
import { viewVolume } from '../volumes/lists.ts';
import { checkNewName, checkRestoredName } from '../volumes/new-names.ts';
import { giveName } from '../volumes/reserved-names.ts';
import { refuseAbandoned } from '../volumes/volume-change.ts';
import { expiryOf, PURGED_AT_ONCE, purgeCommand } from './expiry.ts';

/** The number of entries that the error for an ambiguous name lists. */
const MAX_CHOICES = 5;
const NOT_IN_SITE = 'site backups omit a snapshot that a backup has taken; rename it to include it';

export function trashHandlers(cluster: ClusterAccess) {
  const { registry } = cluster;
  const protect = async (volume: string, isProtected: boolean, signal: AbortSignal) => {
    const propose = isProtected ? proposeKeeping : proposeChange<'protect'>;
    const record = await propose(cluster, { volume, signal }, ({ id }) => ({ type: 'protect', id, isProtected }));
    const view = await viewVolume(cluster, record);
    return isProtected && isBackupSnapshot(record) ? { ...view, warnings: [NOT_IN_SITE] } : view;
  };
  return {
    async trashStatus() {
      await cluster.barrier();
      return trashView(registry);
    },
    async setTrashRetention({ body: { retentionMs } }, { signal }) {
      await cluster.barrier();
      refuseAbandoned(signal);
      if (retentionMs !== registry.trash().retentionMs)
        await cluster.propose({ type: 'setTrashRetention', retentionMs });
      return { ...trashView(registry), retentionMs };
    },
    listTrash: ({ query }) => listTrash(cluster, query),
    async restoreFromTrash({ name: reference, body }, { signal }) {
      const request = { volume: () => findInTrash(cluster, reference), signal };
      const restore = () =>
        proposeKeeping(cluster, request, ({ id, trashed }) => {
          const { name = trashed!.name } = body;
          if (!registry.isTaken(name)) return { type: 'restoreFromTrash', id, name };
          const hint = restoreHint(id);
          throw new ArchipelagoError('exists', `another volume or snapshot has the name '${name}'`, { hint });
        });
      const { name = (await request.volume()).trashed.name, force } = body;
      if (body.name !== undefined && name !== (await request.volume()).trashed.name)
        await checkNewName(cluster, { name });
      else await checkRestoredName(cluster, name);
      return viewVolume(cluster, await giveName(cluster, { name, force }, restore));
    },
    async purgeFromTrash({ name }, { signal }) {
      const record = await findInTrash(cluster, name);
      refuseAbandoned(signal);
      const purged = await cluster.propose(purgeCommand([record], false));
      if (purged.length === 0) throw notInTrash(registry, name);
      return entryView(cluster, record);
    },
    async emptyTrash(_, { signal }) {
      await cluster.barrier();
      refuseAbandoned(signal);
      const records = registry.trashed.records();
      let purged = 0;
      for (let at = 0; at < records.length; at += PURGED_AT_ONCE)
        purged += (await cluster.propose(purgeCommand(records.slice(at, at + PURGED_AT_ONCE), false))).length;
      return { purged };
    },
    protectVolume: ({ name }, { signal }) => protect(name, true, signal),
    unprotectVolume: ({ name }, { signal }) => protect(name, false, signal),
  } satisfies Partial<AdminHandlers>;
}

export function trashView(registry: Registry): TrashView {
  return { retentionMs: registry.trash().retentionMs, ...registry.trashed.totals() };
}

async function listTrash(cluster: ClusterAccess, query: Input<'listTrash'>['query']): Promise<TrashEntryView[]> {
  await cluster.barrier();
  const { trashed } = cluster.registry;
  const records = query.after === undefined ? trashed.records() : trashed.before(query.after);
  const searches = valuesOf(query.search).map((search) => search.toLowerCase());
  const views: TrashEntryView[] = [];
  await visitInSlices(records.toReversed(), (record) => {
    const texts = [record.trashed.name, ...Object.values(record.labels)];
    if (searches.every((search) => texts.some((text) => text.toLowerCase().includes(search))))
      views.push(entryView(cluster, record));
    return views.length !== query.limit;
  });
  return views;
}

/** Finds an entry as `id:42`, or by its previous name if no other entry has that. */
async function findInTrash(cluster: ClusterAccess, name: string): Promise<TrashedRecord> {
  const { registry } = cluster;
  await cluster.barrier();
  const id = volumeIdIn(name);
  const ids = id === null ? registry.trashed.named(name) : [id];
  const records = ids
    .slice(-MAX_CHOICES)
    .map((each) => registry.recordById(each))
    .filter(isTrashed);
  if (records.length === 0) throw notInTrash(registry, name);
  if (records.length === 1) return records[0]!;
  const choices = records.toReversed().map((record) => `id:${record.id} (removed ${record.trashed.removedAt})`);
  throw new ArchipelagoError('conflict', `the trash has ${ids.length} entries named '${name}'`, {
    hint: `choose one by its id: ${choices.join(', ')}`,
  });
}

function notInTrash(registry: Registry, name: string): ArchipelagoError {
  const live = registry.byName(name);
  const hint =
    live !== null
      ? `${live.kind} '${live.name}' exists, so it may have been restored already`
      : registry.trash().retentionMs === 0
        ? 'the trash is off; `archipelago trash retention 24h` turns it on for later removals'
        : 'it may have expired; list the entries with `archipelago trash ls`';
  return new ArchipelagoError('not-found', `there is no '${name}' in the trash`, { hint });
}

function entryView({ registry, clock }: ClusterAccess, record: TrashedRecord): TrashEntryView {
  const { name, removedAt, blocks } = record.trashed;
  const expiryMs = expiryOf(record, registry.trash().clockMs, clock.wallMs());
  return {
    name,
    id: String(record.id),
    kind: record.kind === 'snapshot' ? 'snapshot' : 'volume',
    size: record.sizeBytes,
    originId: record.originId === null ? null : String(record.originId),
    createdAt: record.createdAt,
    labels: { ...record.labels },
    allocatedBytes: blocks === null ? null : blocks * record.blockSizeBytes,
    removedAt,
    expiresAt: expiryMs === null ? null : new Date(expiryMs).toISOString(),
  };
}
