/** Which sources of a partial block are worth merging into its own object (ADR 19 and 41). */
import type { ObjectName } from '../../blocker/index.ts';
import { type BlockEntry, countUnits, UNITS } from '../../mapper/index.ts';

/** While snapshots keep a source, fewer overwritten units than this are not worth a copy. */
const MIN_DEAD_UNITS = UNITS / 16;
/** While space is low, a merge must free at least this share of what it copies. */
const MIN_YIELD = 1 / 16;

export interface MergeSource extends ObjectName {
  /** The units that a merge copies. */
  readonly units: number;
  /** The units that the volume has overwritten. */
  readonly deadUnits: number;
  /** Merging it copies no more than the volume has overwritten, so it pays even if the volume's snapshots use it. */
  readonly isMostlyDead: boolean;
  /** It is the last source of its entry. A volume has written all the others. */
  readonly isOldest: boolean;
}

export interface MergeCandidate {
  readonly index: number;
  /** The immutable sources to merge. */
  readonly sources: readonly MergeSource[];
}

/** Returns the merge of all immutable sources. `isLive` refers to the entry's own object. */
export function toCandidate(index: number, entry: BlockEntry, isLive: boolean): MergeCandidate {
  const sources = countUnits(entry).map((units, position) => {
    const { peakUnits, ...name } = entry.sources[position]!;
    const deadUnits = peakUnits - units;
    // Two immutable halves would otherwise take turns in being merged after every snapshot.
    const isMostlyDead = deadUnits >= Math.max(MIN_DEAD_UNITS, isLive ? units : units + 1);
    return { ...name, units, deadUnits, isMostlyDead, isOldest: position === entry.sources.length - 1 };
  });
  return { index, sources: sources.slice(isLive ? 1 : 0) };
}

/**
 * Leaves out the sources that must stay, and the candidates that then free nothing. A source without dead units is
 * merged only to make its block plain.
 */
export function withoutSources(
  candidates: readonly MergeCandidate[],
  mustStay: (source: MergeSource, index: number) => boolean,
): MergeCandidate[] {
  return candidates.flatMap((candidate) => {
    const rest = candidate.sources.filter((source) => !mustStay(source, candidate.index));
    if (rest.length === candidate.sources.length) return candidate;
    const sources = rest.filter(({ deadUnits }) => deadUnits > 0);
    return sources.length > 0 ? { ...candidate, sources } : [];
  });
}

export function copiedUnits({ sources }: MergeCandidate): number {
  return sources.reduce((sum, { units }) => sum + units, 0);
}

export function deadUnitsOf({ sources }: MergeCandidate): number {
  return sources.reduce((sum, { deadUnits }) => sum + deadUnits, 0);
}

/** Returns the candidates that are worth scarce space, the best first. */
export function rankByYield(candidates: readonly MergeCandidate[]): MergeCandidate[] {
  const yieldOf = (candidate: MergeCandidate) => deadUnitsOf(candidate) / copiedUnits(candidate);
  return candidates.filter((candidate) => yieldOf(candidate) >= MIN_YIELD).sort((a, b) => yieldOf(b) - yieldOf(a));
}

/** Makes the policy reject the sources that the volume's snapshots use: merging those frees nothing yet. */
export function withoutMostlyDead(candidate: MergeCandidate): MergeCandidate {
  return { ...candidate, sources: candidate.sources.map((source) => ({ ...source, isMostlyDead: false })) };
}
