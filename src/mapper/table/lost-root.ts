/**
 * Finds the checkpoints of a table whose header is lost or outdated. A checkpoint writes its root last, and later
 * checkpoints have higher page ids.
 */
import { ArchipelagoError, crc32, type Generation, type PageRef } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { FIRST_PAGE_SEQUENCE } from '../core/live.ts';
import { unlessCorrupt } from '../core/salvage.ts';
import type { VolumeHeader } from '../core/types.ts';
import { TablePage } from './core/page.ts';
import { MAX_PAGES } from './table-checkpoint.ts';

/**
 * Yields the last page of each checkpoint that is newer than `header`, newest first. The last page of an interrupted
 * checkpoint is not a root, so the caller must validate the content.
 */
export async function* rootCandidates(
  store: Pick<BlockStore, 'list' | 'readPage'>,
  header: VolumeHeader | null,
): AsyncGenerator<PageRef> {
  const lastPages = new Map<string, { generation: Generation; sequence: number }>();
  for await (const batch of store.list('page', (generation) => generation >= (header?.namingGeneration ?? 0))) {
    for (const { generation, index: sequence } of batch) {
      if (generation === header?.namingGeneration && sequence < header.nextPageSequence) continue;
      const checkpoint = `${generation}/${Math.floor((sequence - FIRST_PAGE_SEQUENCE) / MAX_PAGES)}`;
      if (sequence > (lastPages.get(checkpoint)?.sequence ?? -1)) lastPages.set(checkpoint, { generation, sequence });
    }
  }
  for (const name of [...lastPages.values()].sort((a, b) => b.generation - a.generation || b.sequence - a.sequence)) {
    const bytes = await store.readPage(name.generation, name.sequence).catch((error: unknown) => {
      // Garbage collection has removed it since the listing, or it fails its authentication.
      if (error instanceof ArchipelagoError && (error.code === 'not-found' || error.code === 'corrupt')) return null;
      throw error;
    });
    if (bytes === null) continue;
    const ref = { ...name, checksum: crc32(bytes), blocks: 0 };
    // A page of a volume's map fails as `corrupt` when it is decoded as a table page.
    const page = unlessCorrupt(() => new TablePage(ref, bytes));
    if (page === null) continue;
    let blocks = 0;
    for (let row = 0; row < page.count; row++) blocks += page.level === 0 ? 1 : page.child(row).blocks;
    yield { ...ref, blocks };
  }
}
