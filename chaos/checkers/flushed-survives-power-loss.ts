/**
 * Verifies that after a power failure, each sector holds the last flushed write or a later one. Does not verify the
 * order of unflushed writes, any of which may be lost.
 */
import { Violation } from './checker.ts';

/**
 * Returns the violation for a write `id` that the reference model excludes. `history` describes the sector's writes.
 */
export function lostWithPower(sector: number, id: number, history: string): Violation {
  return new Violation(
    'flushed-survives-power-loss',
    `after a power failure sector ${sector} shows write ${id} ${history}`,
  );
}
