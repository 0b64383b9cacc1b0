/**
 * The tests that all simulator scenarios share: clean runs, planted bugs at their recorded seeds, fresh seeds, and the
 * search for planted bugs.
 */
import { expect, it } from 'vitest';
import { checkRecord, searchSeed } from '../../chaos/sim/recorded-seeds.ts';
import { type Report, replayCommand, runSeed, type Scenario } from '../../chaos/sim/scenario.ts';
import { SEED } from '../support/seed.ts';

/** A series of the long tier takes minutes of CPU time, and the machine may be busy. */
const SERIES = { timeout: 60 * 60_000 };

/** `count` seeds from `first` on. */
export function seedRange(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, position) => first + position);
}

/** Runs one seed without a planted bug. A failure names the command that replays it. */
export async function runClean(scenario: Scenario, seed: number): Promise<Report> {
  const { report, failure } = await runSeed(scenario, seed, null);
  return report ?? expect.fail(`${failure?.text}\nReplay: ${replayCommand(scenario.name, seed, null)}`);
}

/** Runs each seed without a planted bug, and sums the counters that `select` picks. */
export async function sumCleanRuns(
  scenario: Scenario,
  seeds: readonly number[],
  select: (report: Report) => Report['counts'] = ({ counts }) => counts,
): Promise<Map<string, number>> {
  const sums = new Map<string, number>();
  for (const seed of seeds) {
    for (const [name, count] of Object.entries(select(await runClean(scenario, seed))))
      sums.set(name, (sums.get(name) ?? 0) + count);
  }
  return sums;
}

export function itRunsClean(scenario: Scenario, seeds: readonly number[]): void {
  it.each(seeds)('seed %i passes all checkers', async (seed) => {
    expect((await runClean(scenario, seed)).totals.events).toBeGreaterThan(0);
  });
}

/** A scenario that no longer reaches the states that it was written for must not pass. */
export function itReaches(scenario: Scenario, seeds: number, counters: readonly string[]): void {
  it(`${seeds} seeds pass all checkers, and reach: ${counters.join(', ')}`, SERIES, async () => {
    const counts = await sumCleanRuns(scenario, seedRange(1, seeds));
    expect(counters.filter((name) => !counts.get(name))).toEqual([]);
  });
}

export function itCatchesBugsAtRecordedSeeds(scenario: Scenario): void {
  for (const bug of scenario.bugs) {
    it(`${bug.name} is caught by '${bug.caughtBy}' at seed ${bug.seed}, which is clean without the bug`, async () => {
      const problem = await checkRecord(scenario, bug);
      if (problem !== null) expect.fail(problem);
    });
  }
}

/** Runs `count` consecutive seeds from the base seed that the long tier draws, or that ARCHIPELAGO_TEST_SEED names. */
export function itRunsFreshSeeds(scenario: Scenario, count: number): void {
  it(`${count} seeds from ARCHIPELAGO_TEST_SEED=${SEED} on pass all checkers`, SERIES, async () => {
    await sumCleanRuns(scenario, seedRange(SEED, count));
  });
}

/**
 * Shows that the scenario still reaches each bug within `budget` seeds from seed 1. A recorded seed in that range needs
 * no search, because `itCatchesBugsAtRecordedSeeds` already shows it.
 */
export function itFindsBugsBySearch(scenario: Scenario, budget: number): void {
  for (const bug of scenario.bugs.filter(({ seed }) => seed > budget)) {
    it(`a search of ${budget} seeds finds ${bug.name} through '${bug.caughtBy}'`, SERIES, async () => {
      const { seed, others } = await searchSeed(scenario, bug, 1, budget);
      expect(seed, `first seeds of other detectors: ${JSON.stringify([...others])}`).not.toBeNull();
    });
  }
}
