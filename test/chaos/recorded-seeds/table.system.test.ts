/** The table scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { expect, it } from 'vitest';
import { TABLE } from '../../../chaos/sim/table/scenario.ts';
import { longOnly } from '../../support/long-only.ts';
import { itCatchesBugsAtRecordedSeeds, itRunsClean, seedRange, sumCleanRuns } from '../seeds.ts';

longOnly(it)('41 seeds pass all checkers, and every kind of operation and fault occurs', async () => {
  // Few runs have a request whose receipt expires.
  const counts = await sumCleanRuns(TABLE, [...seedRange(1, 40), 150], ({ totals, counts }) => ({
    ...totals,
    ...counts,
  }));
  for (const [name, count] of counts) expect(count, name).toBeGreaterThan(0);
});

// Two transient I/O errors hit one page.
itRunsClean(TABLE, [413560301]);

itCatchesBugsAtRecordedSeeds(TABLE);
