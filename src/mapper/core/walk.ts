/**
 * Visits everything reachable from a set of roots, for GC and for verification. Each page is visited once, however many
 * roots share it. The walk does no I/O: the caller reads the pages, possibly several at a time, and supplies them in
 * any order.
 */
import { assert, type Generation, type PageRef } from '../../base/index.ts';
import type { BlockEntry } from './entry.ts';
import { IdSet } from './id-set.ts';
import { LEAF_FANOUT, Leaf, PARTIAL } from './leaf.ts';
import type { MissingPage } from './lookup.ts';
import { decodePage, expectPosition, expectRoot } from './page.ts';

export interface WalkVisitor {
  /** Called once for each reachable page, before it is read. */
  page(ref: PageRef): void;
  /**
   * Called for each reference to a block object, an entry's own one before its bases. `index` belongs to the name of
   * the block object, and `block` is the index of the entry that refers to it.
   */
  object(generation: Generation, index: number, block: number): void;
  /** Called for each partial entry, after its block objects. */
  readonly partial?: (entry: BlockEntry, block: number) => void;
}

export class PageWalk {
  private readonly visitor: WalkVisitor;
  private readonly seen: IdSet;
  /** A stack of pages to read, so that its size is bounded by the height of the trees times their fan-out. */
  private readonly waiting: MissingPage[] = [];
  private inFlight = 0;

  /** `seen` holds the visited pages. A page that it has dropped is visited again from the next root that reaches it. */
  constructor(visitor: WalkVisitor, seen = new IdSet(Number.POSITIVE_INFINITY)) {
    this.visitor = visitor;
    this.seen = seen;
  }

  /** Adds a root. May be called at any time, also with the same root again. */
  add(root: PageRef | null): void {
    if (root !== null) this.reach(root, null, 0);
  }

  /** Returns the next page to read, or null if there is none now. The caller must then call `supply` or `skip`. */
  next(): MissingPage | null {
    const page = this.waiting.pop();
    if (page === undefined) return null;
    this.inFlight++;
    return page;
  }

  /** True when everything was visited. */
  get done(): boolean {
    return this.waiting.length === 0 && this.inFlight === 0;
  }

  /** Visits the entries of a page. Throws `corrupt` for invalid bytes; the page then counts as skipped. */
  supply(page: MissingPage, bytes: Uint8Array): void {
    this.skip();
    const decoded = decodePage(page, bytes);
    if (page.level === null) expectRoot(page, decoded);
    else expectPosition(page, decoded, page.level, page.first);
    if (decoded instanceof Leaf) {
      visitLeaf(
        decoded,
        (generation, index, block) => this.visitor.object(generation, index, block),
        this.visitor.partial,
      );
      return;
    }
    for (const [slot, child] of decoded.children.entries())
      if (child !== null) this.reach(child, decoded.level - 1, decoded.firstOf(slot));
  }

  /** Continues without a page that could not be read. */
  skip(): void {
    assert(this.inFlight > 0, 'a page is supplied once');
    this.inFlight--;
  }

  /** Returns true if the page was reached. */
  has(generation: Generation, sequence: number): boolean {
    return this.seen.has(generation, sequence);
  }

  private reach(ref: PageRef, level: number | null, first: number): void {
    if (!this.seen.add(ref.generation, ref.sequence)) return;
    this.visitor.page(ref);
    this.waiting.push({ ...ref, level, first });
  }
}

export function visitLeaf(leaf: Leaf, visit: WalkVisitor['object'], visitPartial?: WalkVisitor['partial']): void {
  for (let slot = leaf.next(0); slot < LEAF_FANOUT; slot = leaf.next(slot + 1)) {
    const block = leaf.first + slot;
    const value = leaf.get(slot);
    if (value !== PARTIAL) {
      visit(value as Generation, leaf.objectIndex(slot), block);
      continue;
    }
    const entry = leaf.partial(slot);
    for (const { generation, index } of entry.sources) if (generation !== 0) visit(generation, index, block);
    visitPartial?.(entry, block);
  }
}
