/** The map of a volume that this node owns: which object holds each block. Its changes are in a log. */
import type { BlockStore } from '../blocker/index.ts';
import type { EntryChange } from './core/types.ts';
import { findLog, OpenLog } from './open-log.ts';
import type { FoundLog, OpenLogOptions } from './open-log-types.ts';
import type { PageCache } from './page-cache.ts';
import { type PagedTree, warmTree } from './paged-tree.ts';

export interface OpenMapOptions extends OpenLogOptions {
  readonly blockStore: BlockStore;
  /** Pages that were loaded in advance; they belong to the map from then on. */
  readonly warm?: PagedTree | null;
  /** Of the process: bounds the memory that the pages of all its maps take. */
  readonly cache: PageCache;
}

export class OpenMap extends OpenLog<EntryChange> {
  readonly pages: PagedTree;

  private constructor(options: OpenMapOptions, found: FoundLog) {
    const pages = warmTree(options, found.header.root);
    super(options, found, pages);
    this.pages = pages;
  }

  /** Reads header and journal as the takeover found them. Fails with `corrupt` rather than guess. */
  static async open(options: OpenMapOptions): Promise<OpenMap> {
    const found = findLog(options);
    const map = new OpenMap(options, found);
    await map.begin(found);
    return map;
  }
}
