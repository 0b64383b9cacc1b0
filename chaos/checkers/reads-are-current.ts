/**
 * Verifies that a read returns nothing older than the data that was acknowledged or read before it started. Does not
 * verify the state after a crash or power failure.
 */
import { Violation } from './checker.ts';

/**
 * Returns the violation for a write `id` that the reference model excludes. `history` describes the sector's writes.
 */
export function staleRead(sector: number, id: number, history: string): Violation {
  return new Violation('reads-are-current', `sector ${sector} shows write ${id} ${history}`);
}
