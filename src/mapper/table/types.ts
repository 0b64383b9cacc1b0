/** The operations on a table. */
import type { Decision, Scanned, ScanQuery, TableEntry, TableValue } from './core/types.ts';

/** Available only to the table's owner. Reads return only durable state. */
export interface Table {
  get(key: Uint8Array): Promise<TableEntry | null>;
  scan(query: ScanQuery): Promise<Scanned>;
  /** Like `scan`, for callers that forward many values without decoding them. */
  scanValues(query: ScanQuery): Promise<Scanned<TableValue>>;
  /**
   * Atomic read-modify-write. `decide` receives the entries under `keys` and returns changes to them and to any other
   * entries; no other change can interleave. If it throws, the caller gets the error and nothing changes. Resolves when
   * the change is durable.
   */
  change<Result>(
    keys: readonly Uint8Array[],
    decide: (found: readonly (TableEntry | null)[]) => Decision<Result>,
  ): Promise<Result>;
}
