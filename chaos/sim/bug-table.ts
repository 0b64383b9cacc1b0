/**
 * Measures the CPU time and the number of runs needed to detect each planted bug, from several base seeds on one
 * thread.
 */
import { replayCommand, runSeed, type Scenario, seedWith } from './scenario.ts';

/** One minute on two cores. A longer search counts as a miss. */
const BUDGET_SECONDS = 120;
/** The distance between base seeds, so that their ranges do not overlap. */
const BASE_STRIDE = 100_000;
/** The fraction of base seeds from which a bug must be detected. */
const NEEDED = 0.9;

export interface BugRow {
  readonly bug: string;
  readonly scenario: string;
  readonly bases: number;
  readonly found: number;
  /** The CPU time until the search succeeded or gave up. */
  readonly medianSeconds: number;
  readonly maxSeconds: number;
  readonly medianRuns: number;
  readonly maxRuns: number;
  /** Whether it was found from enough base seeds. */
  readonly passes: boolean;
}

interface Search {
  readonly found: boolean;
  readonly seconds: number;
  readonly runs: number;
}

export async function measureBug(scenario: Scenario, bug: string, first: number, bases: number): Promise<BugRow> {
  const searches: Search[] = [];
  for (let base = 0; base < bases; base++) searches.push(await search(scenario, bug, first + base * BASE_STRIDE));
  const seconds = searches.map((each) => each.seconds).sort((a, b) => a - b);
  const runs = searches.map((each) => each.runs).sort((a, b) => a - b);
  const found = searches.filter((each) => each.found).length;
  return {
    bug,
    scenario: scenario.name,
    bases,
    found,
    medianSeconds: middle(seconds),
    maxSeconds: seconds.at(-1) ?? 0,
    medianRuns: middle(runs),
    maxRuns: runs.at(-1) ?? 0,
    passes: found >= bases * NEEDED,
  };
}

export const TABLE_HEAD = `${'bug'.padEnd(44)} found  CPU s median    max    runs median    max`;

export function lineOf(row: BugRow): string {
  const number = (value: number, width: number, digits = 0) => value.toFixed(digits).padStart(width);
  const found = `${row.found}/${row.bases}`.padStart(5);
  return (
    `${row.bug.padEnd(44)} ${found}  ${number(row.medianSeconds, 12, 1)} ${number(row.maxSeconds, 6, 1)}  ` +
    `${number(row.medianRuns, 13)} ${number(row.maxRuns, 6)}${row.passes ? '' : '  MISSED'}`
  );
}

/** Runs consecutive seeds until one exposes the bug. Throws if that seed also fails without the bug. */
async function search(scenario: Scenario, bug: string, first: number): Promise<Search> {
  const started = process.cpuUsage();
  let seconds = 0;
  let runs = 0;
  for (let next = first; seconds < BUDGET_SECONDS; next++) {
    next = seedWith(scenario, next, bug);
    const { failure, seed } = await runSeed(scenario, next, bug);
    runs++;
    const { user, system } = process.cpuUsage(started);
    seconds = (user + system) / 1e6;
    // An exception that no detector raised can come from a broken hook.
    if (failure === null || failure.detector === null) continue;
    const without = await runSeed(scenario, seed, null);
    if (without.failure !== null)
      throw new Error(
        `the seed also fails without ${bug}: ${without.failure.text}\nreplay: ` +
          `${replayCommand(scenario.name, seed, null)}`,
      );
    return { found: seconds <= BUDGET_SECONDS, seconds, runs };
  }
  return { found: false, seconds, runs };
}

function middle(sorted: readonly number[]): number {
  return sorted[sorted.length >> 1] ?? 0;
}
