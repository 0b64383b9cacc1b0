/** Divides the size of items among the groups that use them. */
import { type Runs, unionOf, weightOf } from './runs.ts';

export interface SpaceUsage {
  /** What no other group uses. */
  exclusiveBytes: number;
  sharedBytes: number;
}

export interface Tally {
  /** In the order of the groups. */
  readonly groups: SpaceUsage[];
  /** What several groups use, counted once. */
  readonly sharedBytes: number;
  readonly unusedBytes: number;
}

/** Each group uses the union of its sets. `sizes` has the size of each item, by its number. */
export function tally(groups: readonly (readonly Runs[])[], sizes: Float64Array): Tally {
  /** The change in the number of users from one item to the next. */
  const steps = new Int32Array(sizes.length + 1);
  for (const sets of groups) {
    const runs = unionOf(sets);
    for (let at = 0; at < runs.length; at++) steps[runs[at]!]! += at % 2 === 0 ? 1 : -1;
  }
  const exclusive = new Float64Array(sizes.length + 1);
  const shared = new Float64Array(sizes.length + 1);
  let unusedBytes = 0;
  for (let item = 0, users = 0; item < sizes.length; item++) {
    users += steps[item]!;
    const bytes = sizes[item]!;
    exclusive[item + 1] = exclusive[item]! + (users === 1 ? bytes : 0);
    shared[item + 1] = shared[item]! + (users > 1 ? bytes : 0);
    if (users === 0) unusedBytes += bytes;
  }
  // The unions are built again, because all of them together may not fit into memory.
  const usageOf = (runs: Runs) => ({ exclusiveBytes: weightOf(runs, exclusive), sharedBytes: weightOf(runs, shared) });
  return { groups: groups.map((sets) => usageOf(unionOf(sets))), sharedBytes: shared.at(-1)!, unusedBytes };
}
