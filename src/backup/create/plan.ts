/** Decides which chunks a backup must read. */

import type { Output } from '../../api/admin.ts';
import { NO_DAMAGE, type SnapshotDamage } from '../../api/client/snapshot-damage.ts';
import { ArchipelagoError, MAX_BLOCK_BYTES } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { contentDigestOf, readStoredManifest, type StoredManifest } from '../manifest.ts';
import { outdatedBlocks } from '../source-damage.ts';
import { type ChunkHashes, chunkLength, type Geometry, MAX_CHUNKS } from '../table.ts';
import { isBackupOf } from './bases.ts';
import { type ComparedBase, changedExtents, type Extent } from './extents.ts';
import { BaseIndex } from './layers/base-index.ts';
import type { BaseExport } from './layers/base-snapshot.ts';
import { Candidates } from './layers/changes.ts';

const DEFAULT_CHUNK_BYTES = 1024 ** 2;

type Session = Output<'beginBackup'> & {
  /** By default, that of the base. */
  readonly chunkSize?: number | undefined;
  /** Takes only the chunk size from the base. */
  readonly full?: boolean | undefined;
  readonly damage?: SnapshotDamage;
};

/** For a manifest of version 1, which a cluster below level 6 writes. */
export interface ChunkPlan {
  /** The id of the backup that provides `unchanged`. */
  readonly base: string | null;
  readonly chunkSize: number;
  readonly unchanged: ChunkHashes;
  readonly changed: readonly number[];
}

export interface LayerPlan extends Pick<ChunkPlan, 'base' | 'chunkSize'> {
  readonly baseExport: BaseExport | null;
  readonly index: BaseIndex;
  readonly candidates: Candidates;
}

type Plan = ChunkPlan | LayerPlan;
type Base = StoredManifest & ComparedBase & BaseExport;

/** Plans against the first usable base with the wanted chunk size, or else against an empty volume. */
export async function planBackup(session: Session, context: ClusterContext, warnings: string[]): Promise<Plan> {
  let wanted = session.chunkSize && fittingChunkSize(session, session.chunkSize);
  if (wanted !== session.chunkSize)
    warnings.push(`the chunk size was raised to ${wanted} bytes, because a backup has at most ${MAX_CHUNKS} chunks`);
  const defaultSize = () => fittingChunkSize(session, Math.min(session.blockSize, DEFAULT_CHUNK_BYTES));
  for (const [place, { backup, snapshot, uri, content }] of [
    ...session.bases,
    ...(session.relatives ?? []),
  ].entries()) {
    // The chunk size of a relative was chosen for another volume.
    if (place >= session.bases.length) wanted ??= defaultSize();
    try {
      const base = await readStoredManifest(context.target, backup);
      if (base === null) continue;
      const { chunkSize } = base.header;
      const isMatch = content
        ? content === contentDigestOf(base)
        : isBackupOf(base.header, session.clusterId, snapshot);
      if (!isMatch) continue;
      wanted ??= fittingChunkSize(session, chunkSize);
      if (session.full) break;
      const outdated = outdatedBlocks(base.header, session.damage ?? NO_DAMAGE);
      if (outdated === null) break;
      if (chunkSize === wanted)
        return await planChanges(session, { ...base, snapshotId: snapshot.id, outdated, uri }, chunkSize, context);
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
  session: Session,
  base: Base | null,
  chunkSize: number,
  context: ClusterContext,
): Promise<Plan> {
  const geometry = { size: session.size, chunkSize };
  const extents = changedExtents(session, base, chunkSize, context);
  const plan = { base: base?.header.id ?? null, chunkSize };
  if (session.usesLayers) {
    const index = await BaseIndex.open(base, geometry, context);
    const candidates = new Candidates(geometry);
    for await (const page of extents) for (const extent of page) candidates.add(extent);
    return {
      ...plan,
      baseExport: base && { header: base.header, snapshotId: base.snapshotId, uri: base.uri },
      index,
      candidates,
    };
  }
  if (base !== null && !('table' in base)) throw new ArchipelagoError('conflict', 'it needs feature level 6');
  return { ...plan, ...(await planChunks(base?.table ?? new Map(), geometry, extents)) };
}

/** Consumes the table of the base. */
async function planChunks(unchanged: ChunkHashes, geometry: Geometry, extents: AsyncIterable<readonly Extent[]>) {
  const { size, chunkSize } = geometry;
  const changed = new Set<number>();
  for (const index of unchanged.keys()) if (chunkLength(geometry, index) <= 0) unchanged.delete(index);
  for await (const page of extents) {
    for (const { offset, length, kind } of page) {
      for (let index = Math.floor(offset / chunkSize); index * chunkSize < offset + length; index++) {
        const hadData = unchanged.delete(index);
        const isCovered = index * chunkSize >= offset && Math.min((index + 1) * chunkSize, size) <= offset + length;
        if (kind !== 'zero' || (hadData && !isCovered)) changed.add(index);
      }
    }
  }
  return { unchanged, changed: [...changed] };
}
