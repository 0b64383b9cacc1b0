/**
 * The handlers that clone snapshots and stored objects, and assign the clone's account. A clone shares the blocks of
 * its source, so no data is copied.
 */
import { posix } from 'node:path';
import type { CloneView } from '../../api/admin.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { type JobControl, startJob } from '../../api/jobs/job.ts';
import { ACCOUNT_LABEL, ArchipelagoError, SECTOR_BYTES, supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { DataChild } from '../../cluster/data-child.ts';
import type { LayoutRequest, ObjectDisk } from '../../cluster/objects-methods.ts';
import { formatByName } from '../../images/formats.ts';
import type { DiskQuery, IndexCaller, ObjectKey } from '../../objects/index.ts';
import { isExposed } from '../../objects/index.ts';
import { refuseDoubtful, type VolumeRecord } from '../../registry/index.ts';
import { damageWarnings } from './damage-warnings.ts';
import { createIfMissing } from './if-missing.ts';

/** A client may replace the object while its image is being unpacked. */
const MAX_LAYOUTS = 5;

export interface CloneOptions {
  readonly files: IndexCaller;
  readonly request: DataChild['request'];
  readonly layOut: (request: LayoutRequest, job: JobControl) => Promise<ObjectDisk | null>;
}

export function cloneHandlers(cluster: ClusterAccess, options: CloneOptions) {
  return {
    cloneSnapshot: (input) => createClone(cluster, options, input, input.name, () => cloneSnapshot(cluster, input)),
    cloneFile: (input) =>
      startJob('clone', input.body.name, (job) =>
        createClone(cluster, options, input, null, (warnings) =>
          cloneObject(cluster, options, input.body, warnings, job),
        ),
      ),
  } satisfies Partial<AdminHandlers>;
}

async function createClone(
  cluster: ClusterAccess,
  { request }: CloneOptions,
  { query, body }: Input<'cloneSnapshot'> | Input<'cloneFile'>,
  origin: string | null,
  create: (warnings: string[]) => Promise<VolumeRecord>,
): Promise<CloneView> {
  const image = 'file' in body ? body.file : undefined;
  const spec = { ...body, kind: 'volume', origin, image, sizeBytes: body.size } as const;
  const warnings: string[] = [];
  const view = await createIfMissing(cluster, spec, query, async () => {
    const clone = await create(warnings);
    warnings.push(...(await damageWarnings(cluster.registry, request, clone, origin ?? clone.image)));
    return clone;
  });
  const account = view.labels[ACCOUNT_LABEL] || null;
  // The account may be created later, so an unknown name is not an error.
  if (body.account !== undefined && !cluster.registry.users().some((user) => user.account === account))
    warnings.push(`account '${account}' has no user`);
  return { ...view, account, accountInherited: account !== null && body.account === undefined, warnings };
}

async function cloneSnapshot(cluster: ClusterAccess, input: Input<'cloneSnapshot'>): Promise<VolumeRecord> {
  const snapshot = await cluster.find(input.name);
  refuseDoubtful(snapshot);
  const { name, size = null, account } = input.body;
  const fields = { snapshotId: snapshot.id, name, sizeBytes: size, createdAt: cluster.now() };
  if (account !== undefined && supports(cluster.registry.level, 'accountClones'))
    return cluster.propose({ type: 'cloneForAccount', ...fields, account });
  const record = await cluster.propose({ type: 'clone', ...fields });
  return account === undefined ? record : assignAccount(cluster, record, account);
}

/** Appends warnings for the operator to `warnings`. */
async function cloneObject(
  cluster: ClusterAccess,
  options: CloneOptions,
  request: Input<'cloneFile'>['body'],
  warnings: string[],
  job: JobControl,
): Promise<VolumeRecord> {
  const { registry } = cluster;
  const { file, name, size, format } = request;
  const createdAt = cluster.now();
  const key = parseObjectPath(file);
  // A retry must not depend on the object, which may have been replaced by one that is larger or slow to unpack.
  await cluster.barrier();
  if (registry.isTaken(name))
    throw new ArchipelagoError('exists', `the name ${JSON.stringify(name)} is taken`, {
      hint: 'choose another name; volumes and snapshots share one name space',
    });
  const disk = await mapOf(options, { ...key, reading: format }, size ?? null, job);
  const minBytes = volumeBytesOf(disk);
  if (size !== undefined && size < minBytes)
    throw new ArchipelagoError(
      'invalid-argument',
      `size ${size} is below the size of the disk in ${file}, ${minBytes}`,
    );
  // Read after unpacking, which may take minutes.
  const { object } = await options.files('look', key);
  const isShared = await isExposed(options.files, key, registry.users());
  const account = request.account ?? (isShared ? null : key.account);
  job.commit();
  const fields = {
    generation: disk.generation,
    root: disk.root,
    name,
    sizeBytes: size ?? minBytes,
    blockSizeBytes: disk.blockBytes,
    account: account ?? '',
    createdAt,
  };
  const record = await cluster.propose(
    supports(registry.level, 'lineage')
      ? { type: 'cloneImage', ...fields, image: file }
      : { type: 'cloneFile', ...fields },
  );
  if (account === null)
    warnings.push(`other accounts may read ${file}, so the volume belongs to no account; --account names one`);
  const named = formatByName(posix.basename(key.name));
  if (format === 'auto' && named !== 'raw' && (disk.segmentsBytes ?? object?.size) === disk.size)
    warnings.push(`${file} is named like ${named}, but its content is not: it was cloned as a raw disk`);
  return assignAccount(cluster, record, account);
}

/**
 * Corrects the label without the feature `accountClones`. Then `cloneFile` without an account leaves an empty label,
 * which matches no account.
 */
async function assignAccount(
  cluster: ClusterAccess,
  record: VolumeRecord,
  account: string | null,
): Promise<VolumeRecord> {
  if ((record.labels[ACCOUNT_LABEL] ?? null) === account) return record;
  return cluster.propose({ type: 'label', id: record.id, labels: { [ACCOUNT_LABEL]: account } });
}

export const volumeBytesOf = ({ size }: ObjectDisk) => Math.ceil(size / SECTOR_BYTES) * SECTOR_BYTES;

export async function mapOf(
  { files, layOut }: CloneOptions,
  query: DiskQuery,
  maxBytes: number | null,
  job: JobControl,
): Promise<ObjectDisk> {
  for (let layouts = 0; ; layouts++) {
    job.signal.throwIfAborted();
    const disk = await files('mapDisk', query);
    if (disk !== null) return disk;
    if (layouts === MAX_LAYOUTS) {
      const file = `/${query.account}/${query.container}/${query.name}`;
      throw new ArchipelagoError('conflict', `${file} was replaced during each attempt to clone it`, {
        hint: 'try again when no client is uploading it',
      });
    }
    const laidOut = await layOut({ ...query, maxBytes }, job);
    if (laidOut !== null) return laidOut;
  }
}

export function parseObjectPath(file: string): ObjectKey {
  const [, account, container, name] = /^\/([^/]+)\/([^/]+)\/(.+)$/s.exec(file) ?? [];
  if (account !== undefined && container !== undefined && name !== undefined) return { account, container, name };
  throw new ArchipelagoError('invalid-argument', `'${file}' is not an object path`, {
    hint: 'use the form /ACCOUNT/BUCKET/NAME',
  });
}
