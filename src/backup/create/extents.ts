/** Lists the extents in which the snapshot of a backup may differ from its base. */
import type { Output } from '../../api/admin.ts';
import type { ClusterContext } from '../context.ts';
import type { Header } from '../manifest.ts';

export interface Extent {
  readonly offset: number;
  readonly length: number;
  /** With `forced`, the base's snapshot may differ from its backup, so a comparison with it proves nothing. */
  readonly kind: 'data' | 'zero' | 'forced';
}

export interface ComparedBase {
  readonly header: Header;
  /** The id of the base's snapshot in this cluster. */
  readonly snapshotId: string;
  /** The blocks that have been healed since its backup. */
  readonly outdated: readonly number[];
}

/** Without a base, yields the data of the snapshot. */
export async function* changedExtents(
  { id, size, blockSize }: Output<'beginBackup'>,
  base: ComparedBase | null,
  chunkSize: number,
  { client, signal }: ClusterContext,
): AsyncIterable<readonly Extent[]> {
  const forced = (offset: number, end: number): Extent[] =>
    offset < size ? [{ offset, length: Math.min(end, size) - offset, kind: 'forced' }] : [];
  if (base !== null && base.header.size !== size) {
    // The chunk and the block that the smaller size cuts have another length now, even if the map is the same.
    const cut = Math.min(base.header.size, size);
    const unit = Math.max(blockSize, chunkSize);
    yield [{ offset: cut, length: Math.min(Math.ceil(cut / unit) * unit, size) - cut, kind: 'forced' }];
  }
  yield (base?.outdated ?? []).flatMap((block) => forced(block * blockSize, (block + 1) * blockSize));
  const precision = base ? ({ precision: 'units' } as const) : {};
  for (let start: number | null = 0; start !== null; ) {
    const query = { base: base?.snapshotId, start, ...precision };
    const page: Output<'backupExtents'> = await client.request('backupExtents', { id, query }, { signal });
    yield page.extents.map(({ offset, length, zero }) => ({
      offset,
      length,
      kind: zero ? 'zero' : base ? 'data' : 'forced',
    }));
    start = page.next;
  }
}
