/** Sets of small integers as sorted, disjoint runs. */

/** The start and the exclusive end of each run, in turn. */
export type Runs = Uint32Array;

export const NO_RUNS: Runs = new Uint32Array(0);

/** Collects numbers and sets, in any order and with repetitions. */
export class RunsBuilder {
  private readonly starts: number[] = [];
  private readonly ends: number[] = [];

  add(start: number, end = start + 1): void {
    const last = this.ends.length - 1;
    if (last >= 0 && this.ends[last] === start) this.ends[last] = end;
    else {
      this.starts.push(start);
      this.ends.push(end);
    }
  }

  addAll(runs: Runs): void {
    for (let at = 0; at < runs.length; at += 2) this.add(runs[at]!, runs[at + 1]!);
  }

  build(): Runs {
    // With both lists sorted independently, the union has a gap exactly where a start follows the previous end.
    const starts = new Uint32Array(this.starts).sort();
    const ends = new Uint32Array(this.ends).sort();
    const runs: number[] = [];
    for (let at = 0; at < starts.length; at++) {
      if (at > 0 && starts[at]! <= ends[at - 1]!) runs[runs.length - 1] = ends[at]!;
      else runs.push(starts[at]!, ends[at]!);
    }
    return runs.length === 0 ? NO_RUNS : new Uint32Array(runs);
  }
}

export function unionOf(sets: readonly Runs[]): Runs {
  const distinct = new Set(sets);
  distinct.delete(NO_RUNS);
  if (distinct.size <= 1) return [...distinct][0] ?? NO_RUNS;
  const union = new RunsBuilder();
  for (const runs of distinct) union.addAll(runs);
  return union.build();
}

/** `prefixSums[n]` is the sum of the weights of all numbers below n. */
export function weightOf(runs: Runs, prefixSums: Float64Array): number {
  let weight = 0;
  for (let at = 0; at < runs.length; at += 2) weight += prefixSums[runs[at + 1]!]! - prefixSums[runs[at]!]!;
  return weight;
}
