/** The map of a volume that this node owns, from block index to block object. A log records its changes. */
import type { PageRef } from '../base/index.ts';
import type { BlockStore } from '../blocker/index.ts';
import type { EntryChange } from './core/types.ts';
import type { BudgetedMap, DirtyBudget } from './dirty-budget.ts';
import { findLog, OpenLog } from './open-log.ts';
import type { OpenLogOptions, RecoveredLog } from './open-log-types.ts';
import type { PageCache } from './page-cache.ts';
import { type PagedTree, warmTree } from './paged-tree.ts';

/** A snapshot point encodes this much while I/O is paused, and the next owner loads it for replay. */
const FEW_DIRTY_BYTES = 1 << 20;

export interface OpenMapOptions extends OpenLogOptions {
  readonly blockStore: BlockStore;
  /** Preloaded pages. The map takes ownership of them. */
  readonly warm?: PagedTree | null;
  /** The process-wide cache, which bounds the memory of the pages of all maps. */
  readonly cache: PageCache;
}

export class OpenMap extends OpenLog<EntryChange> implements BudgetedMap {
  readonly pages: PagedTree;
  protected readonly hasRegions = true;
  private readonly budget: DirtyBudget;

  private constructor(options: OpenMapOptions, found: RecoveredLog) {
    const pages = warmTree(options, found.header.root);
    super(options, found, pages);
    this.pages = pages;
    this.budget = options.cache.dirty;
  }

  /** Replays the header and journal that the takeover found. Fails with `corrupt` rather than guess. */
  static async open(options: OpenMapOptions): Promise<OpenMap> {
    let map: OpenMap | null = null;
    try {
      const found = findLog(options);
      map = new OpenMap(options, found);
      await map.begin(found);
      map.budget.maps.add(map);
      return map;
    } catch (error) {
      (map?.pages ?? options.warm)?.close();
      throw error;
    }
  }

  /** The root, while the map equals a snapshot. A root from before the last snapshot point has no live objects. */
  get snapshotRoot(): PageRef | null {
    const root = this.pages.tree.hasDirty ? null : this.pages.tree.cleanRoot;
    return root === null || this.isLive(root.generation) ? null : root;
  }

  get reclaimableBytes(): number {
    return this.mayStartCheckpoint ? this.pages.tree.unwrittenBytes : 0;
  }

  protected override get hasFewChanges(): boolean {
    return super.hasFewChanges && this.pages.tree.unwrittenBytes <= FEW_DIRTY_BYTES;
  }

  /** Also releases the pages, because the cache cannot evict dirty ones. */
  override async close(): Promise<void> {
    this.budget.maps.delete(this);
    try {
      await super.close();
    } finally {
      this.pages.close();
    }
  }
}
