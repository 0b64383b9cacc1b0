/** Each incarnation of a cluster allocates from its own range of numbers; see `recovery.ts`. */

/** Size of an incarnation's range of ids, generations and epochs. No cluster allocates that many. */
export const INCARNATION_RANGE = 2 ** 32;

/** Returns the incarnation that allocated a volume id, generation or epoch. */
export function incarnationOf(number: number): number {
  return Math.floor(number / INCARNATION_RANGE);
}
