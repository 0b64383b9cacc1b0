/**
 * Tracks the generations that an owner may write in place, and the regions in which it does. Pure functions over the
 * fields of the volume header.
 */
import { assert, type Generation, unreachable } from '../../base/index.ts';
import { ALL_BLOCKS, NO_BLOCKS, unite, withoutRange, withRange } from './block-ranges.ts';
import { withContentRoot } from './content-roots.ts';
import type { GenerationChange, MapChange, RegionChange, Regions, VolumeHeader } from './types.ts';

/** The header fields that describe generations, the writer, the content roots and the slots. */
export type LiveState = Pick<
  VolumeHeader,
  | 'namingGeneration'
  | 'liveGenerations'
  | 'uncleanGenerations'
  | 'nextPageSequence'
  | 'regions'
  | 'writer'
  | 'contentRoots'
  | 'hasSlots'
>;

/**
 * Returns true if block objects of `generation` may be written in place. The list is short: one generation, plus one
 * for each unclean takeover since.
 */
export function isLive(state: Pick<LiveState, 'liveGenerations'>, generation: Generation): boolean {
  return state.liveGenerations.includes(generation);
}

/** Returns true if a block object of `generation` in an unfenced region must be fenced before its first use. */
export function isUnclean(state: Pick<LiveState, 'uncleanGenerations'>, generation: Generation): boolean {
  return state.uncleanGenerations.includes(generation);
}

/** A log without a hot set is wholly hot. */
export function regionsOf({ regions, uncleanGenerations }: LiveState): Regions {
  return regions ?? { hot: ALL_BLOCKS, unfenced: uncleanGenerations.length > 0 ? ALL_BLOCKS : NO_BLOCKS };
}

/** Applies a journal record. Idempotent, because a header may already include a record that is replayed. */
export function applyGenerations<State extends LiveState>(state: State, change: GenerationChange): State {
  switch (change.kind) {
    case 'naming':
      return applyNaming(state, change);
    case 'takeover':
      return applyTakeover(state, change.generation);
    case 'fenced':
      return asFenced(state);
    case 'writer':
      return { ...state, writer: change.writer };
    case 'contentRoot':
      return { ...state, contentRoots: withContentRoot(state.contentRoots ?? [], change.root) };
    case 'contentChanged': {
      const { contentRoots: _, ...rest } = state;
      return rest as State;
    }
    case 'hot':
    case 'cold':
    case 'fencedBelow':
      return applyRegions(state, change);
    default:
      return unreachable(change, 'change of generations');
  }
}

function applyRegions<State extends LiveState>(state: State, change: RegionChange): State {
  const { hot, unfenced } = regionsOf(state);
  if (change.kind === 'fencedBelow')
    return withRegions(state, { hot, unfenced: withoutRange(unfenced, 0, change.index) });
  const apply = change.kind === 'hot' ? withRange : withoutRange;
  return withRegions(state, { hot: apply(hot, change.first, change.end), unfenced });
}

/** A generation is unclean only while some region is unfenced. */
function withRegions<State extends LiveState>(state: State, regions: Regions): State {
  return { ...state, regions, ...(regions.unfenced.length === 0 && { uncleanGenerations: [] }) };
}

function asFenced<State extends LiveState>(state: State): State {
  const { regions } = state;
  return regions ? withRegions(state, { ...regions, unfenced: NO_BLOCKS }) : { ...state, uncleanGenerations: [] };
}

/** At a snapshot point no generation is unclean: a snapshot waits for that, and the record proves that it did. */
function applyNaming<State extends LiveState>(state: State, change: Extract<MapChange, { kind: 'naming' }>): State {
  const { generation, closeOthers } = change;
  assert(generation > 0, 'generation zero is never allocated');
  const nextPageSequence = generation === state.namingGeneration ? state.nextPageSequence : FIRST_PAGE_SEQUENCE;
  const liveGenerations = closeOthers ? [generation] : withGeneration(state.liveGenerations, generation);
  return {
    ...(closeOthers ? asFenced(state) : state),
    namingGeneration: generation,
    liveGenerations,
    nextPageSequence,
  };
}

/** Marks every generation that the previous owner could write in place as unclean, and its hot regions as unfenced. */
function applyTakeover<State extends LiveState>(state: State, generation: Generation): State {
  if (isLive(state, generation)) return state;
  let uncleanGenerations = state.uncleanGenerations;
  for (const live of state.liveGenerations) uncleanGenerations = withGeneration(uncleanGenerations, live);
  const named = applyNaming({ ...state, uncleanGenerations }, { kind: 'naming', generation, closeOthers: false });
  if (state.regions === undefined) return named;
  const { hot, unfenced } = state.regions;
  return withRegions(named, { hot, unfenced: uncleanGenerations.length > 0 ? unite(unfenced, hot) : NO_BLOCKS });
}

/** The first page sequence number of each generation. */
export const FIRST_PAGE_SEQUENCE = 1;

/** The state of a volume that never had an owner. The first owner sets a naming generation before anything else. */
export const NO_GENERATIONS: LiveState = {
  namingGeneration: 0 as Generation,
  liveGenerations: [],
  uncleanGenerations: [],
  nextPageSequence: FIRST_PAGE_SEQUENCE,
};

/** Returns `generations` with one added, in ascending order. */
function withGeneration(generations: readonly Generation[], generation: Generation): readonly Generation[] {
  if (generations.includes(generation)) return generations;
  return [...generations, generation].sort((a, b) => a - b);
}
