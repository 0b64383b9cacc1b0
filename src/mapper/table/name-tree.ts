/** The names of a table as its last fold has left them: pages in the store, read when they are needed. */
import { ArchipelagoError, type PageRef } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import type { PageCache } from '../page-cache.ts';
import { type BloomFilter, hashOf } from './core/bloom-filter.ts';
import type { ByteString } from './core/byte-string.ts';
import type { NameChange } from './core/change.ts';
import { DAMAGE_HINT, TablePage } from './core/page.ts';

/** About 10 MiB, for four million names. Beyond that the oldest goes, and its leaf is read again. */
const MOST_FILTERS = 16_384;
/** Few, since a list with a delimiter may want a single one. */
const ROWS_AT_ONCE = 16;

/** Pages never change, so this holds from one root to the next. */
interface KnownPages {
  /** By their bytes, for as long as the cache has these. */
  readonly pages: WeakMap<Uint8Array, TablePage>;
  /** Of leaves that were read or written. */
  readonly filters: Map<string, BloomFilter>;
}

/** A leaf, and which names belong into it. */
export interface FoundLeaf {
  /** Null where the table is empty. */
  readonly page: TablePage | null;
  /** The empty string at the beginning of the table. */
  readonly from: ByteString;
  /** Null at the end of the table. */
  readonly to: ByteString | null;
}

export class NameTree {
  readonly root: PageRef | null;
  private readonly store: Pick<BlockStore, 'readPage'>;
  private readonly cache: PageCache;
  private readonly known: KnownPages;

  constructor(
    store: Pick<BlockStore, 'readPage'>,
    cache: PageCache,
    root: PageRef | null,
    known: KnownPages = { pages: new WeakMap(), filters: new Map() },
  ) {
    this.store = store;
    this.cache = cache;
    this.root = root;
    this.known = known;
  }

  /** As it is from another root on. */
  at(root: PageRef | null): NameTree {
    return new NameTree(this.store, this.cache, root, this.known);
  }

  /** Fails with `corrupt` where the page is damaged or missing. */
  async page(ref: PageRef): Promise<TablePage> {
    const bytes = await this.cache.read(this.store, ref).catch(missingAsCorrupt);
    let page = this.known.pages.get(bytes);
    if (page === undefined) {
      page = new TablePage(ref, bytes);
      this.known.pages.set(bytes, page);
    }
    return page;
  }

  /** Most who ask bring a new name, for which no leaf is read. */
  async find(key: ByteString): Promise<ByteString | null> {
    for (let ref = this.root; ref !== null; ) {
      const filter = this.known.filters.get(filterKey(ref));
      if (filter?.mayHave(hashOf(key)) === false) break;
      const page = await this.page(ref);
      if (page.level === 0) {
        if (filter === undefined) this.learn(ref, page);
        const row = page.lowerBound(key);
        return row < page.count && page.key(row) === key ? page.cell(row) : null;
      }
      ref = page.child(page.rowFor(key));
    }
    return null;
  }

  /** Remembers which names a leaf has, in a hundredth of its bytes. */
  learn(ref: PageRef, page: TablePage): void {
    const { filters } = this.known;
    if (page.level === 0) filters.set(filterKey(ref), page.filter());
    if (filters.size > MOST_FILTERS) filters.delete(filters.keys().next().value!);
  }

  /** The leaf into which `key` belongs. */
  leafOf(key: ByteString): Promise<FoundLeaf> {
    return this.leaf((page) => page.rowFor(key));
  }

  /** The last leaf that begins before `key`. */
  leafBefore(key: ByteString): Promise<FoundLeaf> {
    return this.leaf((page) => Math.max(0, page.lowerBound(key) - 1));
  }

  /** Whether the path to `key` leads through `wanted`, which is not read. */
  async leadsTo(wanted: PageRef, key: ByteString): Promise<boolean> {
    for (let ref = this.root; ref !== null; ) {
      if (filterKey(ref) === filterKey(wanted)) return true;
      const page = await this.page(ref);
      ref = page.level === 0 ? null : page.child(page.rowFor(key));
    }
    return false;
  }

  private async leaf(choose: (page: TablePage) => number): Promise<FoundLeaf> {
    let from: ByteString = '';
    let to: ByteString | null = null;
    if (this.root === null) return { page: null, from, to };
    for (let page = await this.page(this.root); ; ) {
      if (page.level === 0) return { page, from, to };
      const row = choose(page);
      if (row > 0) from = page.key(row);
      if (row + 1 < page.count) to = page.key(row + 1);
      page = await this.page(page.child(row));
    }
  }
}

/** `not-found` would pass for an absent object. */
function missingAsCorrupt(error: unknown): never {
  if (!(error instanceof ArchipelagoError && error.code === 'not-found')) throw error;
  throw new ArchipelagoError('corrupt', `the object index is damaged: ${error.message}`, {
    cause: error,
    hint: DAMAGE_HINT,
  });
}

const filterKey = ({ generation, sequence }: PageRef) => `${generation}/${sequence}`;

/** The names of a leaf from `from` on and before `to`. */
export function* rowsOf(
  page: TablePage | null,
  from: ByteString,
  to: ByteString,
  order: 'ascending' | 'descending',
): Generator<NameChange> {
  if (page === null) return;
  const [first, end] = [page.lowerBound(from), page.lowerBound(to)];
  if (order === 'ascending')
    for (let row = first; row < end; row += ROWS_AT_ONCE) yield* page.rows(row, Math.min(end, row + ROWS_AT_ONCE));
  else
    for (let row = end; row > first; row -= ROWS_AT_ONCE)
      yield* page.rows(Math.max(first, row - ROWS_AT_ONCE), row).reverse();
}
