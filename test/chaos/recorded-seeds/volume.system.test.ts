/** The volume scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { expect, it } from 'vitest';
import { VOLUME } from '../../../chaos/sim/volume/scenario.ts';
import { longOnly } from '../../support/long-only.ts';
import { itCatchesBugsAtRecordedSeeds, seedRange, sumCleanRuns } from '../seeds.ts';

longOnly(it)('30 seeds pass all checkers, and crashes interrupt every kind of operation', async () => {
  const counts = await sumCleanRuns(VOLUME, seedRange(1, 30));
  expect([...counts.keys()].filter((name) => name.startsWith('crashesDuring '))).toHaveLength(9);
  for (const [name, count] of counts) expect(count, name).toBeGreaterThan(0);
});

itCatchesBugsAtRecordedSeeds(VOLUME);
