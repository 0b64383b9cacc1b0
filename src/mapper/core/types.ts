/** Data types of maps: the volume header and journal records. */
import { assert, type Generation, type PageRef } from '../../base/index.ts';
import type { BlockRanges } from './block-ranges.ts';
import { type BlockEntry, plainEntry } from './entry.ts';
import type { WriterRecord } from './writer.ts';

/** The volume header in the store, which points to the start of the map. */
export interface VolumeHeader {
  readonly root: PageRef | null;
  /** The first journal segment that the checkpoint at `root` does not include. */
  readonly segment: number;
  /** The generation in the ids of new block objects. */
  readonly namingGeneration: Generation;
  /**
   * The generations since the last snapshot, including the naming generation, in ascending order. Their block objects
   * may be written in place.
   */
  readonly liveGenerations: readonly Generation[];
  /** Generations in which a previous owner may still have writes in flight. */
  readonly uncleanGenerations: readonly Generation[];
  /** The sequence number of the next page in `namingGeneration`. */
  readonly nextPageSequence: number;
  /** Absent for a table, and in a log from below feature level 4: all blocks are then hot, and unfenced if unclean. */
  readonly regions?: Regions;
  /** Absent until a client has written at feature level 8. */
  readonly writer?: WriterRecord;
  /** The snapshot roots whose data the map still has after merges, oldest first. Absent if there is none. */
  readonly contentRoots?: readonly PageRef[];
  /** Set before the first slot of a write log is created, and never cleared. */
  readonly hasSlots?: true;
}

/** The parts of a volume in which writes may be in flight. Each set may have more blocks than necessary. */
export interface Regions {
  /** The blocks whose objects the log's owner may be changing. */
  readonly hot: BlockRanges;
  /** The blocks whose objects an earlier owner may be changing. Empty if no generation is unclean. */
  readonly unfenced: BlockRanges;
}

/** A change of the `Regions`. A range includes `first`, but not `end`. */
export type RegionChange =
  | { readonly kind: 'hot' | 'cold'; readonly first: number; readonly end: number }
  /** All blocks below `index` are fenced. */
  | { readonly kind: 'fencedBelow'; readonly index: number };

/**
 * One change of the map, as the journal records it. `evenWhenFull`, which is not stored, marks one that adds only zeros
 * or data that was acknowledged already.
 */
export type MapChange =
  | { readonly kind: 'absent'; readonly index: number }
  | { readonly kind: 'plain'; readonly index: number; readonly generation: Generation; readonly evenWhenFull?: true }
  | { readonly kind: 'partial'; readonly index: number; readonly entry: BlockEntry; readonly evenWhenFull?: true }
  /** All entries from `index` on become absent. */
  | { readonly kind: 'truncate'; readonly index: number }
  /** A snapshot point or a clean takeover: `generation` becomes the only live generation, or joins the live ones. */
  | { readonly kind: 'naming'; readonly generation: Generation; readonly closeOthers: boolean }
  /**
   * A takeover from an owner that may still be writing: the live generations become unclean, and `generation` joins the
   * live ones.
   */
  | { readonly kind: 'takeover'; readonly generation: Generation }
  /** All block objects of unclean generations that the map references are fenced, so no generation is unclean. */
  | { readonly kind: 'fenced' }
  /** A new term begins. */
  | { readonly kind: 'writer'; readonly writer: WriterRecord }
  /** The map has the data of this root, and merges are about to change it. */
  | { readonly kind: 'contentRoot'; readonly root: PageRef }
  /** The data is about to change, which ends all content roots. */
  | { readonly kind: 'contentChanged' }
  | RegionChange;

/** A change of the generations, their regions, the writer or the content roots, which affects no entry. */
export type GenerationChange =
  | Extract<
      MapChange,
      { readonly kind: 'naming' | 'takeover' | 'fenced' | 'writer' | 'contentRoot' | 'contentChanged' }
    >
  | RegionChange;
/** A change of entries. */
export type EntryChange = Exclude<MapChange, GenerationChange>;

/** A change that gives a block an entry. It holds the whole entry, so it depends on no earlier record. */
type EntryRecord = Extract<MapChange, { readonly kind: 'plain' | 'partial' }>;

/** Returns the change that gives block `index` this entry. */
export function entryChange(index: number, entry: BlockEntry): EntryRecord {
  const [own] = entry.sources;
  assert(own.index === index, 'a recorded entry has an own object with the index of its block');
  return entry.sources.length > 1
    ? { kind: 'partial', index, entry }
    : { kind: 'plain', index, generation: own.generation };
}

export function recordedEntry(change: EntryRecord): BlockEntry {
  return change.kind === 'plain' ? plainEntry(change) : change.entry;
}

/** An atomic change of keys in a table. `table/core/record-codec.ts` defines the bytes. */
export interface KeysChange {
  readonly kind: 'keys';
  readonly bytes: Uint8Array;
  /** Present in a record that this process has encoded, which saves its decryption. It is never stored. */
  readonly plaintext?: Uint8Array;
}

/** A journal record: a map change for a volume, or a key change for a table. */
export type LoggedChange = MapChange | KeysChange;

export function changesGenerations(change: LoggedChange): change is GenerationChange {
  const { kind } = change;
  if (kind === 'writer' || kind === 'contentRoot' || kind === 'contentChanged') return true;
  return kind === 'naming' || kind === 'takeover' || kind === 'fenced' || changesRegions(change);
}

export function changesRegions(change: LoggedChange): change is RegionChange {
  return change.kind === 'hot' || change.kind === 'cold' || change.kind === 'fencedBelow';
}

/** Consecutive block objects: (generation, first) and the `count - 1` that follow. */
export interface BlockRun {
  readonly generation: Generation;
  readonly first: number;
  readonly count: number;
}
