/** Selects the sources that a first write copies into its new object if the block has no place for another (ADR 41). */
import { type BlockEntry, countUnits, extentsOf, UNITS, type UnitRange } from '../../mapper/index.ts';

/** A source joins a fold unless it has more than this many times the units of the smaller ones together. */
const SIMILAR_SIZE = 2;
/** Limits the latency of the write. The smallest source is folded whatever its size. */
export const MAX_FOLDED_UNITS = UNITS / 4;

/**
 * Returns positions in `entry.sources`: the smallest source, and the next ones while they are of similar size. Folding
 * only the smallest would copy a growing object after every snapshot. Returns null if `mayFold` rejects all sources.
 */
export function selectFold(
  entry: BlockEntry,
  written: UnitRange,
  mayFold: (source: number) => boolean = () => true,
): number[] | null {
  const units = countUnits(entry);
  for (const { first, end, source } of extentsOf(entry, written.first, written.end)) units[source]! -= end - first;
  // The write itself replaces a source.
  if (units.includes(0)) return [];
  const selected: number[] = [];
  let total = 0;
  for (const source of [...units.keys()].filter(mayFold).sort((a, b) => units[a]! - units[b]!)) {
    if (total > 0 && units[source]! > Math.min(SIMILAR_SIZE * total, MAX_FOLDED_UNITS - total)) break;
    selected.push(source);
    total += units[source]!;
  }
  return total > 0 ? selected : null;
}
