/** The keys of a table as of its last checkpoint: pages in the store, read on demand. */
import { ArchipelagoError, BoundedMap, type ErrorCode, type PageRef } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import type { PageCache } from '../page-cache.ts';
import { type BloomFilter, hashOf } from './core/bloom-filter.ts';
import type { ByteString } from './core/byte-string.ts';
import type { KeyChange } from './core/change.ts';
import { DAMAGE_HINT, TablePage } from './core/page.ts';

/** About 100 MiB, for twenty million keys. Beyond that the oldest filter is evicted, and its leaf is read again. */
const MAX_FILTERS = 200_000;
/** Small, because a listing with a delimiter may need only one row. */
const ROWS_AT_ONCE = 16;

/** Pages are immutable, so these caches stay valid from one root to the next. */
interface PageCaches {
  /** Keyed by the stored bytes, so an entry lives as long as the page cache holds them. */
  readonly pages: WeakMap<Uint8Array, TablePage>;
  /** Bloom filters of leaves that were read or written. */
  readonly filters: BoundedMap<string, BloomFilter>;
}

/** A leaf and the key range that it covers. */
export interface LeafRange {
  /** Null if the table is empty. */
  readonly page: TablePage | null;
  /** The empty string at the start of the table. */
  readonly from: ByteString;
  /** Null at the end of the table. */
  readonly to: ByteString | null;
}

/** The error of a scan that has reached a damaged page, with the keys that the page covers. */
export class DamagedRange extends ArchipelagoError {
  readonly range: LeafRange;

  constructor(cause: ArchipelagoError, range: LeafRange) {
    super('corrupt', cause.message, { cause, hint: cause.hint ?? DAMAGE_HINT });
    this.range = range;
  }
}

export class KeyTree {
  readonly root: PageRef | null;
  private readonly store: Pick<BlockStore, 'readPage'>;
  private readonly cache: PageCache;
  private readonly known: PageCaches;

  constructor(
    store: Pick<BlockStore, 'readPage'>,
    cache: PageCache,
    root: PageRef | null,
    known: PageCaches = { pages: new WeakMap(), filters: new BoundedMap(MAX_FILTERS) },
  ) {
    this.store = store;
    this.cache = cache;
    this.root = root;
    this.known = known;
  }

  /** Returns the tree at another root, with the same caches. `replaced` lists leaves that the new tree lacks. */
  at(root: PageRef | null, replaced: readonly PageRef[] = []): KeyTree {
    for (const leaf of replaced) this.known.filters.delete(filterKey(leaf));
    return new KeyTree(this.store, this.cache, root, this.known);
  }

  /** Fails with `corrupt` if the page is damaged, missing or unreadable. */
  async page(ref: PageRef): Promise<TablePage> {
    const bytes = await this.cache.read(this.store, ref).catch((error) => this.readAgain(ref, error));
    let page = this.known.pages.get(bytes);
    if (page === undefined) {
      page = new TablePage(ref, bytes);
      this.known.pages.set(bytes, page);
    }
    return page;
  }

  /** Like `page`, for a leaf that a checkpoint is about to replace. */
  async pageOnce(ref: PageRef): Promise<TablePage> {
    return new TablePage(ref, await this.cache.readOnce(this.store, ref).catch((error) => this.readAgain(ref, error)));
  }

  /** An I/O error is damage of one page only if it recurs while the store still reads the root. */
  private async readAgain(ref: PageRef, error: unknown): Promise<Uint8Array> {
    if (!hasCode(error, 'io-error') || this.root === null) throw isLost(error) ? damaged(error) : error;
    await this.store.readPage(this.root.generation, this.root.sequence).catch(() => Promise.reject(error));
    return this.cache.readOnce(this.store, ref).catch((again: unknown) => {
      throw hasCode(again, 'io-error') || isLost(again) ? damaged(again) : again;
    });
  }

  /**
   * Returns the cell of a key, or null. Most lookups are for new keys, for which the Bloom filter avoids reading the
   * leaf.
   */
  async find(key: ByteString): Promise<ByteString | null> {
    for (let ref = this.root; ref !== null; ) {
      const filter = this.known.filters.get(filterKey(ref));
      if (filter?.mayHave(hashOf(key)) === false) break;
      const page = await this.page(ref);
      if (page.level === 0) {
        if (filter === undefined) this.cacheFilter(ref, page.filter());
        const row = page.lowerBound(key);
        return row < page.count && page.key(row) === key ? page.cell(row) : null;
      }
      ref = page.child(page.rowFor(key));
    }
    return null;
  }

  /** Caches the Bloom filter of a leaf, which is about 1% of the leaf's size. */
  cacheFilter(ref: PageRef, filter: BloomFilter): void {
    this.known.filters.set(filterKey(ref), filter);
  }

  /**
   * Returns the cached Bloom filter of a leaf after adding keys to it, or null if there is none with enough space. The
   * filter stays valid for that leaf, because additional keys cause only false positives.
   */
  extendFilter(ref: PageRef, keys: readonly ByteString[]): BloomFilter | null {
    const filter = this.known.filters.get(filterKey(ref));
    if (filter === undefined || filter.spareKeys < keys.length) return null;
    for (const key of keys) filter.add(hashOf(key));
    return filter;
  }

  /** Returns the leaf that covers `key`. */
  leafOf(key: ByteString): Promise<LeafRange> {
    return this.leaf((page) => page.rowFor(key));
  }

  /** Returns the last leaf that starts before `key`. */
  leafBefore(key: ByteString): Promise<LeafRange> {
    return this.leaf((page) => Math.max(0, page.lowerBound(key) - 1));
  }

  /** Returns true if the path to `key` includes `wanted`. Does not read that page. */
  async leadsTo(wanted: PageRef, key: ByteString): Promise<boolean> {
    for (let ref = this.root; ref !== null; ) {
      if (filterKey(ref) === filterKey(wanted)) return true;
      const page = await this.page(ref);
      ref = page.level === 0 ? null : page.child(page.rowFor(key));
    }
    return false;
  }

  private async leaf(choose: (page: TablePage) => number): Promise<LeafRange> {
    let from: ByteString = '';
    let to: ByteString | null = null;
    if (this.root === null) return { page: null, from, to };
    for (let page = await this.page(this.root); ; ) {
      if (page.level === 0) return { page, from, to };
      const row = choose(page);
      if (row > 0) from = page.key(row);
      if (row + 1 < page.count) to = page.key(row + 1);
      try {
        page = await this.page(page.child(row));
      } catch (error) {
        const isDamage = error instanceof ArchipelagoError && error.code === 'corrupt';
        throw isDamage ? new DamagedRange(error, { page: null, from, to }) : error;
      }
    }
  }
}

const hasCode = (error: unknown, code: ErrorCode): boolean => error instanceof ArchipelagoError && error.code === code;
/** An encrypted store reports a page that fails its authentication as `corrupt`. */
const isLost = (error: unknown): boolean => hasCode(error, 'not-found') || hasCode(error, 'corrupt');

/** A client would take `not-found` to mean that its object does not exist. */
function damaged(error: unknown): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the object index is damaged: ${(error as Error).message}`, {
    cause: error,
    hint: DAMAGE_HINT,
  });
}

const filterKey = ({ generation, sequence }: PageRef) => `${generation}/${sequence}`;

/** Yields the rows of a leaf from `from` (inclusive) to `to` (exclusive). */
export function* rowsOf(
  page: TablePage | null,
  from: ByteString,
  to: ByteString,
  order: 'ascending' | 'descending',
): Generator<KeyChange> {
  if (page === null) return;
  const [first, end] = [page.lowerBound(from), page.lowerBound(to)];
  if (order === 'ascending')
    for (let row = first; row < end; row += ROWS_AT_ONCE) yield* page.rows(row, Math.min(end, row + ROWS_AT_ONCE));
  else
    for (let row = end; row > first; row -= ROWS_AT_ONCE)
      yield* page.rows(Math.max(first, row - ROWS_AT_ONCE), row).reverse();
}
