/**
 * Checks the seed and the detector that a planted bug records, and searches for a new seed after a code change has
 * shifted the runs.
 */
import { type PlantedBug, replayCommand, runSeed, type Scenario, seedWith } from './scenario.ts';

/**
 * Null if the recorded detector catches the bug at the recorded seed and that seed is clean without the bug. Otherwise
 * the cause and the remedy.
 */
export async function checkRecord(scenario: Scenario, { name, seed, caughtBy }: PlantedBug): Promise<string | null> {
  const { failure } = await runSeed(scenario, seed, name);
  if (failure?.detector !== caughtBy) {
    return [
      `'${caughtBy}' no longer catches the planted bug ${name} at seed ${seed}: ${failure?.text ?? 'the run is clean'}`,
      `Search for a new seed: npm run sim -- --scenario ${scenario.name} --bug ${name} --record`,
    ].join('\n');
  }
  return checkClean(scenario, seed);
}

export interface SeedSearch {
  /** The first seed at which the recorded detector catches the bug. */
  readonly seed: number | null;
  /** The first seed for each other detector that failed before that; the key null stands for a crash. */
  readonly others: ReadonlyMap<string | null, number>;
}

/**
 * Runs the first `count` seeds from `first` on that can have the bug. Throws if the seed that it finds fails without
 * the bug too.
 */
export async function searchSeed(
  scenario: Scenario,
  { name, caughtBy }: PlantedBug,
  first: number,
  count: number,
): Promise<SeedSearch> {
  const others = new Map<string | null, number>();
  for (let runs = 0, seed = first; runs < count; runs++, seed++) {
    seed = seedWith(scenario, seed, name);
    const { failure } = await runSeed(scenario, seed, name);
    if (failure === null) continue;
    if (failure.detector === caughtBy) {
      const problem = await checkClean(scenario, seed);
      if (problem !== null) throw new Error(problem);
      return { seed, others };
    }
    if (!others.has(failure.detector)) others.set(failure.detector, seed);
  }
  return { seed: null, others };
}

async function checkClean(scenario: Scenario, seed: number): Promise<string | null> {
  const { failure } = await runSeed(scenario, seed, null);
  return (
    failure &&
    `Seed ${seed} fails without a planted bug: ${failure.text}\nReplay: ${replayCommand(scenario.name, seed, null)}`
  );
}
