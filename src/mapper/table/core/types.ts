/** The vocabulary of tables: names in order, each with a value and the blocks that it keeps. Pure data. */
import type { Generation } from '../../../base/index.ts';
import type { ByteString } from './byte-string.ts';

/** Block objects one after the other: (generation, first) and the `count - 1` that follow. */
export interface BlockRun {
  readonly generation: Generation;
  readonly first: number;
  readonly count: number;
}

export interface TableEntry {
  /** Entries are in the order of these bytes. */
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** What collection leaves alone for as long as the entry is there. */
  readonly blocks: readonly BlockRun[];
}

export interface ScanQuery {
  /** Included. */
  readonly from: Uint8Array;
  /** Not included. */
  readonly to: Uint8Array;
  readonly limit: number;
  /** From the last one to the first. */
  readonly reverse?: boolean;
}

/** An entry without its blocks, as the table holds it: no array is made for it. */
export type TableValue = readonly [key: ByteString, value: ByteString];

export interface Scanned<Entry = TableEntry> {
  readonly entries: readonly Entry[];
  /**
   * Null at the end, else what takes the place of `from`, or of `to` with `reverse`, in the query for the rest. That
   * may come before `limit` is reached.
   */
  readonly next: Uint8Array | null;
}

/** What a change of several entries comes to: all of it or nothing. */
export interface Decision<Result> {
  readonly put: readonly TableEntry[];
  readonly remove: readonly Uint8Array[];
  readonly result: Result;
}
