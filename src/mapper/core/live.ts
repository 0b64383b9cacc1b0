/** Tracks the generations that an owner may write in place. Pure functions over the fields of the volume header. */
import { assert, type Generation, unreachable } from '../../base/index.ts';
import type { GenerationChange, MapChange, VolumeHeader } from './types.ts';

/** The header fields that describe generations. */
export type LiveState = Pick<
  VolumeHeader,
  'namingGeneration' | 'liveGenerations' | 'uncleanGenerations' | 'nextPageSequence'
>;

/**
 * Returns true if block objects of `generation` may be written in place. The list is short: one generation, plus one
 * for each unclean takeover since.
 */
export function isLive(state: Pick<LiveState, 'liveGenerations'>, generation: Generation): boolean {
  return state.liveGenerations.includes(generation);
}

/** Returns true if a block object of `generation` must be fenced before its first use. */
export function isUnclean(state: Pick<LiveState, 'uncleanGenerations'>, generation: Generation): boolean {
  return state.uncleanGenerations.includes(generation);
}

/** Applies a journal record. Idempotent, because a header may already include a record that is replayed. */
export function applyGenerations<State extends LiveState>(state: State, change: GenerationChange): State {
  switch (change.kind) {
    case 'naming':
      return applyNaming(state, change);
    case 'takeover':
      return applyTakeover(state, change.generation);
    case 'fenced':
      return { ...state, uncleanGenerations: [] };
    default:
      return unreachable(change, 'change of generations');
  }
}

/** At a snapshot point no generation is unclean: a snapshot waits for that, and the record proves that it did. */
function applyNaming<State extends LiveState>(state: State, change: Extract<MapChange, { kind: 'naming' }>): State {
  const { generation, closeOthers } = change;
  assert(generation > 0, 'generation zero is never allocated');
  const nextPageSequence = generation === state.namingGeneration ? state.nextPageSequence : FIRST_PAGE_SEQUENCE;
  const liveGenerations = closeOthers ? [generation] : withGeneration(state.liveGenerations, generation);
  const uncleanGenerations = closeOthers ? [] : state.uncleanGenerations;
  return { ...state, namingGeneration: generation, liveGenerations, uncleanGenerations, nextPageSequence };
}

/** Marks every generation that the previous owner could write in place as unclean. */
function applyTakeover<State extends LiveState>(state: State, generation: Generation): State {
  if (isLive(state, generation)) return state;
  let uncleanGenerations = state.uncleanGenerations;
  for (const live of state.liveGenerations) uncleanGenerations = withGeneration(uncleanGenerations, live);
  return applyNaming({ ...state, uncleanGenerations }, { kind: 'naming', generation, closeOthers: false });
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
