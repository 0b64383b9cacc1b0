/**
 * Decoded map pages in memory. All maps of a process share this cache, so a single limit bounds them. The LRU list
 * holds only pages that can be evicted at any time: clean, durable and without loaded children. The ancestors of a
 * dirty page are dirty, so they are not in the list either.
 */
import { assert, type PageRef } from '../../base/index.ts';
import { Leaf } from './leaf.ts';
import type { Inner } from './page.ts';

/** Estimated memory of an inner page: two arrays of its fan-out, and its references. */
const INNER_BYTES = 512;
const SLOT_BYTES = 16;
const CHILD_REF_BYTES = 72;

/** The map that holds a page and must drop it on eviction. */
export interface PageHolder {
  /** The holder's share of `LoadedPages.unwrittenBytes`, which the cache maintains. */
  unwrittenBytes: number;
  forget(page: CachedPage): void;
}

/** A page in memory and its position in the tree. */
export class CachedPage {
  readonly holder: PageHolder;
  /** Exactly one of `leaf` and `inner` is set. */
  readonly leaf: Leaf | null;
  readonly inner: Inner | null;
  readonly first: number;
  readonly level: number;
  parent: CachedPage | null = null;
  /** The reference to the stored page; null while the page is dirty. */
  ref: PageRef | null = null;
  /** Current number of entries in the subtree that are not absent. */
  blocks = 0;
  /** The loaded children of an inner page, by slot. A dirty child has no reference in `inner.children`. */
  readonly loaded: (CachedPage | null)[];
  loadedCount = 0;
  /**
   * Number of checkpoints whose copy of this page is not yet known to be in the store. Until then it exists only in
   * memory.
   */
  pins = 0;
  /** The size that `LoadedPages` has accounted for this page. */
  countedBytes = 0;
  /** The part of it that is accounted as unwritten: all or nothing. */
  unwrittenBytes = 0;
  listed = false;
  older: CachedPage | null = null;
  newer: CachedPage | null = null;

  constructor(holder: PageHolder, page: Leaf | Inner) {
    this.holder = holder;
    this.leaf = page instanceof Leaf ? page : null;
    this.inner = page instanceof Leaf ? null : page;
    this.first = page.first;
    this.level = page.level;
    this.loaded = this.inner === null ? [] : new Array<CachedPage | null>(this.inner.children.length).fill(null);
  }

  get dirty(): boolean {
    return this.ref === null;
  }

  /** Returns the estimated memory use. */
  measure(): number {
    if (this.leaf !== null) return this.leaf.bytes;
    let references = 0;
    for (const child of (this.inner as Inner).children) if (child !== null) references++;
    return INNER_BYTES + this.loaded.length * SLOT_BYTES + references * CHILD_REF_BYTES;
  }
}

export class LoadedPages {
  private total = 0;
  private unwritten = 0;
  private oldest: CachedPage | null = null;
  private newest: CachedPage | null = null;

  /** Memory in use by all pages, including dirty ones. */
  get bytes(): number {
    return this.total;
  }

  /** Memory in use by the pages that only a checkpoint can free: dirty and pinned ones. */
  get unwrittenBytes(): number {
    return this.unwritten;
  }

  /** Updates the accounted size of a page after it was loaded or changed. Returns the increase. */
  recount(page: CachedPage): number {
    const bytes = page.measure();
    const growth = bytes - page.countedBytes;
    page.countedBytes = bytes;
    this.total += growth;
    this.recountUnwritten(page);
    return growth;
  }

  /** Makes the page the most recently used if it can be evicted; otherwise removes it from the LRU list. */
  update(page: CachedPage): void {
    this.unlink(page);
    this.recountUnwritten(page);
    if (page.dirty || page.pins > 0 || page.loadedCount > 0) return;
    page.listed = true;
    page.older = this.newest;
    if (this.newest === null) this.oldest = page;
    else this.newest.newer = page;
    this.newest = page;
  }

  /** Marks a page as recently used. */
  touch(page: CachedPage): void {
    if (page.listed && page !== this.newest) this.update(page);
  }

  /** Stops accounting for a page that its holder has dropped. */
  remove(page: CachedPage): void {
    this.unlink(page);
    this.total -= page.countedBytes;
    page.countedBytes = 0;
    this.recountUnwritten(page);
    assert(this.total >= 0, 'the size of the cached pages is not negative');
  }

  /**
   * Evicts the least recently used pages until at most `targetBytes` are in use or no page can be evicted. Returns the
   * memory in use.
   */
  evict(targetBytes: number): number {
    while (this.total > targetBytes && this.oldest !== null) {
      const page = this.oldest;
      page.holder.forget(page);
      assert(!page.listed, 'an evicted page is not in the LRU list');
    }
    return this.total;
  }

  private recountUnwritten(page: CachedPage): void {
    const growth = (page.dirty || page.pins > 0 ? page.countedBytes : 0) - page.unwrittenBytes;
    page.unwrittenBytes += growth;
    page.holder.unwrittenBytes += growth;
    this.unwritten += growth;
  }

  private unlink(page: CachedPage): void {
    if (!page.listed) return;
    if (page.older === null) this.oldest = page.newer;
    else page.older.newer = page.newer;
    if (page.newer === null) this.newest = page.older;
    else page.newer.older = page.older;
    page.listed = false;
    page.older = null;
    page.newer = null;
  }
}
