/**
 * The content roots of a map, as headers and journals store them. `volume/serving/content-roots.ts` explains their use.
 * Each has the generation (8), sequence (8), blocks (8) and checksum (4) of its page, big-endian.
 */
import { type Generation, type PageRef, writeCounter } from '../../base/index.ts';
import { samePage } from './page.ts';

export const CONTENT_ROOT_BYTES = 28;
export const MAX_CONTENT_ROOTS = 16;

/** At the limit, the second oldest goes. The oldest may be that of a restore, which stays of interest. */
export function withContentRoot(roots: readonly PageRef[], root: PageRef): readonly PageRef[] {
  if (roots.some((each) => samePage(each, root))) return roots;
  return [...(roots.length < MAX_CONTENT_ROOTS ? roots : roots.toSpliced(1, 1)), root];
}

/** Returns the offset after the root. */
export function writeContentRoot(view: DataView, at: number, root: PageRef): number {
  writeCounter(view, at, root.generation);
  writeCounter(view, at + 8, root.sequence);
  writeCounter(view, at + 16, root.blocks);
  view.setUint32(at + 24, root.checksum);
  return at + CONTENT_ROOT_BYTES;
}

/** Returns null if a number is invalid. */
export function readContentRoot(view: DataView, at: number): PageRef | null {
  const numberAt = (offset: number) => Number(view.getBigUint64(at + offset));
  const [generation, sequence, blocks] = [numberAt(0) as Generation, numberAt(8), numberAt(16)];
  if (![generation, sequence, blocks].every(Number.isSafeInteger)) return null;
  return { generation, sequence, checksum: view.getUint32(at + 24), blocks };
}
