/** What the scenarios share to reach aged blocks with little data, and the counters that prove that they do. */

import type { Clock, Prng } from '../../src/base/index.ts';
import { hasBitmapForm, MAX_SOURCES, PageCache } from '../../src/mapper/index.ts';
import { ReadAheadBudget } from '../../src/volume/index.ts';
import type { Block } from '../../src/volume/serving/block.ts';
import type { MergeCandidate } from '../../src/volume/serving/merge-candidates.ts';
import type { ServedVolume } from '../../src/volume/serving/served-volume.ts';
import type { Volumes } from '../../src/volume/volumes.ts';
import type { OldGenerations } from '../fixtures/old-volume.ts';

/** A leaf splits once a block has a few extents. */
export const TINY_LEAVES = { leafBytes: 64 };
const PAGE_FORM_OFFSET = 7;
const SPLIT_LEAF_FORM = 2;

/** Must precede the first use of a volume. */
export function useTinyLeaves(volumes: Volumes): void {
  Object.assign(volumes['context'], { pageCache: new PageCache(TINY_LEAVES) });
}

/** Four sectors make a stream, and a few streams exhaust the memory. */
export function smallReadAheadBudget(clock: Clock): ReadAheadBudget {
  const sizes = { minPrefetchBytes: 1024, maxPrefetchBytes: 16 << 10, maxWindowBytes: 32 << 10 };
  return new ReadAheadBudget(clock, 48 << 10, sizes);
}

/** Returns true while a first write holds the block in order to copy some of its eight sources. */
export function isFolding({ exclusive, growing, sources }: Block): boolean {
  return exclusive && growing !== null && sources.length === MAX_SOURCES;
}

/** Observes what owners store. It does not change the run. */
export class AgingWatch {
  readonly counts = {
    changesOfOldPageEntries: 0,
    changesOfOldJournalEntries: 0,
    bitmapEntries: 0,
    extentEntries: 0,
    folds: 0,
    mergesOfExtents: 0,
    fencesOfExtents: 0,
    splitLeaves: 0,
    copiesAhead: 0,
    readAheadHits: 0,
  };
  /** Set if the run starts with a volume of an old release. */
  oldGenerations: OldGenerations | null = null;

  watch(served: ServedVolume): void {
    const { counts } = this;
    const { map } = served;
    const [blocks, copyAhead, readAhead] = [served['blocks'], served['copyAhead'], served['readAhead']];
    map.recordChange = before(map, map.recordChange, (change) => {
      if (change.kind === 'partial') counts[hasBitmapForm(change.entry) ? 'bitmapEntries' : 'extentEntries']++;
      if (change.kind === 'partial' || change.kind === 'plain') this.observeChange(blocks.get(change.index));
    });
    map.store.writePage = before(map.store, map.store.writePage, (_generation, _sequence, bytes) => {
      if (bytes[PAGE_FORM_OFFSET] === SPLIT_LEAF_FORM) counts.splitLeaves++;
    });
    blocks['fence'] = before(blocks, blocks['fence'], ({ entry }) => {
      if (!hasBitmapForm(entry)) counts.fencesOfExtents++;
    });
    copyAhead['copy'] = before(copyAhead, copyAhead['copy'], () => counts.copiesAhead++);
    if (readAhead) readAhead['respond'] = before(readAhead, readAhead['respond'], () => counts.readAheadHits++);
  }

  /** The block still has its previous entry. */
  private observeChange(block: Block | undefined): void {
    if (!block?.partial) return;
    const { generation } = block.partial.sources[0];
    if (hasBitmapForm(block.partial)) {
      if (generation === this.oldGenerations?.inPage) this.counts.changesOfOldPageEntries++;
      if (generation === this.oldGenerations?.inJournal) this.counts.changesOfOldJournalEntries++;
    } else if (isFolding(block)) this.counts.folds++;
    else if (block.growing === null && block.merge !== null) this.counts.mergesOfExtents++;
  }
}

/** Returns a method that calls `observe` first. */
function before<Parameters extends unknown[], Result>(
  target: object,
  method: (...parameters: Parameters) => Result,
  observe: NoInfer<(...parameters: Parameters) => unknown>,
): (...parameters: Parameters) => Result {
  return (...parameters) => {
    observe(...parameters);
    return method.apply(target, parameters);
  };
}

/** Returns a merge of some of the candidate's sources. */
export function withSomeSources(candidate: MergeCandidate, prng: Prng): MergeCandidate {
  const sources = candidate.sources.filter(() => prng.chance(0.3));
  return sources.length > 0 ? { ...candidate, sources } : candidate;
}
