/**
 * Compares an open map, including its changes since the last checkpoint, with the map of a snapshot. The block objects
 * of a snapshot are immutable, so a sub-block is unchanged if both maps read it from the same objects.
 */
import { type BlockEntry, changedSubBlocks, END, MISSING, type PagedTree, SUB_BLOCKS } from '../../mapper/index.ts';

/** A run of sub-blocks that starts at the end of the previous one. It may be empty. */
export interface ComparedRun {
  /** In sub-blocks from the start of the volume; infinite if neither map has a further entry. */
  readonly end: number;
  readonly isChanged: boolean;
}

/** Compares the block at `index`. If it is a hole in both maps, the result extends to the next entry of either. */
export async function compareAt(pages: PagedTree, base: PagedTree, index: number): Promise<ComparedRun[]> {
  const entries = [await pages.nextAllocated(index), await base.nextAllocated(index)];
  const next = Math.min(...entries.filter((entry) => entry !== END));
  if (next > index) return [{ end: next * SUB_BLOCKS, isChanged: false }];
  const [current, previous] = [await loadEntry(pages, index), await loadEntry(base, index)];
  const runs = changedSubBlocks(previous, current).flatMap(({ first, end }) => [
    { end: index * SUB_BLOCKS + first, isChanged: false },
    { end: index * SUB_BLOCKS + end, isChanged: true },
  ]);
  return [...runs, { end: (index + 1) * SUB_BLOCKS, isChanged: false }];
}

async function loadEntry(pages: PagedTree, index: number): Promise<BlockEntry | null> {
  // The cache may evict the page again before this function resumes.
  while (pages.generationOf(index) === MISSING) await pages.load(index);
  return pages.entryOf(index);
}
