/**
 * A map tree whose pages are read from the store on demand. Concurrent requests for a page share one read. The cache
 * shrinks only when a lookup has ended: otherwise concurrent lookups could evict each other's paths forever.
 */
import { ArchipelagoError, forEachBounded, type Generation, type PageRef } from '../base/index.ts';
import type { BlockStore } from '../blocker/index.ts';
import { BlockMap, MISSING, type MissingPage } from './core/block-map.ts';
import type { Checkpoint } from './core/checkpoint.ts';
import { type BlockEntry, refersTo } from './core/entry.ts';
import { LEAF_FANOUT } from './core/leaf.ts';
import { spanOf } from './core/levels.ts';
import { samePage } from './core/page.ts';
import { type EntryChange, type LoggedChange, recordedEntry } from './core/types.ts';
import type { ContentChange, LogContent } from './open-log-types.ts';
import type { PageCache } from './page-cache.ts';

/** Covers a 2 TiB volume with 4 MiB blocks. */
const MAX_PRELOADED = 512;
const MAX_PRELOADED_BYTES = 16 << 20;
/** Concurrent page reads during a preload; few, so that other I/O is not delayed. */
const PRELOADS = 2;
/** Concurrent page reads for a replay, which guests wait for. */
const REPLAY_LOADS = 16;
/** Blocks that one part of a split leaf covers. */
const PART_BLOCKS = spanOf(-1);

/**
 * Returns the preloaded tree if it has this root: pages are immutable, so it matches the store. Otherwise closes it and
 * returns a new tree.
 */
export function warmTree(
  { blockStore, cache, warm }: { blockStore: BlockStore; cache: PageCache; warm?: PagedTree | null },
  root: PageRef | null,
): PagedTree {
  if (warm?.isOf(root)) return warm;
  warm?.close();
  return new PagedTree(blockStore, root, cache);
}

export class PagedTree implements LogContent<EntryChange> {
  readonly checkpointAfterBytes = 1 << 20;
  /** A few hundred changes. A snapshot point checkpoints them itself, and the next owner can replay them. */
  readonly smallJournalBytes = 16 << 10;
  readonly pageWrites = 8;
  readonly isOrdered = false;
  /** Blocks are not synced until a flush. */
  readonly isSelfContained = false;
  readonly tree: BlockMap;
  private readonly store: BlockStore;
  private readonly cache: PageCache;
  private readonly root: PageRef | null;
  private readonly loads = new Map<string, Promise<void>>();
  /** The number of changes that have dropped a block object: so far, at the last checkpoint, and at the stored one. */
  private readonly drops = { applied: 0, captured: 0, stored: 0 };
  private isClosed = false;

  /** `cache` is shared by all trees of the process. */
  constructor(store: BlockStore, root: PageRef | null, cache: PageCache) {
    this.store = store;
    this.cache = cache;
    this.root = root;
    this.tree = new BlockMap(root, cache.loaded);
  }

  /** Returns true if this tree was opened at `root`. */
  isOf(root: PageRef | null): boolean {
    return samePage(this.root, root);
  }

  /** Opens another map of the same store. The caller must close it. */
  openOther(root: PageRef): PagedTree {
    return new PagedTree(this.store, root, this.cache);
  }

  /** Releases all pages. Lookups fail from now on, including those in flight. */
  close(): void {
    this.isClosed = true;
    this.tree.close();
  }

  /** Loads the pages for the first `blocks` blocks, within limits. Stops early if a page cannot be read. */
  preload(blocks: number): Promise<void> {
    const length = Math.min(Math.ceil(blocks / LEAF_FANOUT), MAX_PRELOADED);
    const starts = Array.from({ length }, (_, leaf) => leaf * LEAF_FANOUT);
    let loads = 0;
    return forEachBounded(starts, PRELOADS, async (start) => {
      for (let index = start; index < start + LEAF_FANOUT; index += PART_BLOCKS) {
        if (this.tree.generationOf(index) !== MISSING) continue;
        if (++loads > MAX_PRELOADED || this.tree.bytes >= MAX_PRELOADED_BYTES) return;
        await this.load(index);
      }
    });
  }

  async prefetch(changes: readonly LoggedChange[]): Promise<void> {
    const missing = new Map<number, number>();
    for (const change of changes) {
      if (change.kind !== 'plain' && change.kind !== 'partial' && change.kind !== 'absent') continue;
      const { index } = change;
      if (this.tree.generationOf(index) === MISSING) missing.set(Math.floor(index / PART_BLOCKS), index);
    }
    if (missing.size < 2) return;
    // The replay reports the error if it needs the page. After a truncation it may not.
    await forEachBounded(missing.values(), REPLAY_LOADS, (index) => this.load(index)).catch(() => undefined);
  }

  /** Number of entries that are not absent. */
  get blocks(): number {
    return this.tree.blocks;
  }

  /** True if the stored checkpoint or the journal refers to a block object that the map has dropped since. */
  get hasDroppedBlocks(): boolean {
    return this.drops.applied > this.drops.stored;
  }

  /** Returns the generation of a block's object, 0 for none, `PARTIAL`, or `MISSING` (then call `load` first). */
  generationOf(index: number): number {
    return this.tree.generationOf(index);
  }

  /** Returns the index of the block object whose generation `generationOf` has just returned. */
  objectIndexOf(index: number): number {
    return this.tree.objectIndexOf(index);
  }

  /** Returns the entry of a block, or null if it is absent. `generationOf` must not be `MISSING`. */
  entryOf(index: number): BlockEntry | null {
    return this.tree.entryOf(index);
  }

  /** Loads the pages on the path to `index`. Fails with `corrupt` if a page is damaged or missing. */
  async load(index: number): Promise<void> {
    while (this.tree.generationOf(index) === MISSING) await this.loadPage(this.tree.missing(index));
    this.cache.shrink();
  }

  /** Returns the next entry at or after `index` that is not absent, or `END`. */
  async nextAllocated(index: number): Promise<number> {
    let next = this.tree.nextAllocated(index);
    for (; next === MISSING; next = this.tree.nextAllocated(index)) await this.loadPage(this.tree.nextMissing(index));
    this.cache.shrink();
    return next;
  }

  /** Returns the next partial block at or after `index`, `END`, or `MISSING` (then call `loadNextPartial` first). */
  nextPartial(index: number): number {
    return this.tree.nextPartial(index);
  }

  /**
   * Loads the next leaf that may have a partial block. Resolves to the index at which the search must continue, because
   * the leaves before it may not all fit into the cache.
   */
  async loadNextPartial(index: number): Promise<number> {
    if (this.tree.nextPartial(index) !== MISSING) return index;
    const next = Math.max(index, this.tree.nextMissing(index, true).first);
    await this.load(next);
    return next;
  }

  takes(change: ContentChange): change is EntryChange {
    return change.kind !== 'keys';
  }

  admits(change: EntryChange): boolean {
    return this.cache.dirty.admits(change, this.tree.unwrittenBytes);
  }

  /** Returns false if a page is not loaded; the caller then uses `apply`. */
  applyNow(change: EntryChange): boolean {
    return this.applyToTree(change) === null;
  }

  checkpoint(generation: Generation, firstSequence: number): Checkpoint {
    this.drops.captured = this.drops.applied;
    return this.tree.checkpoint(generation, firstSequence, this.cache.limits.leafBytes);
  }

  written(checkpoint: Checkpoint): void {
    this.drops.stored = this.drops.captured;
    this.tree.written(checkpoint);
    this.cache.shrink();
  }

  /** Applies a change, loading the pages that it needs. */
  async apply(change: EntryChange): Promise<void> {
    for (let missing = this.applyToTree(change); missing !== null; missing = this.applyToTree(change))
      await this.loadPage(missing);
    this.cache.shrink();
  }

  private applyToTree(change: EntryChange): MissingPage | null {
    const { blocks } = this.tree;
    const replaces = this.replacesObject(change);
    const missing = this.tree.apply(change);
    if (missing === null && (replaces || this.tree.blocks < blocks)) this.drops.applied++;
    this.cache.dirty.reclaim();
    return missing;
  }

  /** Returns true if the new entry lacks a block object of the present one. */
  private replacesObject(change: EntryChange): boolean {
    if (change.kind !== 'plain' && change.kind !== 'partial') return false;
    const present = this.tree.generationOf(change.index) === MISSING ? null : this.tree.entryOf(change.index);
    if (present === null) return false;
    const entry = recordedEntry(change);
    return present.sources.some((source) => source.generation !== 0 && !refersTo(entry, source));
  }

  private loadPage(ref: MissingPage): Promise<void> {
    if (this.isClosed) return Promise.reject(new ArchipelagoError('stale-epoch', 'the map is no longer open here'));
    const key = `${ref.generation}/${ref.sequence}`;
    const under = this.loads.get(key);
    if (under !== undefined) return under;
    const load = this.cache
      .read(this.store, ref)
      .then((bytes) => this.tree.install(ref, bytes), missingAsCorrupt)
      .finally(() => this.loads.delete(key));
    this.loads.set(key, load);
    return load;
  }
}

/**
 * A client would take `not-found` to mean that its volume or object does not exist. An encrypted store reports a page
 * that fails its authentication as `corrupt`, without a remedy.
 */
function missingAsCorrupt(error: unknown): never {
  if (!(error instanceof ArchipelagoError && (error.code === 'not-found' || error.code === 'corrupt'))) throw error;
  const state = error.code === 'corrupt' ? 'damaged' : 'missing';
  throw new ArchipelagoError('corrupt', `the map refers to a ${state} page: ${error.message}`, {
    cause: error,
    hint: 'put the page back into the store; see "Damaged map" in docs/guides/disaster-recovery.md',
  });
}
