/**
 * The map entry of a block, and its pure operations. A block has 1,024 units, whatever its size, and each unit is read
 * from one of at most eight block objects, at the offset that it has in the block. An entry with one source is plain;
 * any other is partial. Entries are immutable.
 */
import { assert, type Generation } from '../../base/index.ts';
import type { BlockId } from './id-set.ts';
import {
  endOfRun,
  type Layout,
  packRuns,
  patchPlanes,
  sourceInLayout,
  sourceOfRun,
  startOfRun,
  toRun,
  UNITS,
} from './layout.ts';

export const MAX_SOURCES = 8;
/** Sub-blocks per block: the unit of diffs and of the bitmap form. 64 KiB in a 4 MiB block. */
export const SUB_BLOCKS = 64;
export const UNITS_PER_SUB_BLOCK = UNITS / SUB_BLOCKS;

/** Memory overhead of an entry, and of each source. */
const ENTRY_BYTES = 144;
const SOURCE_BYTES = 56;

export interface Source extends BlockId {
  /**
   * The most units that the object has supplied, which estimates its size. It guides merges, and no read depends on it.
   * The base of an entry in bitmap form counts as full.
   */
  readonly peakUnits: number;
}

export interface BlockEntry {
  /**
   * Newest first. The first is the block's own object: only it may be live, and in a partial entry it has the index of
   * the block. The others are its bases, each of which holds at least one unit. Generation 0 stands for zeros.
   */
  readonly sources: readonly [own: Source, ...bases: Source[]];
  readonly layout: Layout;
}

/** The units from `first` (inclusive) to `end` (exclusive). */
export interface UnitRange {
  readonly first: number;
  readonly end: number;
}

export interface Extent extends UnitRange {
  /** A position in `sources`. */
  readonly source: number;
}

const WHOLE = packRuns([toRun(0, 0)], 1);

/** Returns the entry of a block that is read from one object. */
export function plainEntry({ generation, index }: BlockId): BlockEntry {
  return { sources: [{ generation, index, peakUnits: UNITS }], layout: WHOLE };
}

const ZEROS = plainEntry({ generation: 0 as Generation, index: 0 });

export function sameObject(a: BlockId, b: BlockId): boolean {
  return a.generation === b.generation && (a.index === b.index || a.generation === 0);
}

export function sameEntry(a: BlockEntry, b: BlockEntry): boolean {
  return (
    a.layout === b.layout &&
    a.sources.length === b.sources.length &&
    a.sources.every((source, at) => sameObject(source, b.sources[at]!) && source.peakUnits === b.sources[at]!.peakUnits)
  );
}

/** Returns the block objects that the entry refers to, its own one first. */
export function objectsOf(entry: BlockEntry | null): BlockId[] {
  const sources = entry?.sources ?? [];
  return sources.filter(({ generation }) => generation !== 0).map(({ generation, index }) => ({ generation, index }));
}

export function refersTo({ sources }: BlockEntry, object: BlockId): boolean {
  return sources.some((source) => sameObject(source, object));
}

/** Returns the position of the source that holds a unit. */
export function sourceAt({ layout, sources }: BlockEntry, unit: number): number {
  return sourceInLayout(layout, sources.length, unit);
}

/** Returns the first unit after `unit` that has another source, or `UNITS`. */
export function extentEnd({ layout, sources }: BlockEntry, unit: number): number {
  return endOfRun(layout, sources.length, unit);
}

/** Returns the extents that cover a range, clipped to it, in ascending order. */
export function extentsOf(entry: BlockEntry, first = 0, end = UNITS): Extent[] {
  const extents: Extent[] = [];
  for (let unit = first; unit < end; ) {
    const next = Math.min(extentEnd(entry, unit), end);
    extents.push({ first: unit, end: next, source: sourceAt(entry, unit) });
    unit = next;
  }
  return extents;
}

/** Returns the number of units that each source holds. */
export function countUnits(entry: BlockEntry): number[] {
  const counts = entry.sources.map(() => 0);
  for (const { first, end, source } of extentsOf(entry)) counts[source]! += end - first;
  return counts;
}

/**
 * Returns the entry in which `own` is the block's own object and also holds `ranges`, which may overlap and have any
 * order. A base that is left without a unit is dropped. At most `MAX_SOURCES` may remain.
 */
export function withUnits(entry: BlockEntry, own: BlockId, ranges: readonly UnitRange[]): BlockEntry {
  const isNew = !sameObject(entry.sources[0], own);
  assert(own.generation > 0 && !(isNew && refersTo(entry, own)), 'a base never becomes the own object');
  for (const { first, end } of ranges) {
    assert(Number.isInteger(first) && Number.isInteger(end), 'a range has whole units');
    assert(first >= 0 && first < end && end <= UNITS, 'a range lies within its block');
  }
  const bases = entry.sources.slice(isNew ? 0 : 1);
  // A fragmented block has hundreds of runs, and each first write to a unit comes here.
  const patched = isNew ? null : patchPlanes(entry.layout, entry.sources.length, ranges);
  if (patched !== null) return toEntry(own, patched.units, bases, patched.layout);
  const runs: number[] = [];
  let unit = 0;
  const keepUntil = (end: number) => {
    for (; unit < end; unit = Math.min(extentEnd(entry, unit), end))
      runs.push(toRun(unit, sourceAt(entry, unit) + (isNew ? 1 : 0)));
  };
  for (const { first, end } of ranges.toSorted((a, b) => a.first - b.first)) {
    if (end <= unit) continue;
    keepUntil(first);
    runs.push(toRun(unit, 0));
    unit = end;
  }
  keepUntil(UNITS);
  return entryOfRuns(own, bases, runs);
}

/** Builds an entry from ascending runs. Joins neighbors with the same source, and drops the unused bases. */
export function entryOfRuns(own: BlockId, bases: readonly Source[], runs: readonly number[]): BlockEntry {
  let used = 0;
  for (const run of runs) used |= 1 << sourceOfRun(run);
  const kept: Source[] = [];
  const positions = [0, ...bases.map((base, at) => ((used >> (at + 1)) & 1 ? kept.push(base) : -1))];
  assert(kept.length < MAX_SOURCES, 'a block has a bounded number of sources');
  const joined: number[] = [];
  let peakUnits = 0;
  for (let at = 0, previous = -1; at < runs.length; at++) {
    const start = startOfRun(runs[at]!);
    const source = positions[sourceOfRun(runs[at]!)]!;
    if (source !== previous) joined.push(toRun(start, source));
    if (source === 0) peakUnits += (at + 1 < runs.length ? startOfRun(runs[at + 1]!) : UNITS) - start;
    previous = source;
  }
  return toEntry(own, peakUnits, kept, packRuns(joined, kept.length + 1));
}

function toEntry(own: BlockId, peakUnits: number, bases: readonly Source[], layout: Layout): BlockEntry {
  // `concat` leaves no spare capacity.
  const sources = [{ generation: own.generation, index: own.index, peakUnits }].concat(bases) as [Source, ...Source[]];
  const entry = { sources, layout };
  // The entry in memory must equal the one that the next owner reads.
  const base = sources[1];
  if (base && base.peakUnits < UNITS && hasBitmapForm(entry)) sources[1] = { ...base, peakUnits: UNITS };
  return entry;
}

/** Returns true for one base and whole sub-blocks. */
export function hasBitmapForm(entry: BlockEntry): boolean {
  if (entry.sources.length > 2) return false;
  for (let unit = 0; unit < UNITS; unit = extentEnd(entry, unit)) if (unit % UNITS_PER_SUB_BLOCK !== 0) return false;
  return true;
}

/** Sub-blocks from `first` (inclusive) to `end` (exclusive). */
export interface SubBlockChange {
  readonly first: number;
  readonly end: number;
  /** The newer entry has no object for any unit of them. */
  readonly zero: boolean;
}

/**
 * Returns the sub-blocks with a unit that the two entries read from different objects. Null is an absent entry. With
 * `UNITS` sub-blocks, the result is exact.
 */
export function changedSubBlocks(
  older: BlockEntry | null,
  newer: BlockEntry | null,
  subBlocks = SUB_BLOCKS,
): SubBlockChange[] {
  const [from, to] = [older ?? ZEROS, newer ?? ZEROS];
  const changes: { first: number; end: number; zero: boolean }[] = [];
  if (sameEntry(from, to)) return changes;
  const width = UNITS / subBlocks;
  for (let first = 0; first < subBlocks; ) {
    let isChanged = false;
    let zero = true;
    let [start, unit] = [0, first * width];
    while (unit < (first + 1) * width && (zero || !isChanged)) {
      const source = to.sources[sourceAt(to, unit)]!;
      isChanged ||= !sameObject(source, from.sources[sourceAt(from, unit)]!);
      zero &&= source.generation === 0;
      [start, unit] = [unit, Math.min(extentEnd(from, unit), extentEnd(to, unit))];
    }
    // All sub-blocks within one run of both entries are alike.
    const end = Math.max(first + 1, start === first * width ? Math.floor(unit / width) : 0);
    const last = changes.at(-1);
    if (isChanged && last?.end === first && last.zero === zero) last.end = end;
    else if (isChanged) changes.push({ first, end, zero });
    first = end;
  }
  return changes;
}

/** Estimated memory use. */
export function entryMemoryBytes({ sources, layout }: BlockEntry): number {
  return ENTRY_BYTES + sources.length * SOURCE_BYTES + 2 * layout.length;
}
