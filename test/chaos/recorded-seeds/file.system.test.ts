/** The file scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { expect, it } from 'vitest';
import { FILE } from '../../../chaos/sim/file/scenario.ts';
import { longOnly } from '../../support/long-only.ts';
import { itCatchesBugsAtRecordedSeeds, itRunsClean, seedRange, sumCleanRuns } from '../seeds.ts';

const SEEDS = 25;
const MOST_SEEDS = 150;

longOnly(it)(`${SEEDS} seeds or more pass all checkers, and crashes interrupt every kind of operation`, async () => {
  const counts = await sumCleanRuns(FILE, seedRange(1, SEEDS));
  // Some operations are short and rare.
  for (let seed = SEEDS + 1; [...counts.values()].includes(0) && seed <= MOST_SEEDS; seed++) {
    for (const [name, count] of await sumCleanRuns(FILE, [seed])) counts.set(name, (counts.get(name) ?? 0) + count);
  }
  for (const [name, count] of counts) expect(count, name).toBeGreaterThan(0);
});

// A GC cycle reads a journal whose failed write-back no owner has noticed yet.
itRunsClean(FILE, [562_196_733, 219]);

itCatchesBugsAtRecordedSeeds(FILE);
