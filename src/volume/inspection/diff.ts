/**
 * Computes the extents that differ between a snapshot and another snapshot or a volume. Uses only the maps and reads no
 * data.
 */
import { ArchipelagoError, type PageRef, Windows } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { type DiffStep, diffMaps, SUB_BLOCKS, UNITS } from '../../mapper/index.ts';
import { mapTurns, SCANS_AT_ONCE } from '../map-turns.ts';

/** Maximum number of extents in one response. */
const PAGE_EXTENTS = 1000;

/** By store, and then by the root of the newer side. */
const comparisons = new WeakMap<BlockStore, Windows<string>>();

export interface DiffRequest {
  readonly from: PageRef | null;
  readonly to: PageRef | null;
  /** The size of the newer side. If the older side is shorter, its missing part counts as zeros. */
  readonly sizeBytes: number;
  readonly blockSizeBytes: number;
  /** The position at which the previous response ended, in sub-blocks; 0 for the first request. */
  readonly start: number;
  /** Compares units of copy-on-write instead of sub-blocks. `start` then counts units too. */
  readonly inUnits?: boolean | undefined;
}

/** A range of bytes that may differ. Bytes outside all extents are equal. */
export interface DiffExtent {
  readonly offset: number;
  readonly length: number;
  /** The range reads as zeros on the newer side. Otherwise the caller must read it. */
  readonly zero: boolean;
}

export interface DiffPage {
  readonly extents: DiffExtent[];
  /** The `start` of the next request; null at the end. */
  readonly next: number | null;
}

/**
 * Returns the next extents in ascending order, with adjacent ones joined. Memory use is proportional to the height of
 * the maps, however much differs.
 */
export function diffPage(store: BlockStore, request: DiffRequest): Promise<DiffPage> {
  const windows = comparisons.get(store) ?? new Windows<string>(() => SCANS_AT_ONCE);
  comparisons.set(store, windows);
  return windows.run(`${request.to?.generation}/${request.to?.sequence}`, () => compare(store, request));
}

async function compare(
  store: BlockStore,
  { from, to, sizeBytes, blockSizeBytes, start, inUnits }: DiffRequest,
): Promise<DiffPage> {
  const subBlocks = inUnits ? UNITS : SUB_BLOCKS;
  const subBlockBytes = blockSizeBytes / subBlocks;
  const extents: DiffExtent[] = [];
  const steps = diffMaps(from, to, start, subBlocks);
  for (let step = steps.next(); step.done !== true; ) {
    const { value } = step;
    if (value.kind === 'page') {
      const bytes = await readPage(store, value);
      // The roots are all that a small map has.
      if (value.page.level !== null) await mapTurns.next();
      step = steps.next(bytes);
      continue;
    }
    const offset = value.first * subBlockBytes;
    // Data of the older side beyond this point is removed by the change of size.
    if (offset >= sizeBytes) break;
    extents.push({ offset, length: Math.min(value.end * subBlockBytes, sizeBytes) - offset, zero: value.zero });
    if (extents.length === PAGE_EXTENTS) return { extents, next: value.end };
    step = steps.next();
  }
  return { extents, next: null };
}

async function readPage(store: BlockStore, { page }: Extract<DiffStep, { kind: 'page' }>): Promise<Uint8Array> {
  try {
    return await store.readPage(page.generation, page.sequence);
  } catch (error) {
    if (!(error instanceof ArchipelagoError) || error.code !== 'not-found') throw error;
    // A snapshot's map is kept, but GC removes the pages that a volume no longer references.
    throw new ArchipelagoError('unavailable', `the map being compared no longer exists: ${error.message}`, {
      cause: error,
      hint: 'start again, or compare with a snapshot; if the error persists, run `archipelago volume check`',
    });
  }
}
