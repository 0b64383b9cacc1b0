/** Requests the map of a disk that shares the blocks of objects. */
import type { DiskMap, IndexCaller } from '../calls.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';
import type { ObjectRange, PieceMapCalls } from './map-calls.ts';

/** The limits of one request, which takes the owner of the index some milliseconds. */
const PART_BYTES = 4096 * BLOCK_BYTES;
const PART_RANGES = 128;

/** Returns the map of the concatenated ranges. See `mapPieces` for the other results. */
export async function mapRanges(
  files: IndexCaller,
  ranges: readonly ObjectRange[],
): Promise<DiskMap | 'uneven' | 'stale'> {
  const size = ranges.reduce((sum, { start, end }) => sum + end - start, 0);
  let generation: DiskMap['generation'] | null = null;
  for (const { offset, end, part } of splitIntoParts(ranges)) {
    const result: Awaited<ReturnType<PieceMapCalls['mapPieces']>> = await files('mapPieces', {
      generation,
      offset,
      ranges: part,
      isLast: end === size,
    });
    if (typeof result === 'string') return result;
    if (end === size) return { ...result, size, blockBytes: BLOCK_BYTES };
    generation = result.generation;
  }
  return 'uneven';
}

function* splitIntoParts(ranges: readonly ObjectRange[]) {
  let part: ObjectRange[] = [];
  let [offset, end] = [0, 0];
  for (const range of ranges) {
    for (let start = range.start; start < range.end; ) {
      const length = Math.min(range.end - start, offset + PART_BYTES - end);
      part.push({ ...range, start, end: start + length });
      [start, end] = [start + length, end + length];
      if (end - offset < PART_BYTES && part.length < PART_RANGES) continue;
      yield { offset, end, part };
      [offset, part] = [end, []];
    }
  }
  if (part.length > 0) yield { offset, end, part };
}
