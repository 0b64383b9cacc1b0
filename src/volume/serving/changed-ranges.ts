/**
 * Compares an open map, including its changes since the last checkpoint, with the map of a snapshot. The block objects
 * of a snapshot are immutable, so a sub-block is unchanged if both maps read it from the same object.
 */
import { ABSENT, END, MISSING, PARTIAL, type PagedTree, SUB_BLOCKS } from '../../mapper/index.ts';
import { hasSubBlock } from './partial-blocks.ts';

/** A run of sub-blocks that starts at the end of the previous one. */
export interface ComparedRun {
  /** In sub-blocks from the start of the volume; infinite if neither map has a further entry. */
  readonly end: number;
  readonly isChanged: boolean;
}

/** Returns the id of the block object that holds a sub-block, or null for a hole. */
type SourceOf = (subBlock: number) => string | null;

/** Compares the block at `index`. If it is a hole in both maps, the result extends to the next entry of either. */
export async function compareAt(pages: PagedTree, base: PagedTree, index: number): Promise<ComparedRun[]> {
  const entries = [await pages.nextAllocated(index), await base.nextAllocated(index)];
  const next = Math.min(...entries.filter((entry) => entry !== END));
  if (next > index) return [{ end: next * SUB_BLOCKS, isChanged: false }];
  const [current, previous] = [await sourcesOf(pages, index), await sourcesOf(base, index)];
  const runs: { end: number; isChanged: boolean }[] = [];
  for (let subBlock = 0; subBlock < SUB_BLOCKS; subBlock++) {
    const isChanged = current(subBlock) !== previous(subBlock);
    const last = runs.at(-1);
    if (last?.isChanged === isChanged) last.end++;
    else runs.push({ end: index * SUB_BLOCKS + subBlock + 1, isChanged });
  }
  return runs;
}

async function sourcesOf(pages: PagedTree, index: number): Promise<SourceOf> {
  // The cache may evict the page again before this function resumes.
  while (pages.generationOf(index) === MISSING) await pages.load(index);
  const generation = pages.generationOf(index);
  if (generation !== PARTIAL) {
    const object = generation === ABSENT ? null : `${generation}/${pages.objectIndexOf(index)}`;
    return () => object;
  }
  const entry = pages.partial(index);
  const [own, base] = [`${entry.generation}/${index}`, `${entry.base}/${entry.baseIndex}`];
  return (subBlock) => (hasSubBlock(entry, subBlock) ? own : base);
}
