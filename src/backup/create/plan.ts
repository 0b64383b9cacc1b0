/** Decides which chunks a backup must read. */
import type { Output } from '../../api/admin.ts';
import { NO_DAMAGE, type SnapshotDamage } from '../../api/client/snapshot-damage.ts';
import { ArchipelagoError, MAX_BLOCK_BYTES } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { type ChunkHashes, chunkLength, MAX_CHUNKS, type Manifest, readManifest } from '../manifest.ts';
import { outdatedBlocks } from '../source-damage.ts';

const DEFAULT_CHUNK_BYTES = 1024 ** 2;

type Session = Output<'beginBackup'> & {
  /** By default, that of the base. */
  readonly chunkSize?: number | undefined;
  /** Takes only the chunk size from the base. */
  readonly full?: boolean | undefined;
  readonly damage?: SnapshotDamage;
};

export interface Plan {
  /** The id of the backup that provides `unchanged`. */
  readonly base: string | null;
  readonly chunkSize: number;
  readonly unchanged: ChunkHashes;
  readonly changed: readonly number[];
}

/** Plans against the first usable base with the wanted chunk size, or else against an empty volume. */
export async function planBackup(session: Session, context: ClusterContext, warnings: string[]): Promise<Plan> {
  let wanted = session.chunkSize && fittingChunkSize(session, session.chunkSize);
  if (wanted !== session.chunkSize)
    warnings.push(`the chunk size was raised to ${wanted} bytes, because a backup has at most ${MAX_CHUNKS} chunks`);
  const defaultSize = () => fittingChunkSize(session, Math.min(session.blockSize, DEFAULT_CHUNK_BYTES));
  for (const [place, { backup, snapshot }] of [...session.bases, ...(session.relatives ?? [])].entries()) {
    // The chunk size of a relative was chosen for another volume.
    if (place >= session.bases.length) wanted ??= defaultSize();
    try {
      const base = await readManifest(context.target, backup);
      if (base === null) continue;
      const { clusterId, snapshotId, snapshotRoot, snapshotAt, chunkSize } = base.header;
      // A cluster whose disks were rolled back uses the same ids and page numbers again, but at another time.
      const isMatch =
        clusterId === session.clusterId &&
        snapshotId === snapshot.id &&
        snapshotRoot === snapshot.root &&
        snapshotAt === snapshot.createdAt;
      if (!isMatch) continue;
      wanted ??= fittingChunkSize(session, chunkSize);
      if (session.full) break;
      const outdated = outdatedBlocks(base.header, session.damage ?? NO_DAMAGE);
      if (outdated === null) break;
      if (chunkSize === wanted) return await planChanges(session, { ...base, outdated }, chunkSize, context);
    } catch (error) {
      context.signal.throwIfAborted();
      if (!(error instanceof ArchipelagoError)) throw error;
      warnings.push(`backup ${backup} was not used as the base: ${error.message}`);
    }
  }
  return planChanges(session, null, wanted ?? defaultSize(), context);
}

/** Returns true if a manifest can list all mapped blocks in chunks of this size. */
function fits({ size, blockSize, blocks }: Session, chunkSize: number): boolean {
  return Math.min(size / chunkSize, blocks * Math.ceil(blockSize / chunkSize)) <= MAX_CHUNKS;
}

function fittingChunkSize(session: Session, smallest: number): number {
  for (let size = smallest; size <= MAX_BLOCK_BYTES; size *= 2) if (fits(session, size)) return size;
  const message = `'${session.volume}' has more data than the ${MAX_CHUNKS} chunks of 64 MiB that a backup can hold`;
  throw new ArchipelagoError('invalid-argument', message, { hint: 'use `archipelago volume export`' });
}

async function planChanges(
  { id, size, blockSize }: Session,
  base: (Manifest & { readonly outdated: readonly number[] }) | null,
  chunkSize: number,
  { client, signal }: ClusterContext,
): Promise<Plan> {
  const unchanged: ChunkHashes = base?.table ?? new Map();
  const changed = new Set<number>();
  const addExtent = (offset: number, end: number, isZero: boolean) => {
    for (let index = Math.floor(offset / chunkSize); index * chunkSize < end; index++) {
      const hadData = unchanged.delete(index);
      const isCovered = index * chunkSize >= offset && Math.min((index + 1) * chunkSize, size) <= end;
      if (!isZero || (hadData && !isCovered)) changed.add(index);
    }
  };
  if (base !== null && base.header.size !== size) {
    for (const index of unchanged.keys()) if (chunkLength({ size, chunkSize }, index) <= 0) unchanged.delete(index);
    // The chunk and the block that the smaller size cuts have another length now, even if the map is the same.
    const cut = Math.min(base.header.size, size);
    const unit = Math.max(blockSize, chunkSize);
    addExtent(cut, Math.min(Math.ceil(cut / unit) * unit, size), false);
  }
  for (const block of base?.outdated ?? [])
    if (block * blockSize < size) addExtent(block * blockSize, Math.min((block + 1) * blockSize, size), false);
  for (let start: number | null = 0; start !== null; ) {
    const query = { base: base?.header.snapshotId, start };
    const page: Output<'backupExtents'> = await client.request('backupExtents', { id, query }, { signal });
    for (const { offset, length, zero } of page.extents) addExtent(offset, offset + length, zero);
    start = page.next;
  }
  return { base: base?.header.id ?? null, chunkSize, unchanged, changed: [...changed] };
}
