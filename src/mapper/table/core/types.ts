/** Data types of tables: sorted keys, each with a value and the blocks that it references. */

import type { ArchipelagoError } from '../../../base/index.ts';
import type { BlockRun } from '../../core/types.ts';
import type { ByteString } from './byte-string.ts';

export interface TableEntry {
  /** Entries are sorted by these bytes. */
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The blocks that GC keeps as long as the entry exists. */
  readonly blocks: readonly BlockRun[];
}

export interface ScanQuery {
  /** Inclusive. */
  readonly from: Uint8Array;
  /** Exclusive. */
  readonly to: Uint8Array;
  readonly limit: number;
  /** Scan in descending order. */
  readonly reverse?: boolean;
  /** Makes the scan skip a corrupt page or cell. `key` is the lowest one of the scan that is affected. */
  readonly onDamage?: (key: Uint8Array, error: ArchipelagoError) => void;
}

/** An entry without its blocks, in the table's own representation, which needs no array allocation. */
export type TableValue = readonly [key: ByteString, value: ByteString];

export interface Scanned<Entry = TableEntry> {
  readonly entries: readonly Entry[];
  /**
   * Null at the end. Otherwise the value of `from` (of `to` with `reverse`) for the next query. A scan may stop before
   * it reaches `limit`.
   */
  readonly next: Uint8Array | null;
}

/** An atomic change of several entries, and its result. */
export interface Decision<Result> {
  readonly put: readonly TableEntry[];
  readonly remove: readonly Uint8Array[];
  readonly result: Result;
}
