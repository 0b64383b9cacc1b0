/**
 * The cache of map pages for all maps of a process. Each tree has its own decoded pages, because it modifies them.
 * Stored pages are immutable, so all trees share one copy of their bytes: however many clones of an image are opened,
 * each page of its map is read once.
 */
import { BoundedMap, crc32, type PageRef } from '../base/index.ts';
import type { BlockStore } from '../blocker/index.ts';
import { LoadedPages } from './core/loaded-pages.ts';
import { LEAF_LIMIT_BYTES } from './core/page.ts';
import { DirtyBudget } from './dirty-budget.ts';

export interface PageLimits {
  /** Memory for decoded pages. Unwritten pages may exceed it. */
  readonly loadedBytes: number;
  /** Memory for unwritten pages; see `DirtyBudget`. */
  readonly dirtyBytes: number;
  /** Memory for encoded pages. */
  readonly storedBytes: number;
  /** The encoded size above which a checkpoint splits a leaf. */
  readonly leafBytes: number;
}

const DEFAULT_LIMITS: PageLimits = {
  loadedBytes: 64 << 20,
  dirtyBytes: 96 << 20,
  storedBytes: 32 << 20,
  leafBytes: LEAF_LIMIT_BYTES,
};
/** The share of `loadedBytes` that unwritten pages never take from clean ones, which every lookup needs. */
const CLEAN_SHARE = 1 / 4;
/** The memory of a cached page besides its bytes. The whole map of a small volume is smaller than this. */
export const ENTRY_BYTES = 350;

export class PageCache {
  readonly limits: PageLimits;
  readonly loaded = new LoadedPages();
  readonly dirty: DirtyBudget;
  /** Encoded pages. */
  private readonly stored: BoundedMap<string, Uint8Array>;
  private readonly inFlight = new Map<string, Promise<Uint8Array>>();

  constructor(limits: Partial<PageLimits> = {}) {
    this.limits = { ...DEFAULT_LIMITS, ...limits };
    this.dirty = new DirtyBudget(this.loaded, this.limits.dirtyBytes);
    this.stored = new BoundedMap(this.limits.storedBytes, (page) => page.byteLength + ENTRY_BYTES);
  }

  /** Memory of the cached encoded pages. */
  get bytes(): number {
    return this.stored.weight;
  }

  /**
   * Fails like `BlockStore.readPage`. The bytes are shared: the caller must not modify them, and must verify them when
   * it decodes them.
   */
  read(store: Pick<BlockStore, 'readPage'>, ref: PageRef): Promise<Uint8Array> {
    const key = `${ref.generation}/${ref.sequence}`;
    const known = this.stored.touch(key);
    if (known !== undefined) return Promise.resolve(known);
    const running = this.inFlight.get(key);
    if (running !== undefined) return running;
    const read = store
      .readPage(ref.generation, ref.sequence)
      .then((page) => {
        // Node reads a small file into a slice of its buffer pool, which would keep the whole pool allocated.
        const bytes = page.byteLength === page.buffer.byteLength ? page : new Uint8Array(page);
        // Do not cache a damaged page, because an operator may restore it.
        if (crc32(bytes) === ref.checksum) this.stored.set(key, bytes);
        return bytes;
      })
      .finally(() => this.inFlight.delete(key));
    this.inFlight.set(key, read);
    return read;
  }

  /** Like `read`, for a page that is needed only once: it displaces no other page. */
  async readOnce(store: Pick<BlockStore, 'readPage'>, ref: PageRef): Promise<Uint8Array> {
    return this.stored.get(`${ref.generation}/${ref.sequence}`) ?? store.readPage(ref.generation, ref.sequence);
  }

  /** Evicts decoded pages above the limit, as far as possible. */
  shrink(): void {
    const { loaded, limits } = this;
    loaded.evict(Math.max(limits.loadedBytes, loaded.unwrittenBytes + limits.loadedBytes * CLEAN_SHARE));
  }
}
