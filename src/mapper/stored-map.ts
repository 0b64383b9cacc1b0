/** The changes in the journal of a stored log, read without taking ownership. */
import type { Generation, PageRef, VolumeId } from '../base/index.ts';
import type { VolumeLog } from '../blocker/index.ts';
import { decodeLog } from './log-damage.ts';

export interface StoredJournal {
  /** Null without a checkpoint. */
  readonly checkpoint: { readonly root: PageRef | null } | null;
  readonly isOfTable: boolean;
  /**
   * For each block index, the generations of the block objects that it references after replay. Empty for a dropped
   * block.
   */
  readonly blocks: ReadonlyMap<number, readonly Generation[]>;
  /** The checkpoint's blocks from this index on were dropped by a shrink. */
  readonly droppedFrom: number;
}

/** Includes every intact record, flushed or not. Throws `corrupt`. */
export function storedJournal({ header, segments }: VolumeLog, volume: VolumeId): StoredJournal {
  const { checkpoint, replay } = decodeLog(
    { header, segments, isCacheLost: true },
    { volume, bootId: '', isSelfContained: true, expected: null },
  );
  const blocks = new Map<number, readonly Generation[]>();
  let droppedFrom = Number.POSITIVE_INFINITY;
  for (const change of replay.changes) {
    if (change.kind === 'absent') blocks.set(change.index, []);
    else if (change.kind === 'plain') blocks.set(change.index, [change.generation]);
    else if (change.kind === 'partial') blocks.set(change.index, [change.generation, change.base]);
    else if (change.kind === 'truncate') {
      droppedFrom = Math.min(droppedFrom, change.index);
      for (const index of blocks.keys()) if (index >= change.index) blocks.delete(index);
    }
  }
  return {
    checkpoint: checkpoint?.header ?? null,
    isOfTable: replay.changes.some(({ kind }) => kind === 'keys'),
    blocks,
    droppedFrom,
  };
}
