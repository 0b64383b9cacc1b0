/** The vocabulary of maps: what a block index can lead to, and how pages are named. Pure data. */
import type { Generation, PageRef } from '../../base/index.ts';

/** Sub-blocks of a block: presence bitmaps have one bit each, so a 4 MiB block is tracked in pieces of 64 KiB. */
export const SUB_BLOCKS = 64;

/**
 * A block whose object holds only some sub-blocks; the others are read from the object of the same index in `base`,
 * which nobody changes. Bit i of the bitmap, counted from the least significant bit of `presenceLow`, stands for
 * sub-block i.
 */
export interface LayeredEntry {
  readonly generation: Generation;
  readonly base: Generation;
  readonly presenceLow: number;
  readonly presenceHigh: number;
}

/** The volume's header in the store: where its map starts. */
export interface VolumeHeader {
  readonly root: PageRef | null;
  /** The first journal segment that is not folded into `root`. */
  readonly segment: number;
  /** New objects are named by this generation. */
  readonly namingGeneration: Generation;
  /** Generations since the last snapshot, the naming one included: their objects may be written in place. Ascending. */
  readonly liveGenerations: readonly Generation[];
  /** Generations in which an earlier owner may still have writes under way. */
  readonly uncleanGenerations: readonly Generation[];
  /** The sequence number of the next page named by `namingGeneration`. */
  readonly nextPageSequence: number;
}

/** One change of the map, as the journal records it. */
export type MapChange =
  | { readonly kind: 'absent'; readonly index: number }
  | { readonly kind: 'plain'; readonly index: number; readonly generation: Generation }
  | ({ readonly kind: 'layered'; readonly index: number } & LayeredEntry)
  /** All entries from `index` on become absent. */
  | { readonly kind: 'truncate'; readonly index: number }
  /** A snapshot's cut or a clean takeover: from here on only `generation` is live, or it joins the live ones. */
  | { readonly kind: 'naming'; readonly generation: Generation; readonly closeOthers: boolean }
  /** A takeover from an owner that may still be writing: what was live is unclean, and `generation` joins it. */
  | { readonly kind: 'takeover'; readonly generation: Generation }
  /** All objects of unclean generations that the map mentions were claimed: nothing is unclean any more. */
  | { readonly kind: 'claimed' };

/** What changes the generations and no entry. */
export type GenerationChange = Extract<MapChange, { readonly kind: 'naming' | 'takeover' | 'claimed' }>;
/** What changes entries. */
export type EntryChange = Exclude<MapChange, GenerationChange>;

/** What becomes of names in a table, in one piece: `table/core/change.ts` has what is in the bytes. */
export interface NamesChange {
  readonly kind: 'names';
  readonly bytes: Uint8Array;
}

/** What a journal records: a volume's that of its map, a table's that of its names. */
export type LoggedChange = MapChange | NamesChange;

export function changesGenerations(change: LoggedChange): change is GenerationChange {
  return change.kind === 'naming' || change.kind === 'takeover' || change.kind === 'claimed';
}
