import type { FreedSpace, GcRecord } from '../records.ts';

const saturatingSum = (a: number, b: number): number => Math.min(a + b, Number.MAX_SAFE_INTEGER);

/**
 * Adds a cycle to the lifetime statistics of GC. They saturate at every feature level: an earlier version stops at an
 * entry that exceeds the limit, so it never computes a different state.
 */
export function addToTotals(totals: GcRecord['totals'], { freedObjects, freedBytes }: FreedSpace): GcRecord['totals'] {
  return {
    cycles: saturatingSum(totals.cycles, 1),
    freedObjects: saturatingSum(totals.freedObjects, freedObjects),
    freedBytes: saturatingSum(totals.freedBytes, freedBytes),
  };
}
