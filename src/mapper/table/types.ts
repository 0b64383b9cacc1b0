/** What whoever owns a table does with it. */
import type { Decision, Scanned, ScanQuery, TableEntry, TableValue } from './core/types.ts';

/** Only its owner has one. Reads show what is durable. */
export interface Table {
  get(key: Uint8Array): Promise<TableEntry | null>;
  scan(query: ScanQuery): Promise<Scanned>;
  /** The same, for who passes many on without reading them. */
  scanValues(query: ScanQuery): Promise<Scanned<TableValue>>;
  /**
   * `decide` is told what is under `keys`, and says what becomes of it and of any other entries, in one step: no other
   * change comes in between. What it throws, the caller gets, and nothing is changed. Resolves when the change is
   * durable.
   */
  change<Result>(
    keys: readonly Uint8Array[],
    decide: (found: readonly (TableEntry | null)[]) => Decision<Result>,
  ): Promise<Result>;
}
