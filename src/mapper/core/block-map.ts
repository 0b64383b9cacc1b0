/**
 * A volume's map in memory: immutable pages, loaded on demand, plus the changes since the last checkpoint. All calls
 * are synchronous. A call that needs an unloaded page reports it; the caller reads the page, installs it and retries.
 */
import { assert, type Generation, type PageRef, unreachable } from '../../base/index.ts';
import { type Checkpoint, checkpointTree } from './checkpoint.ts';
import type { BlockEntry } from './entry.ts';
import type { BlockId } from './id-set.ts';
import { LEAF_FANOUT, Leaf } from './leaf.ts';
import { MAX_LEVEL, spanOf } from './levels.ts';
import { CachedPage, LoadedPages, type PageHolder } from './loaded-pages.ts';
import { ABSENT, END, MISSING, type MissingPage, PARTIAL } from './lookup.ts';
import {
  decodePage,
  expectPosition,
  expectRoot,
  INDEX_LIMIT,
  Inner,
  isOversized,
  LEAF_LIMIT_BYTES,
  samePage,
} from './page.ts';
import type { EntryChange } from './types.ts';

export { ABSENT, END, MISSING, type MissingPage, PARTIAL } from './lookup.ts';

export class BlockMap implements PageHolder {
  unwrittenBytes = 0;
  private readonly cache: LoadedPages;
  /** The loaded root. `rootRef` is valid only while this is null. If both are null, the map is empty. */
  private root: CachedPage | null = null;
  private rootRef: PageRef | null;
  /** The root of the last checkpoint, which is the state in the store. */
  private checkpointRoot: PageRef | null;
  /** Checkpoints whose pages are not yet known to be in the store. */
  private readonly unwritten = new Map<Checkpoint, CachedPage[]>();
  /** The leaf of the last lookup, because the next one is likely to be nearby. */
  private lastLeaf: CachedPage | null = null;
  /** The unloaded page at which the last lookup stopped. */
  private wanted: MissingPage | null = null;
  private ownBytes = 0;

  /** Maps that use the same cache share its limit. */
  constructor(root: PageRef | null, cache: LoadedPages = new LoadedPages()) {
    this.cache = cache;
    this.rootRef = root;
    this.checkpointRoot = root;
  }

  /** Number of entries that are not absent. */
  get blocks(): number {
    return this.root?.blocks ?? this.rootRef?.blocks ?? 0;
  }

  /** Memory in use by this map's pages. */
  get bytes(): number {
    return this.ownBytes;
  }

  /** Whether a checkpoint would write anything. */
  get hasDirty(): boolean {
    if (this.root !== null) return this.root.dirty;
    return !samePage(this.rootRef, this.checkpointRoot);
  }

  /** The root of the current state. The map must have no changes since the last checkpoint. */
  get cleanRoot(): PageRef | null {
    assert(!this.hasDirty, 'a map with changes has no root');
    return this.root?.ref ?? this.rootRef;
  }

  /** Returns a plain entry's generation, `ABSENT`, `PARTIAL`, or `MISSING` (then see `missing`). */
  generationOf(index: number): number {
    const last = this.lastLeaf;
    if (last !== null && index >= last.first && index < last.first + (last.leaf as Leaf).span) {
      this.cache.touch(last);
      return (last.leaf as Leaf).get(index - last.first);
    }
    const page = this.find(index);
    if (page === null) return this.wanted === null ? ABSENT : MISSING;
    return (page.leaf as Leaf).get(index - page.first);
  }

  /** Returns the entry of a block, or null if it is absent. `generationOf` must not be `MISSING`. */
  entryOf(index: number): BlockEntry | null {
    const page = this.find(index);
    assert(this.wanted === null, 'the page of the block is loaded');
    return page === null ? null : (page.leaf as Leaf).entry(index - page.first);
  }

  /** Returns the index of the block object whose generation `generationOf` has just returned. */
  objectIndexOf(index: number): number {
    const page = this.find(index);
    assert(page !== null, `block ${index} is not loaded`);
    return (page.leaf as Leaf).objectIndex(index - page.first);
  }

  /** Returns the page to load next after `generationOf(index)` has returned `MISSING`. */
  missing(index: number): MissingPage {
    const page = this.find(index);
    assert(page === null && this.wanted !== null, `no page is missing for block ${index}`);
    return this.wanted;
  }

  /**
   * Returns the index of the first entry at or after `index` that is not absent, `END`, or `MISSING` (then see
   * `nextMissing`).
   */
  nextAllocated(index: number): number {
    return this.nextEntry(index, false);
  }

  /** Like `nextAllocated`, for partial blocks only. */
  nextPartial(index: number): number {
    return this.nextEntry(index, true);
  }

  private nextEntry(index: number, partial: boolean): number {
    this.wanted = null;
    if (this.root === null) return this.rootRef === null ? END : this.miss(this.rootRef, null, 0);
    return index >= spanOf(this.root.level) ? END : this.seek(this.root, index, partial);
  }

  /** Returns the page to load next after `nextAllocated(index)` or `nextPartial(index)` has returned `MISSING`. */
  nextMissing(index: number, partial = false): MissingPage {
    const result = this.nextEntry(index, partial);
    assert(result === MISSING && this.wanted !== null, `no page is missing after block ${index}`);
    return this.wanted;
  }

  /**
   * Adds a missing page. Ignores a page that the map no longer needs or already has. Throws `corrupt` for invalid
   * bytes.
   */
  install(missing: MissingPage, bytes: Uint8Array): void {
    const decoded = decodePage(missing, bytes);
    if (missing.level === null) expectRoot(missing, decoded);
    else expectPosition(missing, decoded, missing.level, missing.first);
    if (missing.level === null) {
      if (this.root === null && samePage(this.rootRef, missing)) this.root = this.adopt(decoded, this.rootRef, null);
      return;
    }
    let parent = this.root;
    while (parent?.inner && parent.level > decoded.level + 1) parent = this.childAt(parent, decoded.first);
    // A new leaf may have taken the place of a split one that was dropped during the read.
    if (!parent?.inner || parent.level !== decoded.level + 1 || decoded.first >= parent.first + spanOf(parent.level))
      return;
    const { inner } = parent;
    const slot = inner.slotOf(decoded.first);
    const ref = inner.children[slot] as PageRef | null;
    if (ref === null || !samePage(ref, missing) || parent.loaded[slot] !== null) return;
    this.adopt(decoded, ref, parent);
  }

  /**
   * Applies a change if its pages are loaded. Otherwise changes nothing and returns the page to load before a retry.
   */
  apply(change: EntryChange): MissingPage | null {
    switch (change.kind) {
      case 'absent':
        return this.set(change.index, ABSENT, null);
      case 'plain':
        assert(change.generation > 0, 'a plain entry has a generation');
        return this.set(change.index, change.generation, null);
      case 'partial':
        return this.set(change.index, PARTIAL, change.entry);
      case 'truncate':
        return this.truncate(change.index);
      default:
        return unreachable(change, 'map change');
    }
  }

  /** Like `apply`, for a plain entry that refers to any immutable block object. No journal record can express this. */
  place(index: number, object: BlockId): MissingPage | null {
    assert(object.generation > 0, 'a placed entry has a generation');
    return this.set(index, object.generation, null, object.index);
  }

  /**
   * Encodes all dirty pages as new pages with the ids (generation, firstSequence and up), which become the clean state.
   * The caller writes the pages in any order, then the reference to the root, and calls `written` once the pages can be
   * read. Until then they are pinned in memory. After a failure the caller writes the same pages again.
   */
  checkpoint(generation: Generation, firstSequence: number, leafLimitBytes = LEAF_LIMIT_BYTES): Checkpoint {
    this.splitOversized(this.root, leafLimitBytes);
    const before = this.root;
    const tree = checkpointTree(before, this.rootRef, generation, firstSequence, (page) => this.drop(page));
    this.root = tree.root;
    this.rootRef = tree.checkpoint.root;
    this.checkpointRoot = tree.checkpoint.root;
    for (const page of tree.written) {
      page.pins++;
      this.ownBytes += this.cache.recount(page);
    }
    this.unwritten.set(tree.checkpoint, tree.written);
    return tree.checkpoint;
  }

  private splitOversized(page: CachedPage | null, limitBytes: number): void {
    if (!page?.dirty) return;
    const { loaded } = page.leaf !== null && isOversized(page.leaf, limitBytes) ? this.split(page, page.leaf) : page;
    for (const child of loaded) this.splitOversized(child, limitBytes);
  }

  /** Replaces a dirty leaf with an inner page above its parts, and returns that page. */
  private split(page: CachedPage, leaf: Leaf): CachedPage {
    const inner = new Inner(leaf.level, leaf.first);
    this.detach(page);
    const above = this.adopt(inner, null, page.parent);
    above.blocks = leaf.count;
    this.root ??= above;
    for (const slot of inner.children.keys()) {
      const part = leaf.part(inner.firstOf(slot));
      if (part !== null) this.adopt(part, null, above).blocks = part.count;
    }
    return above;
  }

  /** Unpins the pages of a checkpoint once all of them can be read from the store. */
  written(checkpoint: Checkpoint): void {
    const pages = this.unwritten.get(checkpoint);
    assert(pages !== undefined, 'a checkpoint of this map is written once');
    this.unwritten.delete(checkpoint);
    for (const page of pages) {
      page.pins--;
      // A page that was dropped meanwhile is no longer accounted for and must not return to the LRU list.
      if (page.countedBytes > 0) this.cache.update(page);
    }
  }

  /**
   * Evicts the least recently used pages of all maps that share the cache until they use at most `targetBytes`. Returns
   * their memory use.
   */
  evict(targetBytes: number): number {
    return this.cache.evict(targetBytes);
  }

  /** Releases all pages, including dirty ones. Every later lookup is `MISSING`, so that no block seems absent. */
  close(): void {
    this.rootRef = { generation: 0 as Generation, sequence: 0, checksum: 0, blocks: this.blocks };
    if (this.root !== null) this.drop(this.root);
    this.root = null;
  }

  /** Called by the cache to evict a clean page without loaded children. */
  forget(page: CachedPage): void {
    assert(!page.dirty && page.pins === 0 && page.loadedCount === 0, 'only a clean page is evicted');
    this.detach(page);
  }

  private detach(page: CachedPage): void {
    const parent = page.parent;
    if (parent === null) {
      assert(this.root === page, 'a page without a parent is the root');
      this.rootRef = page.ref;
      this.root = null;
    } else {
      const slot = (parent.inner as Inner).slotOf(page.first);
      assert(samePage((parent.inner as Inner).children[slot] ?? null, page.ref), 'a parent can find the page again');
      parent.loaded[slot] = null;
      parent.loadedCount--;
    }
    this.drop(page);
    if (parent !== null) this.cache.update(parent);
  }

  /** Returns the loaded leaf that covers `index`, or null. In that case `wanted` is set if a page must be loaded. */
  private find(index: number): CachedPage | null {
    assert(index >= 0 && index < INDEX_LIMIT, `block index out of range: ${index}`);
    this.wanted = null;
    let page = this.root;
    if (page === null) {
      if (this.rootRef !== null) this.miss(this.rootRef, null, 0);
      return null;
    }
    if (index >= spanOf(page.level)) return null;
    while (page.inner !== null) {
      const slot = page.inner.slotOf(index);
      const child: CachedPage | null = page.loaded[slot] as CachedPage | null;
      if (child === null) {
        const ref = page.inner.children[slot] as PageRef | null;
        if (ref !== null) this.miss(ref, page.level - 1, page.inner.firstOf(slot));
        return null;
      }
      page = child;
    }
    this.lastLeaf = page;
    this.cache.touch(page);
    return page;
  }

  private seek(page: CachedPage, index: number, partial: boolean): number {
    if (page.leaf !== null) {
      const from = Math.max(index - page.first, 0);
      const slot = partial ? page.leaf.nextPartial(from) : page.leaf.next(from);
      this.cache.touch(page);
      return slot === LEAF_FANOUT ? END : page.first + slot;
    }
    const inner = page.inner as Inner;
    for (let slot = Math.max(inner.slotOf(index), 0); slot < inner.children.length; slot++) {
      const child = page.loaded[slot] as CachedPage | null;
      if (child === null) {
        const ref = inner.children[slot] as PageRef | null;
        if (ref !== null) return this.miss(ref, page.level - 1, inner.firstOf(slot));
        continue;
      }
      const found = child.blocks === 0 ? END : this.seek(child, index, partial);
      if (found !== END) return found;
    }
    return END;
  }

  private miss(ref: PageRef, level: number | null, first: number): typeof MISSING {
    this.wanted = {
      generation: ref.generation,
      sequence: ref.sequence,
      checksum: ref.checksum,
      blocks: ref.blocks,
      level,
      first,
    };
    return MISSING;
  }

  private set(index: number, value: number, partial: BlockEntry | null, objectIndex = index): MissingPage | null {
    let page = this.find(index);
    if (page === null) {
      if (this.wanted !== null) return this.wanted;
      if (value === ABSENT) return null;
      page = this.makeLeaf(index);
    }
    const leaf = page.leaf as Leaf;
    const before = leaf.count;
    const changed =
      partial === null
        ? leaf.set(index - page.first, value, objectIndex)
        : leaf.setPartial(index - page.first, partial);
    if (changed) this.recordChange(page, leaf.count - before);
    return null;
  }

  /** Creates the leaf for `index` and its missing ancestors. No page on the path may be waiting to be loaded. */
  private makeLeaf(index: number): CachedPage {
    let level = this.root?.level ?? 0;
    while (index >= spanOf(level)) level++;
    assert(level <= MAX_LEVEL, 'an index below the limit has a level');
    let page = this.root;
    while (page === null || page.level < level) {
      const above = this.adopt(page === null ? newPage(level, 0) : new Inner(page.level + 1, 0), null, null);
      if (page !== null) {
        (above.inner as Inner).children[0] = page.ref;
        above.blocks = page.blocks;
        this.attach(above, page);
      }
      this.root = above;
      page = above;
    }
    while (page.inner !== null) {
      const slot: number = page.inner.slotOf(index);
      assert(
        page.loaded[slot] !== null || page.inner.children[slot] === null,
        'a leaf is created only where none is stored',
      );
      page = page.loaded[slot] ?? this.adopt(newPage(page.level - 1, page.inner.firstOf(slot)), null, page);
    }
    return page;
  }

  /** Adds a page to the map: either one loaded from `ref`, or a new one. */
  private adopt(decoded: Leaf | Inner, ref: PageRef | null, parent: CachedPage | null): CachedPage {
    const page = new CachedPage(this, decoded);
    page.ref = ref;
    page.blocks = ref?.blocks ?? 0;
    this.ownBytes += this.cache.recount(page);
    if (parent !== null) this.attach(parent, page);
    this.cache.update(page);
    return page;
  }

  private attach(parent: CachedPage, page: CachedPage): void {
    const slot = (parent.inner as Inner).slotOf(page.first);
    assert(parent.loaded[slot] === null, 'a page is loaded once');
    page.parent = parent;
    parent.loaded[slot] = page;
    parent.loadedCount++;
    this.cache.update(parent);
  }

  /** Accounts for a change in `page`, and marks it and its ancestors dirty. */
  private recordChange(page: CachedPage, growth: number): void {
    this.ownBytes += this.cache.recount(page);
    for (let at: CachedPage | null = page; at !== null; at = at.parent) {
      // A leaf counts its own entries; `blocks` of its ancestors tracks that count.
      at.blocks += growth;
      assert(at.blocks >= 0, 'the entry count of a page is not negative');
      if (at.dirty) continue;
      at.ref = null;
      this.cache.update(at);
      if (at.parent !== null) (at.parent.inner as Inner).children[(at.parent.inner as Inner).slotOf(at.first)] = null;
    }
  }

  private truncate(index: number): MissingPage | null {
    assert(index >= 0 && index <= INDEX_LIMIT, `block index out of range: ${index}`);
    if (index === 0) {
      if (this.root !== null) this.drop(this.root);
      this.root = null;
      this.rootRef = null;
      return null;
    }
    this.wanted = null;
    if (this.root === null) {
      if (this.rootRef !== null) this.miss(this.rootRef, null, 0);
      return this.wanted;
    }
    if (index >= spanOf(this.root.level)) return null;
    // The pages that `index` splits must be loaded. The pages after it are dropped unread.
    let page = this.root;
    while (page.inner !== null && index > page.first) {
      const slot: number = page.inner.slotOf(index);
      const first = page.inner.firstOf(slot);
      if (index === first) break;
      const child: CachedPage | null = page.loaded[slot] as CachedPage | null;
      const ref = page.inner.children[slot] as PageRef | null;
      if (child === null && ref !== null) {
        this.miss(ref, page.level - 1, first);
        return this.wanted;
      }
      if (child === null) break;
      page = child;
    }
    this.truncateFrom(this.root, index);
    return null;
  }

  /** Makes all entries of `page` from `index` on absent. `index` must be inside the page and not at its start. */
  private truncateFrom(page: CachedPage, index: number): void {
    if (page.leaf !== null) {
      const before = page.leaf.count;
      page.leaf.truncate(index - page.first);
      if (page.leaf.count !== before) this.recordChange(page, page.leaf.count - before);
      return;
    }
    const inner = page.inner as Inner;
    let slot = inner.slotOf(index);
    if (index > inner.firstOf(slot)) {
      const child = page.loaded[slot] as CachedPage | null;
      if (child !== null) this.truncateFrom(child, index);
      slot++;
    }
    let lost = 0;
    let changed = false;
    for (; slot < inner.children.length; slot++) {
      const child = page.loaded[slot] as CachedPage | null;
      const ref = inner.children[slot] as PageRef | null;
      if (child === null && ref === null) continue;
      lost += child?.blocks ?? ref?.blocks ?? 0;
      changed = true;
      inner.children[slot] = null;
      page.loaded[slot] = null;
      if (child === null) continue;
      page.loadedCount--;
      this.drop(child);
    }
    if (changed) this.recordChange(page, -lost);
  }

  private childAt(page: CachedPage, index: number): CachedPage | null {
    if (index >= page.first + spanOf(page.level)) return null;
    return page.loaded[(page.inner as Inner).slotOf(index)] ?? null;
  }

  /** Stops accounting for a page that has left the tree, and for its loaded descendants. */
  private drop(page: CachedPage): void {
    for (const child of page.loaded) if (child !== null) this.drop(child);
    if (this.lastLeaf === page) this.lastLeaf = null;
    this.ownBytes -= page.countedBytes;
    this.cache.remove(page);
  }
}

function newPage(level: number, first: number): Leaf | Inner {
  return level <= 0 ? new Leaf(first, 0, level) : new Inner(level, first);
}
