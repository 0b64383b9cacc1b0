/** The handlers for the hidden volumes of restores. */

import { randomBytes } from 'node:crypto';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { onAbort, startJob } from '../../api/jobs/job.ts';
import { ACCOUNT_LABEL, ArchipelagoError, DEFAULT_CLASS, supports, type VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { unixNbdUri } from '../../nbd/uri.ts';
import {
  commandBatches,
  countSkippedIds,
  refuseDoubtful,
  type StagingSource,
  type VolumeRecord,
} from '../../registry/index.ts';
import { changeVolume } from '../volumes/changing.ts';
import { type CloneOptions, mapOf, parseObjectPath, volumeBytesOf } from '../volumes/clones.ts';
import { isListed } from '../volumes/filters.ts';
import type { Imports } from '../volumes/imports.ts';
import { viewVolume } from '../volumes/lists.ts';
import { checkRestoredName } from '../volumes/new-names.ts';
import { requestedClass } from '../volumes/requested-class.ts';
import { describeTrash } from './descriptions.ts';
import { continueLineage } from './lineage.ts';
import { describeCopies, describePresent } from './present-volumes.ts';

const PAGE_RECORDS = 1000;

type Options = CloneOptions & { readonly config: NodeConfig };
type Request = Input<'beginRestore'>['body'];

export function restoreSessionHandlers(cluster: ClusterAccess, options: Options, imports: Imports) {
  const { registry } = cluster;
  async function begin(request: Request, signal: AbortSignal) {
    const { account, staging, ...volume } = request;
    if (staging === undefined) {
      await checkRestoredName(cluster, volume.name);
      return imports.begin({ ...volume, labels: account === undefined ? {} : { [ACCOUNT_LABEL]: account } }, 'restore');
    }
    const { hasOrigin, image, lastForeignId } = staging;
    if (lastForeignId !== null && countSkippedIds(registry.nextVolumeId, lastForeignId) > 0)
      await cluster.propose({ type: 'skipVolumeIds', lastForeignId });
    const source = await resolveSource(cluster, options, request, signal);
    // Under its own name, a Ganeti provider or an NBD client of this node would find the incomplete volume.
    const name = `archipelago-restore-${randomBytes(8).toString('hex')}`;
    // The source only lends blocks, and must not pass its class on.
    const given = await requestedClass(
      cluster,
      volume.class ?? (registry.classes.size > 0 ? DEFAULT_CLASS : undefined),
    );
    const fields = { hasOrigin, image, source, name, ...given };
    const stream = await imports.beginWith(name, 'restore', (importer) =>
      cluster.propose({ type: 'stageVolume', ...fields, importer, createdAt: cluster.now() }),
    );
    stream.job.target = volume.name;
    return stream;
  }
  return {
    async describeVolumes({ query }) {
      await cluster.barrier();
      if (query.trashedAfter !== undefined) return describeTrash(registry, Number(query.trashedAfter), PAGE_RECORDS);
      if (query.copiesOf !== undefined) return describeCopies(cluster, query.copiesOf, query.after);
      const page: VolumeRecord[] = [];
      for (const record of registry.sortedRecords(query.after))
        if (isListed(record) && page.push(record) === PAGE_RECORDS) break;
      return page.map((record) => describePresent(registry, record));
    },
    async beginRestore({ body }, { signal }) {
      const { value, job } = await begin(body, signal);
      const { id } = value;
      // By id, so that a rename cannot redirect the data.
      return { value: { uri: unixNbdUri(options.config.nbd.socket, `id:${id}`), id }, job };
    },
    publishRestore: ({ body }) => publish(cluster, imports, body, options.config.clusterId),
    async mergeRestore({ id, body: { blocks } }, { signal }) {
      const record = await cluster.find(`id:${id}`);
      if (!record.staged)
        throw new ArchipelagoError('conflict', `${record.kind} '${record.name}' is not being restored`);
      const request = { id: record.id, blocks };
      return { mergedBlocks: await cluster.atNode(cluster.ownerOf(record), 'mergeBlocks', request, undefined, signal) };
    },
    async endRestore({ id }) {
      await imports.end(Number(id) as VolumeId);
      return { id };
    },
  } satisfies Partial<AdminHandlers>;
}

async function resolveSource(
  cluster: ClusterAccess,
  options: CloneOptions,
  { name, size, blockSize, staging }: Request,
  signal: AbortSignal,
): Promise<StagingSource> {
  const source = staging?.source ?? null;
  if (source === null) return { sizeBytes: size, blockSizeBytes: blockSize };
  const otherBlockSize = () => new ArchipelagoError('conflict', `the source of '${name}' has another block size`);
  if ('snapshotId' in source) {
    const snapshot = await cluster.find(`id:${source.snapshotId}`);
    refuseDoubtful(snapshot);
    if (snapshot.blockSizeBytes !== blockSize) throw otherBlockSize();
    return { snapshotId: snapshot.id };
  }
  // A request would create the object index.
  if (cluster.registry.table() === null) throw new ArchipelagoError('not-found', `there is no object ${source.file}`);
  const query = { ...parseObjectPath(source.file), reading: 'auto' } as const;
  const layout = startJob('clone', name, (job) => mapOf(options, query, null, job));
  onAbort(signal, () => layout.cancel());
  const disk = await layout.result;
  if (disk.blockBytes !== blockSize) throw otherBlockSize();
  return { generation: disk.generation, root: disk.root, sizeBytes: volumeBytesOf(disk), blockSizeBytes: blockSize };
}

async function publish(
  cluster: ClusterAccess,
  imports: Imports,
  body: Input<'publishRestore'>['body'],
  clusterId: string,
) {
  await cluster.barrier();
  for (const member of body.members) await continueLineage(cluster, member);
  // A backup of a newer cluster must be restorable. The client warns of the missing setting.
  const hasWriterSetting = supports(cluster.registry.level, 'oneWriter');
  const all = await Promise.all(
    body.members.map(
      async ({ id: text, hasLoss, snapshotAt, lineage: _, predecessors: __, manyWriters, ...member }) => {
        const id = Number(text) as VolumeId;
        const isForeign = member.restoredFrom && member.restoredFrom.clusterId !== clusterId;
        const restoredState = isForeign && snapshotAt && (await takeRestoredState(cluster, id, snapshotAt));
        return {
          ...member,
          id,
          lostAt: hasLoss ? cluster.now() : null,
          ...(restoredState && { restoredState }),
          ...(manyWriters && hasWriterSetting && { manyWriters }),
        };
      },
    ),
  );
  const sessions = all.map(({ id }) => {
    const record = cluster.registry.byId(id);
    return (record?.kind === 'snapshot' && record.originId) || id;
  });
  const records: VolumeRecord[] = [];
  await imports.whileOpen(new Set(sessions), async () => {
    for (const members of commandBatches(all))
      records.push(...(await cluster.propose({ type: 'publishVolumes', members })));
  });
  return Promise.all(records.map((record) => viewVolume(cluster, record)));
}

/**
 * Returns the map with which a copy of another cluster's volume appears, or null if that is unknown. The client has
 * disconnected, and no other one finds the hidden volume. An overwrite in place would leave the root as it is, so the
 * state comes from a snapshot, after which each write changes the map.
 */
async function takeRestoredState(cluster: ClusterAccess, id: VolumeId, snapshotAt: string) {
  const record = cluster.registry.byId(id);
  // A restore by backup id is a plain import, which can have no snapshot.
  if (record?.kind !== 'volume' || !record.staged) return null;
  const request = { name: `archipelago-restore-${randomBytes(8).toString('hex')}`, volumeName: record.name };
  const taking = changeVolume(cluster, { volume: `id:${id}`, first: record }, (change) =>
    change.send('snapshot', request),
  );
  const snapshot = await taking.catch((error: unknown) => {
    // A restore that has just fitted into the store must succeed. Without a state, the volume counts as written.
    if (error instanceof ArchipelagoError && error.code === 'no-space') return null;
    throw error;
  });
  return snapshot && { snapshotAt, root: snapshot.root, sizeBytes: snapshot.sizeBytes, isPromoted: false };
}
