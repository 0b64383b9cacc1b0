import type { Findings } from './findings.ts';
import type { IndexRecord, SurvivingRecords } from './records.ts';

export interface StepContext {
  readonly records: SurvivingRecords;
  /** Receives each inconsistency, with the change that corrects it. */
  readonly findings: Findings;
}

/**
 * Compares one kind of derived record with the records that it derives from. Steps do not see each other's changes, and
 * their memory must be bounded.
 */
export interface RebuildStep {
  /** Called for every surviving record, in key order. */
  visit(record: IndexRecord): void;
  /** Called after each batch of records, for work that reads the index. */
  catchUp?(): Promise<void>;
  finish(): Promise<void>;
}
