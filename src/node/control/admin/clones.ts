/**
 * Clones of snapshots and of objects, and the account that each belongs to. A clone starts with the blocks of its
 * source, so nothing is copied.
 */
import { posix } from 'node:path';
import type { CloneFileRequest, CloneRequest } from '../../../api/admin.ts';
import { ArchipelagoError, SECTOR_BYTES, type VolumeId } from '../../../base/index.ts';
import { formatByName } from '../../../images/formats.ts';
import type { AskFiles, DiskMap, DiskQuery, Place } from '../../../objects/index.ts';
import { isReadableByOthers } from '../../../objects/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import { ACCOUNT_LABEL, propose, type Registry, type VolumeRecord } from '../../../registry/index.ts';
import type { LayoutRequest } from '../../objects/questions.ts';

const PROPOSE = { timeoutMs: 10_000 };
/** From this feature level on, one command creates a clone together with its account. */
const ATOMIC_ACCOUNT_LEVEL = 4;
/** A client may replace the object while its disk is being laid out. */
const MAX_LAYOUTS = 5;

export interface CloneOptions {
  readonly raft: Pick<RaftNode, 'propose'>;
  readonly registry: Pick<Registry, 'level' | 'users'>;
  readonly files: AskFiles;
  readonly layOut: (request: LayoutRequest) => Promise<void>;
}

export async function cloneSnapshot(
  options: CloneOptions,
  snapshotId: VolumeId,
  request: CloneRequest,
  createdAt: string,
): Promise<VolumeRecord> {
  const { raft, registry } = options;
  const { name, size = null, account } = request;
  const fields = { snapshotId, name, sizeBytes: size, createdAt };
  if (account !== undefined && registry.level >= ATOMIC_ACCOUNT_LEVEL)
    return propose<'cloneForAccount'>(raft, { type: 'cloneForAccount', ...fields, account }, PROPOSE);
  const record = await propose<'clone'>(raft, { type: 'clone', ...fields }, PROPOSE);
  return account === undefined ? record : assignAccount(options, record, account);
}

/** Adds to `warnings` what the operator should know about the clone. */
export async function cloneObject(
  options: CloneOptions,
  request: CloneFileRequest,
  createdAt: string,
  warnings: string[],
): Promise<VolumeRecord> {
  const { raft, registry, files } = options;
  const { file, name, size, format = 'auto' } = request;
  const place = placeOf(file);
  const disk = await mapOf(options, { ...place, reading: format }, size ?? null);
  const least = Math.ceil(disk.size / SECTOR_BYTES) * SECTOR_BYTES;
  if (size !== undefined && size < least)
    throw new ArchipelagoError('invalid-argument', `size ${size} is below that of the disk in ${file}, ${least}`);
  // Read after the layout, which may take minutes.
  const { container, object } = await files('look', place);
  const isShared = container === null || isReadableByOthers(container.headers, place.account, registry.users());
  const account = request.account ?? (isShared ? null : place.account);
  const fields = {
    generation: disk.generation,
    root: disk.root,
    name,
    sizeBytes: size ?? least,
    blockSizeBytes: disk.blockBytes,
    createdAt,
  };
  const record = await propose<'cloneFile'>(raft, { type: 'cloneFile', ...fields, account: account ?? '' }, PROPOSE);
  if (account === null)
    warnings.push(`other accounts may read ${file}, so the volume belongs to no account; --account names one`);
  const named = formatByName(posix.basename(place.name));
  if (format === 'auto' && named !== 'raw' && object?.size === disk.size)
    warnings.push(`${file} is named like ${named}, but its content is not: its bytes were taken as a raw disk`);
  return assignAccount(options, record, account);
}

/**
 * Corrects the label below `ATOMIC_ACCOUNT_LEVEL`. There, `cloneFile` without an account leaves an empty label, which
 * matches no account.
 */
async function assignAccount(
  { raft }: CloneOptions,
  record: VolumeRecord,
  account: string | null,
): Promise<VolumeRecord> {
  if ((record.labels[ACCOUNT_LABEL] ?? null) === account) return record;
  return propose<'label'>(raft, { type: 'label', id: record.id, labels: { [ACCOUNT_LABEL]: account } }, PROPOSE);
}

async function mapOf({ files, layOut }: CloneOptions, query: DiskQuery, maxBytes: number | null): Promise<DiskMap> {
  for (let layouts = 0; ; layouts++) {
    const disk = await files('mapDisk', query);
    if (disk !== null) return disk;
    if (layouts === MAX_LAYOUTS) {
      const file = `/${query.account}/${query.container}/${query.name}`;
      throw new ArchipelagoError('conflict', `${file} was replaced each time it was unpacked`, {
        hint: 'try again when its uploads have ended',
      });
    }
    await layOut({ ...query, maxBytes });
  }
}

function placeOf(file: string): Place {
  const [, account, container, name] = /^\/([^/]+)\/([^/]+)\/(.+)$/s.exec(file) ?? [];
  if (account !== undefined && container !== undefined && name !== undefined) return { account, container, name };
  throw new ArchipelagoError('invalid-argument', `'${file}' is not the name of a file`, {
    hint: 'a file is named /ACCOUNT/CONTAINER/NAME',
  });
}
