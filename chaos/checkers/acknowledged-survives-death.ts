/**
 * Verifies that after a process crash or failover, each sector holds the last acknowledged write or an unacknowledged
 * one. `flushed-survives-power-loss` covers power failures.
 */
import { Violation } from './checker.ts';

/**
 * Returns the violation for a write `id` that the reference model excludes. `history` describes the sector's writes.
 */
export function lostAtDeath(sector: number, id: number, history: string): Violation {
  return new Violation(
    'acknowledged-survives-death',
    `after a process crash, sector ${sector} shows write ${id} ${history}`,
  );
}
