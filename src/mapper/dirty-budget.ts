/**
 * Bounds the unwritten map pages of a process, which the cache cannot evict. The length of a journal is no such bound:
 * a record of a few bytes can dirty a whole page, and a checkpoint can fail.
 */
import type { LoadedPages } from './core/loaded-pages.ts';
import type { EntryChange } from './core/types.ts';

/** The share of the limit that each map may always use, so that another map's failing checkpoints do not stop it. */
const GUARANTEED_SHARE = 1 / 512;

/** A map that this process owns. */
export interface BudgetedMap {
  /** The memory that a checkpoint would free; 0 if none may start now. */
  readonly reclaimableBytes: number;
  scheduleCheckpoint(): void;
}

export class DirtyBudget {
  readonly maps = new Set<BudgetedMap>();
  private readonly pages: LoadedPages;
  private readonly limitBytes: number;

  constructor(pages: LoadedPages, limitBytes: number) {
    this.pages = pages;
    this.limitBytes = limitBytes;
  }

  /** Returns false if a map that has `unwrittenBytes` must finish a checkpoint before this change. */
  admits({ kind }: EntryChange, unwrittenBytes: number): boolean {
    // Discards and shrinks free the space that a checkpoint may lack.
    const limitBytes = kind === 'absent' || kind === 'truncate' ? 2 * this.limitBytes : this.limitBytes;
    return this.pages.unwrittenBytes <= limitBytes || unwrittenBytes <= limitBytes * GUARANTEED_SHARE;
  }

  /** From half of the limit on, checkpoints the map that frees the most. That may be an idle one. */
  reclaim(): void {
    if (this.pages.unwrittenBytes <= this.limitBytes / 2) return;
    let largest: BudgetedMap | null = null;
    let totalBytes = 0;
    for (const map of this.maps) {
      totalBytes += map.reclaimableBytes;
      if (map.reclaimableBytes > (largest?.reclaimableBytes ?? 0)) largest = map;
    }
    if (totalBytes > this.limitBytes / 2) largest?.scheduleCheckpoint();
  }
}
