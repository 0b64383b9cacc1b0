/** Reads what the cluster and the target have of a restore's items. `core/restore-plan.ts` decides. */
import type { RestoredItem } from '../../api/backups/restore-views.ts';
import type { PresentVolume, VolumeDescription } from '../../api/volumes/descriptions.ts';
import { forEachBounded, plural, retryUntil } from '../../base/index.ts';
import { type ClusterContext, PARALLEL_REQUESTS } from '../context.ts';
import { type BackupPair, type BackupState, findDiffering, needsWriteCheck } from '../core/older-copies.ts';
import { type BackupFacts, type PlanRequest, planVolumeSet, type VolumeSetPlan } from '../core/restore-plan.ts';
import { handleOf } from '../handles.ts';
import { contentDigestOf, type Header, readHeader, readStoredManifest } from '../manifest.ts';
import { damageWarnings, unsyncedWarnings } from '../source-damage.ts';
import { hasCode, isUnreadable, noSuchBackup } from '../target/errors.ts';
import { findUnusedFirstVolume, wasUnused } from './first-volume.ts';
import { restorableLabels } from './labels.ts';

/** How long a client that has just detached from a volume may still be counted. */
const DETACH = { timeoutMs: 1000, intervalMs: 100 };

/** `snapshotAt` is set for a present copy that has the data of another backup. */
export type PlannedResult = RestoredItem & { snapshotAt?: string };

export interface PlannedItem {
  /** With the labels that it will get. */
  readonly description: VolumeDescription;
  readonly header: Header;
  readonly isSelected: boolean;
  /** The restore updates it. */
  readonly result: PlannedResult;
  /** The id of its counterpart or of its older copy in this cluster, once there is one that can be cloned. */
  localId: string | null;
}

export const isPending = (item: PlannedItem | null): item is PlannedItem & { isSelected: true } =>
  item?.isSelected === true && item.result.state === 'planned';

export interface RestorePlan extends Pick<VolumeSetPlan, 'setAside' | 'displaced'> {
  readonly localCluster: string;
  /** The items with a readable header, in the order of the request. */
  readonly items: readonly PlannedItem[];
  /** One result for each selected item. */
  readonly results: PlannedResult[];
}

/** Changes nothing. `refusals` has the reasons of the copies that the node has refused to set aside, by their ids. */
export async function planRestore(
  request: PlanRequest,
  context: ClusterContext,
  refusals: ReadonlyMap<string, string> = new Map(),
): Promise<RestorePlan> {
  const { clusterId } = request;
  const { clusterId: localCluster } = await context.client.request('identity');
  const foreignCluster = clusterId === localCluster ? null : clusterId;
  const volumes = await describeWithWrites(request, context);
  const unused = foreignCluster === null ? null : await findUnusedFirstVolume(volumes, context);
  const pairs = await readPairs(request, volumes, context);
  const { headers, backups } = await readHeaders(request, unused?.name, context);
  const items = request.items.map(({ description, ...item }) => ({
    ...item,
    description: { ...description, labels: restorableLabels(description.labels, foreignCluster) },
  }));
  const facts = { localCluster, volumes, unusedId: unused?.id ?? null, backups, pairs, obstacles: refusals };
  // Only the copies that would be set aside are worth a request each.
  const draft = planVolumeSet({ ...request, items }, facts);
  const inUse = await findInUse(draft, volumes, context);
  const obstacles = new Map([...refusals, ...inUse]);
  const plan = inUse.size === 0 ? draft : planVolumeSet({ ...request, items }, { ...facts, obstacles });
  const planned = plan.items.map(({ result, ...item }) => {
    const newHandle = result.id === null ? null : handleOf(localCluster, result.id);
    return { ...item, result: { ...result, oldHandle: handleOf(clusterId, result.oldId), newHandle } };
  });
  return {
    ...plan,
    localCluster,
    items: planned.flatMap((item) => {
      const header = headers.get(item.result.backup);
      return header === undefined ? [] : { ...item, header };
    }),
    results: planned.flatMap(({ isSelected, result }) => (isSelected ? result : [])),
  };
}

/** With `copiesOf`, it returns only the volumes from that cluster, and finds out whether they were written. */
export async function describeCluster({ client, signal }: ClusterContext, copiesOf?: string): Promise<PresentVolume[]> {
  const all: PresentVolume[] = [];
  for (;;) {
    const query = { after: all.at(-1)?.name, ...(copiesOf && { copiesOf }) };
    const page = await client.request('describeVolumes', { query }, { signal });
    if (page.length === 0) return all;
    all.push(...page);
  }
}

async function describeWithWrites(request: PlanRequest, context: ClusterContext): Promise<PresentVolume[]> {
  const { clusterId } = request;
  const volumes = await describeCluster(context);
  if (!volumes.some((each) => each.restoredFrom?.clusterId === clusterId && needsWriteCheck(each, request)))
    return volumes;
  const checked = new Map((await describeCluster(context, clusterId)).map((copy) => [copy.id, copy]));
  return volumes.map((volume) => checked.get(volume.id) ?? volume);
}

async function readPairs({ clusterId, items }: PlanRequest, all: readonly PresentVolume[], context: ClusterContext) {
  const copies = all.filter(({ restoredFrom }) => restoredFrom?.clusterId === clusterId);
  const pairs = new Map<string, BackupPair>();
  await forEachBounded(findDiffering(copies, items), PARALLEL_REQUESTS, async ({ copy, item }) => {
    context.signal.throwIfAborted();
    const [own, chosen] = await Promise.all([
      readIfIntact(copy.restoredFrom!.backup, context),
      readIfIntact(item.backup, context),
    ]);
    pairs.set(copy.id, { own, chosen });
  });
  return pairs;
}

async function readIfIntact(id: string, { target }: ClusterContext): Promise<BackupState | null> {
  const manifest = await readStoredManifest(target, id).catch((error: unknown) => {
    if (isUnreadable(error) || hasCode(error, 'not-found')) return null;
    throw error;
  });
  if (manifest === null) return null;
  const { clusterId, snapshotId, snapshotAt, schedule } = manifest.header;
  return { clusterId, snapshotId, snapshotAt, schedule: schedule?.name, digest: contentDigestOf(manifest) };
}

async function readHeaders({ items }: PlanRequest, unusedName: string | undefined, context: ClusterContext) {
  const headers = new Map<string, Header>();
  const backups = new Map<string, BackupFacts>();
  const all = items.map(({ description }) => description);
  await forEachBounded(items, PARALLEL_REQUESTS, async ({ backup, description }) => {
    context.signal.throwIfAborted();
    try {
      const header = await readHeader(context.target, backup);
      if (header === null) throw noSuchBackup(context.target, backup);
      headers.set(backup, header);
      const [damage = null] = damageWarnings(header);
      const isUnusedFirstVolume = description.name === unusedName && wasUnused(description, header, all);
      backups.set(backup, {
        dataBytes: header.dataBytes,
        damage,
        isUnusedFirstVolume,
        warnings: unsyncedWarnings(header),
      });
    } catch (error) {
      if (!isUnreadable(error) && !hasCode(error, 'not-found', 'io-error')) throw error;
      backups.set(backup, { problem: error.message });
    }
  });
  return { headers, backups };
}

/** Returns the obstacles by the ids of the volumes. The node checks again when it sets one aside. */
async function findInUse({ setAside }: VolumeSetPlan, all: readonly PresentVolume[], context: ClusterContext) {
  const { client, clock, signal } = context;
  const ids = new Set(setAside.map(({ id }) => id));
  const volumes = all.filter(({ id, kind }) => kind === 'volume' && ids.has(id));
  const obstacles = new Map<string, string>();
  await forEachBounded(volumes, PARALLEL_REQUESTS, async ({ id, name }) => {
    let clients = 0;
    const isIdle = await retryUntil({ ...DETACH, clock, signal }, async () => {
      clients = (await client.request('volumeInfo', { name: `id:${id}` }, { signal })).clients ?? 0;
      return clients === 0;
    });
    const remedy = 'detach them first; `archipelago volume disconnect` disconnects them';
    if (!isIdle) obstacles.set(id, `volume '${name}' has ${plural(clients, 'attached client')}; ${remedy}`);
  });
  return obstacles;
}
