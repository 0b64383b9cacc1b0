/** The pieces scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { expect, it } from 'vitest';
import { PIECES } from '../../../chaos/sim/pieces/scenario.ts';
import { longOnly } from '../../support/long-only.ts';
import { itCatchesBugsAtRecordedSeeds, seedRange, sumCleanRuns } from '../seeds.ts';

longOnly(it)('10 seeds pass all checkers, and every kind of operation and fault occurs', async () => {
  const counts = await sumCleanRuns(PIECES, seedRange(1, 10), ({ totals, counts }) => ({ ...totals, ...counts }));
  // The table scenario covers requests whose receipt expires.
  for (const [name, count] of counts) if (name !== 'expiredRequests') expect(count, name).toBeGreaterThan(0);
});

itCatchesBugsAtRecordedSeeds(PIECES);
