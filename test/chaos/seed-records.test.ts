/** How a planted bug's recorded seed is checked and replaced, on a scenario whose outcome for each seed is scripted. */
import { describe, expect, it } from 'vitest';
import { Violation } from '../../chaos/checkers/checker.ts';
import { checkRecord, searchSeed } from '../../chaos/sim/recorded-seeds.ts';
import { runSeed, type Scenario, Stuck } from '../../chaos/sim/scenario.ts';
import { ArchipelagoError, AssertionFailure } from '../../src/base/index.ts';

const BUG = { name: 'loses-writes', mistake: 'writes are lost', seed: 4, caughtBy: 'linearizability' };
const EXPECTED = new Violation('linearizability', 'a stale read');
const BROKEN_HOOK = new TypeError('original is not a function');

function scripted(withBug: Record<number, Error>, withoutBug: Record<number, Error> = {}): Scenario {
  return {
    name: 'scripted',
    bugs: [BUG],
    async run(seed, bug) {
      const error = (bug === null ? withoutBug : withBug)[seed];
      if (error !== undefined) throw error;
      return { totals: {}, counts: {} };
    },
  };
}

it.each<[Error, string | null, number]>([
  [EXPECTED, 'linearizability', 1],
  [new Stuck('no leader'), 'liveness', 2],
  [new AssertionFailure('term 12 follows term 3'), 'assertion: term N follows term N', 1],
  [new Violation('assertions', 'term 7 follows term 1'), 'assertion: term N follows term N', 1],
  [new ArchipelagoError('corrupt', 'a page fails its checksum'), 'corrupt', 1],
  [new ArchipelagoError('io-error', 'the directory is not empty'), null, 3],
  [BROKEN_HOOK, null, 3],
])('%s has the detector %s and the exit status %i', async (error, detector, exit) => {
  expect((await runSeed(scripted({ 1: error }), 1, BUG.name)).failure).toMatchObject({ detector, exit });
});

describe('a record', () => {
  it('is valid if its checker catches the bug and the seed is clean without the bug', async () => {
    expect(await checkRecord(scripted({ 4: EXPECTED }), BUG)).toBeNull();
  });

  it.each([
    ['is clean', {}],
    ['fails another checker', { 4: new Violation('one-owner', 'two owners') }],
    ['crashes', { 4: BROKEN_HOOK }],
  ])('is refused, with the command that searches for a new seed, if the run %s', async (_outcome, withBug) => {
    expect(await checkRecord(scripted(withBug), BUG)).toContain(
      'npm run sim -- --scenario scripted --bug loses-writes --record',
    );
  });

  it('is refused if the seed fails without the bug too', async () => {
    expect(await checkRecord(scripted({ 4: EXPECTED }, { 4: EXPECTED }), BUG)).toContain(
      'Seed 4 fails without a planted bug',
    );
  });
});

describe('the search for a new seed', () => {
  const scenario = scripted({
    1: BROKEN_HOOK,
    2: new Stuck('no leader'),
    3: new Stuck('no leader'),
    5: EXPECTED,
    6: EXPECTED,
  });

  it('skips crashes and other detectors, and lists the first seed of each', async () => {
    const { seed, others } = await searchSeed(scenario, BUG, 1, 5);
    expect(seed).toBe(5);
    expect(Object.fromEntries(others)).toEqual({ null: 1, liveness: 2 });
  });

  it('ends with its budget, which counts only seeds that can have the bug', async () => {
    expect((await searchSeed(scenario, BUG, 1, 4)).seed).toBeNull();
    expect((await searchSeed({ ...scenario, canHave: (seed) => seed % 2 === 0 }, BUG, 1, 3)).seed).toBe(6);
  });

  it('refuses a seed that fails without the bug too', async () => {
    await expect(searchSeed(scripted({ 1: EXPECTED }, { 1: EXPECTED }), BUG, 1, 5)).rejects.toThrow(
      'Seed 1 fails without a planted bug',
    );
  });
});
