/** The handlers for volumes and snapshots. */

import type { Output, VolumeView } from '../../../api/admin.ts';
import type { AdminHandlers, Input } from '../../../api/handlers.ts';
import { type JobControl, startJob } from '../../../api/job.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import { attachText } from '../../../gateway/nbd/attaching.ts';
import { ACCOUNT_LABEL, type Command, checkSize, refuseProtected, type VolumeRecord } from '../../../registry/index.ts';
import { type RemovalOptions, refuseClients } from '../../../volume/index.ts';
import type { NodeConfig } from '../../config.ts';
import { runTask } from '../../tasks.ts';
import { acceptVolume } from './accepting.ts';
import { disconnectClients, listClients } from './clients.ts';
import { type ClusterAccess, unknownNode } from './cluster-access.ts';
import { diffVolume } from './diff.ts';
import { volumeFamily } from './families.ts';
import { createIfMissing } from './if-missing.ts';
import { revertVolume } from './reverting.ts';
import { sealToDiscard } from './sealing.ts';
import { countVolumes, listVolumes, viewVolume, viewVolumeInDetail } from './volume-lists.ts';
import { holdView, volumeView } from './volume-views.ts';

const DEFAULT_BLOCK_BYTES = 4 << 20;

export function volumeHandlers(cluster: ClusterAccess, config: NodeConfig) {
  const { registry } = cluster;
  return {
    listVolumes: ({ query }) => listVolumes(cluster, query),
    countVolumes: ({ query }) => countVolumes(cluster, query),
    volumeFamily: (input) => volumeFamily(cluster, input),
    createVolume({ query, body }) {
      const { name, size: sizeBytes, blockSize: blockSizeBytes, account } = body;
      const labels = { ...body.labels, ...(account !== undefined && { [ACCOUNT_LABEL]: account }) };
      const spec = { name, kind: 'volume', origin: null, sizeBytes, blockSizeBytes, account } as const;
      return createIfMissing(cluster, spec, query, () => createVolume(cluster, { ...body, labels }, null));
    },
    async volumeInfo({ name }) {
      const record = await cluster.find(name);
      const [view, attached] = await Promise.all([viewVolumeInDetail(cluster, record), listClients(cluster, record)]);
      return { ...view, attached, hold: holdView(record), lostWritesAt: record.lostWrites?.noticedAt ?? null };
    },
    removeVolume: ({ name, query }) =>
      removeVolume(cluster, name, query).catch((error: unknown) => {
        const isMissing = ArchipelagoError.from(error, 'removing').code === 'not-found' && !registry.byName(name);
        if (query.ifExists && isMissing) return null;
        throw error;
      }),
    snapshotVolume: ({ name: origin, query, body: { name } }) =>
      createIfMissing(cluster, { name, kind: 'snapshot', origin }, query, () => takeSnapshot(cluster, origin, name)),
    async resizeVolume({ name, body: { size: sizeBytes, shrink, force } }) {
      const record = await cluster.find(name);
      checkSize(sizeBytes, record.blockSizeBytes);
      if (sizeBytes < record.sizeBytes) refuseProtected(record, 'shrunk');
      return viewVolume(cluster, await cluster.atOwner(name, 'resize', ({ id }) => ({ id, sizeBytes, shrink, force })));
    },
    revertVolume: async ({ name, body }) => volumeView(registry, await revertVolume(cluster, name, body.snapshot)),
    async renameVolume({ name, body }) {
      const { id } = await cluster.find(name);
      return viewVolume(cluster, await cluster.propose({ type: 'rename', id, name: body.name }));
    },
    labelVolume: ({ name, body }) => labelVolume(cluster, name, body),
    migrateVolume: ({ name, body }) => migrateVolume(cluster, name, body.to),
    checkVolume: ({ name }) => startJob('check', name, (job) => checkVolume(cluster, name, job)),
    acceptVolume: async ({ name, body }) =>
      viewVolume(cluster, await acceptVolume(cluster, await cluster.find(name), body.acceptLoss)),
    diffVolume: (input) => diffVolume(cluster, input),
    async volumeUri({ name, query }) {
      const record = await cluster.find(name);
      const { nbdSocket, nbdAddress, nbdTls } = await cluster.atNode(query.node ?? cluster.node, 'status', {});
      // Below level 3, a node may not accept an id as the export name.
      const exportName = registry.level >= 3 ? name : record.name;
      const reconnectSeconds = Math.ceil(config.ioTimeoutMs / 1000);
      const format = (uri: string) => attachText(query.format ?? 'uri', uri, reconnectSeconds);
      return {
        uri: format(nbdUri(exportName, nbdSocket)),
        ...(nbdAddress !== undefined && {
          tcpUri: format(`${nbdTls ? 'nbds' : 'nbd'}://${nbdAddress}/${encodeURIComponent(exportName)}`),
        }),
        reconnectSeconds,
        id: String(record.id),
        labels: { ...record.labels },
      };
    },
    disconnectClients: async ({ name, body }) => disconnectClients(cluster, await cluster.find(name), body.client),
  } satisfies Partial<AdminHandlers>;
}

export function createVolume(
  cluster: ClusterAccess,
  {
    name,
    size: sizeBytes,
    blockSize: blockSizeBytes = DEFAULT_BLOCK_BYTES,
    labels = {},
  }: Input<'createVolume'>['body'],
  importer: Extract<Command, { type: 'create' }>['importer'],
): Promise<VolumeRecord> {
  const createdAt = cluster.now();
  return cluster.propose({ type: 'create', name, sizeBytes, blockSizeBytes, labels, importer, createdAt });
}

export async function takeSnapshot(cluster: ClusterAccess, volume: string, name: string): Promise<VolumeRecord> {
  const { registry } = cluster;
  const cached = registry.byName(volume);
  // A volume that this node owns needs no read barrier: the owner verifies its name with a command that is committed
  // after this call.
  const first = cached?.owner?.node === cluster.node && !registry.isTaken(name) ? cached : await cluster.find(volume);
  // The owner would detect this too, but only after doing the work.
  if (registry.isTaken(name))
    throw new ArchipelagoError('exists', `the name '${name}' is taken`, { hint: 'choose another name' });
  return cluster.atOwner(volume, 'snapshot', (record) => ({ id: record.id, name, volumeName: record.name }), first);
}

export async function labelVolume(cluster: ClusterAccess, name: string, labels: Input<'labelVolume'>['body']) {
  const { id } = await cluster.find(name);
  return viewVolume(cluster, await cluster.propose({ type: 'label', id, labels }));
}

async function removeVolume(
  cluster: ClusterAccess,
  name: string,
  { permanent }: Input<'removeVolume'>['query'],
): Promise<Output<'removeVolume'>> {
  const record = await cluster.find(name);
  // The registry would refuse it too, but only after a seal has stopped the guest of an isolated owner.
  refuseProtected(record, 'removed');
  const { retentionMs } = cluster.registry.trash();
  if (permanent || retentionMs === 0 || record.importer !== null) return removeRecord(cluster, name, record, {});
  const removedAt = cluster.now();
  const view = await removeRecord(cluster, name, record, { trash: { removedAt, retentionMs } });
  return { ...view, expiresAt: new Date(Date.parse(removedAt) + retentionMs).toISOString() };
}

async function removeRecord(
  cluster: ClusterAccess,
  name: string,
  record: VolumeRecord,
  options: RemovalOptions,
): Promise<VolumeView> {
  if (record.owner === null && record.importer === null) {
    const view = await removeUnowned(cluster, record, options);
    if (view !== null) return view;
  }
  // The id is fixed, so that a retry cannot remove a volume that has taken the name.
  const { blocks } = await cluster.atOwner(name, 'remove', () => ({ id: record.id, ...options }), record);
  return volumeView(cluster.registry, record, new Map([[record.id, { clients: 0, blocks }]]));
}

/** Removes a volume without opening it; GC deletes its log. Returns null if a node has acquired it meanwhile. */
export async function removeUnowned(
  cluster: ClusterAccess,
  record: VolumeRecord,
  { trash }: RemovalOptions = {},
): Promise<VolumeView | null> {
  const { id, epoch, clean, blockSizeBytes } = record;
  const view = await viewVolume(cluster, record, { isInUseCheck: true });
  refuseClients(record, view.clients);
  await sealToDiscard(cluster, record);
  // The count lacks the journal of an owner that has failed.
  const blocks = clean && view.allocatedBytes !== null ? view.allocatedBytes / blockSizeBytes : null;
  try {
    if (trash === undefined) await cluster.propose({ type: 'remove', id, epoch });
    else await cluster.propose({ type: 'trash', id, epoch, isDrained: false, ...trash, blocks });
    return view;
  } catch (error) {
    // A client that attached after the count either made its node the owner, under a new epoch, or finds no volume.
    if (ArchipelagoError.from(error, 'remove').code === 'stale-epoch') return null;
    throw error;
  }
}

async function migrateVolume(cluster: ClusterAccess, volume: string, to: string): Promise<Output<'migrateVolume'>> {
  const { id, name, kind, owner } = await cluster.find(volume);
  if (!cluster.registry.node(to)) throw unknownNode(to);
  if (kind !== 'volume')
    throw new ArchipelagoError('read-only', `'${name}' is a snapshot, which every node serves`, {
      hint: 'a snapshot needs no migration',
    });
  if (owner === null) {
    const startedMs = cluster.clock.nowMs();
    const { epoch } = await cluster.atNode(to, 'own', { id });
    return { name, from: to, to, epoch: String(epoch), pauseMs: cluster.clock.nowMs() - startedMs };
  }
  // Even if `to` is the owner: a client that has started to write on another node may be about to move the volume.
  const { epoch, pauseMs } = await cluster.atOwner(volume, 'handOver', (record) => ({ id: record.id, to }));
  return { name, from: owner.node, to, epoch: String(epoch), pauseMs };
}

async function checkVolume(cluster: ClusterAccess, name: string, job: JobControl): Promise<Output<'checkVolume'>> {
  const record = await cluster.find(name);
  job.target = record.name;
  const owner = cluster.ownerOf(record);
  const { blocks, pages, problems } = await runTask(job, {
    clock: cluster.clock,
    start: (task) => cluster.atNode(owner, 'check', { id: record.id, ...task }),
    status: (query) => cluster.atNode(owner, 'task', query),
    isHarmless: true,
  });
  return { name: record.name, ok: problems.length === 0, blocks, pages, problems };
}

export function nbdUri(name: string, socket: string): string {
  return `nbd+unix:///${encodeURIComponent(name)}?socket=${encodeURIComponent(socket).replaceAll('%2F', '/')}`;
}
