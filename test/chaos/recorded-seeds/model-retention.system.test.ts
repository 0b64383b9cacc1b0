/** The model scenario for scheduled retention at fixed seeds, and each planted bug at its recorded seed. */
import { expect, it } from 'vitest';
import { MODEL_RETENTION } from '../../../chaos/sim/model/backups/scenario.ts';
import { longOnly } from '../../support/long-only.ts';
import { itCatchesBugsAtRecordedSeeds, itRunsClean, sumCleanRuns } from '../seeds.ts';

const RUNS = [
  'with interruption',
  'with failing volume',
  'with election',
  'with clock jump',
  'repeated',
  'that pruned',
];

longOnly(it)('fixed seeds agree with the model, and every kind of run occurs', async () => {
  const counts = await sumCleanRuns(MODEL_RETENTION, [2, 3]);
  expect(RUNS.filter((kind) => !counts.has(`backup run ${kind}`))).toEqual([]);
});

// The repeat of a failed run is interrupted after it has backed up a group.
itRunsClean(MODEL_RETENTION, [2701050665]);
itCatchesBugsAtRecordedSeeds(MODEL_RETENTION);
