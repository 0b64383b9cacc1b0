/**
 * Verifies that each sector of a snapshot holds data that the volume may have had at the snapshot point, and that it
 * never changes after crashes, merges or GC. Writes acknowledged before the snapshot point must be included. Does not
 * verify that two sectors are from the same instant.
 */
import { Violation } from './checker.ts';

/** `possible` lists the writes allowed at the snapshot point. `before` is the result of an earlier read. */
export function checkSnapshotSector(
  sector: number,
  id: number,
  possible: readonly number[] | undefined,
  before: number | null | undefined,
): void {
  if (before === null && !possible?.includes(id))
    fail(`a snapshot shows write ${id} in sector ${sector}, not one of ${possible}`);
  if (before !== null && before !== undefined && before !== id)
    fail(`sector ${sector} of a snapshot changes from ${before} to ${id}`);
}

function fail(message: string): never {
  throw new Violation('snapshots-never-change', message);
}
