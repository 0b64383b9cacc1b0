/**
 * Finds the differences between two maps by comparing page ids. Shared pages are not read, so the cost is proportional
 * to the difference, not to the size. A sub-block differs if any of its units is in another block object, so a merge
 * also causes a difference. Positions are in sub-blocks.
 */
import { assert, type PageRef } from '../../base/index.ts';
import { changedSubBlocks, SUB_BLOCKS } from './entry.ts';
import { LEAF_FANOUT, Leaf, PARTIAL } from './leaf.ts';
import { spanOf } from './levels.ts';
import type { MissingPage } from './lookup.ts';
import { decodePage, expectPosition, expectRoot, Inner, type Page, samePage } from './page.ts';

/** A request for a page. The caller reads it and passes its bytes to the generator's `next`. */
interface PageStep {
  readonly kind: 'page';
  readonly page: MissingPage;
}

/** Sub-blocks from `first` (inclusive) to `end` (exclusive) differ. */
export interface DiffRange {
  readonly kind: 'range';
  readonly first: number;
  readonly end: number;
  /** The range is unallocated in the newer map and reads as zeros. */
  readonly zero: boolean;
}

export type DiffStep = PageStep | DiffRange;
type Diff<Result = void> = Generator<DiffStep, Result, Uint8Array | undefined>;
/** A stored page, or a part of a loaded leaf. */
type Child = PageRef | Leaf | null;

/** Joins adjacent ranges of the same kind. */
class RangeJoiner {
  /** Sub-blocks before this one are ignored. */
  readonly start: number;
  /** Per block. */
  readonly subBlocks: number;
  private first = 0;
  private end = 0;
  private zero = false;

  constructor(start: number, subBlocks: number) {
    this.start = start;
    this.subBlocks = subBlocks;
  }

  /** Adds sub-blocks, in ascending order. Returns the previous range if they do not extend it. */
  add(from: number, end: number, zero: boolean): DiffRange | null {
    const first = Math.max(from, this.start);
    if (first >= end) return null;
    if (first === this.end && zero === this.zero && this.end > this.first) {
      this.end = end;
      return null;
    }
    const before = this.take();
    this.first = first;
    this.end = end;
    this.zero = zero;
    return before;
  }

  take(): DiffRange | null {
    if (this.end === this.first) return null;
    const range: DiffRange = { kind: 'range', first: this.first, end: this.end, zero: this.zero };
    this.first = this.end;
    return range;
  }
}

/**
 * Yields requests for pages, and in ascending order the ranges from `start` on that differ between `older` and `newer`.
 * A block counts as `subBlocks` sub-blocks.
 */
export function* diffMaps(older: PageRef | null, newer: PageRef | null, start = 0, subBlocks = SUB_BLOCKS): Diff {
  if (samePage(older, newer)) return;
  const ranges = new RangeJoiner(start, subBlocks);
  const from = older === null ? null : yield* load(older, null, 0);
  const to = newer === null ? null : yield* load(newer, null, 0);
  yield* diffRoots(older, from, to, newer, ranges);
  const last = ranges.take();
  if (last !== null) yield last;
}

/** Aligns roots of different heights: the lower tree corresponds to the first child of the higher one. */
function* diffRoots(
  fromRef: PageRef | null,
  from: Page | null,
  to: Page | null,
  toRef: PageRef | null,
  ranges: RangeJoiner,
): Diff {
  if (samePage(fromRef, toRef)) return;
  const higher =
    from instanceof Inner && from.level > (to?.level ?? -1)
      ? from
      : to instanceof Inner && to.level > (from?.level ?? -1)
        ? to
        : null;
  if (from === null || to === null || higher === null) {
    yield* diffPages(from, to, ranges);
    return;
  }
  const first = higher.children[0] ?? null;
  if (higher === from) {
    const child = first === null || samePage(first, toRef) ? null : yield* load(first, higher.level - 1, 0);
    yield* diffRoots(first, child, to, toRef, ranges);
  } else {
    const child = first === null || samePage(first, fromRef) ? null : yield* load(first, higher.level - 1, 0);
    yield* diffRoots(fromRef, from, child, first, ranges);
  }
  for (let slot = 1; slot < higher.children.length; slot++) {
    const child = higher.children[slot] ?? null;
    yield* diffChildren(
      higher === from ? child : null,
      higher === to ? child : null,
      higher.level - 1,
      higher.firstOf(slot),
      ranges,
    );
  }
}

function* diffChildren(older: Child, newer: Child, level: number, first: number, ranges: RangeJoiner): Diff {
  if ((first + spanOf(level)) * ranges.subBlocks <= ranges.start) return;
  if (!(older instanceof Leaf || newer instanceof Leaf) && samePage(older, newer)) return;
  const from = older === null || older instanceof Leaf ? older : yield* load(older, level, first);
  const to = newer === null || newer instanceof Leaf ? newer : yield* load(newer, level, first);
  yield* diffPages(from, to, ranges);
}

/** Compares two pages at the same position. Either may be null. */
function* diffPages(from: Page | null, to: Page | null, ranges: RangeJoiner): Diff {
  const inner = from instanceof Inner ? from : to instanceof Inner ? to : null;
  if (inner === null) {
    const first = (from ?? to)?.first ?? 0;
    for (const range of diffLeaves(from as Leaf | null, to as Leaf | null, first, ranges)) yield range;
    return;
  }
  for (const slot of inner.children.keys()) {
    const first = inner.firstOf(slot);
    // If only one map has split this leaf, the other one's is compared in parts.
    const childOf = (page: Page | null) => (page instanceof Leaf ? page.part(first) : (page?.children[slot] ?? null));
    yield* diffChildren(childOf(from), childOf(to), inner.level - 1, first, ranges);
  }
}

function diffLeaves(from: Leaf | null, to: Leaf | null, first: number, ranges: RangeJoiner): DiffRange[] {
  const { subBlocks } = ranges;
  const done: DiffRange[] = [];
  const next = (slot: number) => Math.min(from?.next(slot) ?? LEAF_FANOUT, to?.next(slot) ?? LEAF_FANOUT);
  for (let slot = next(0); slot < LEAF_FANOUT; slot = next(slot + 1)) {
    const before = from?.get(slot) ?? 0;
    const after = to?.get(slot) ?? 0;
    const at = (first + slot) * subBlocks;
    if (at + subBlocks <= ranges.start) continue;
    if (before !== PARTIAL && after !== PARTIAL) {
      if (before !== after || from?.objectIndex(slot) !== to?.objectIndex(slot))
        push(done, ranges.add(at, at + subBlocks, after === 0));
      continue;
    }
    for (const change of changedSubBlocks(from?.entry(slot) ?? null, to?.entry(slot) ?? null, subBlocks))
      push(done, ranges.add(at + change.first, at + change.end, change.zero));
  }
  return done;
}

function push(list: DiffRange[], range: DiffRange | null): void {
  if (range !== null) list.push(range);
}

function* load(ref: PageRef, level: number | null, first: number): Diff<Page> {
  const bytes = yield { kind: 'page', page: { ...ref, level, first } };
  assert(bytes !== undefined, 'the caller supplies the bytes of a requested page');
  const page = decodePage(ref, bytes);
  if (level === null) expectRoot(ref, page);
  else expectPosition(ref, page, level, first);
  return page;
}
