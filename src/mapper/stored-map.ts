/** The changes in the journal of a stored log, read without taking ownership. */
import type { Generation, PageRef, VolumeId } from '../base/index.ts';
import type { VolumeLog } from '../blocker/index.ts';
import type { BlockEntry } from './core/entry.ts';
import { applyGenerations, type LiveState, NO_GENERATIONS } from './core/live.ts';
import { recordedEntry } from './core/types.ts';
import { decodeLog } from './log-damage.ts';

export interface StoredJournal {
  /** Null without a checkpoint. */
  readonly checkpoint: { readonly root: PageRef | null } | null;
  readonly isOfTable: boolean;
  /** For each block index, its entry after replay. Null for a dropped block. */
  readonly blocks: ReadonlyMap<number, BlockEntry | null>;
  /** The checkpoint's blocks from this index on were dropped by a shrink. */
  readonly droppedFrom: number;
  /** The generations whose block objects the present or the next owner may write in place. */
  readonly liveGenerations: readonly Generation[];
}

/** Includes every intact record, flushed or not. Throws `corrupt`. */
export function storedJournal({ header, segments }: VolumeLog, volume: VolumeId): StoredJournal {
  const { checkpoint, replay } = decodeLog(
    { header, segments, isCacheLost: true },
    { volume, bootId: '', isSelfContained: true, expected: null },
  );
  const blocks = new Map<number, BlockEntry | null>();
  let droppedFrom = Number.POSITIVE_INFINITY;
  let live: LiveState = checkpoint?.header ?? NO_GENERATIONS;
  for (const change of replay.changes) {
    if (change.kind === 'naming' || change.kind === 'takeover') live = applyGenerations(live, change);
    else if (change.kind === 'absent') blocks.set(change.index, null);
    else if (change.kind === 'plain' || change.kind === 'partial') blocks.set(change.index, recordedEntry(change));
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
    liveGenerations: live.liveGenerations,
  };
}
