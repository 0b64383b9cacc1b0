/** The classes scenario at fixed seeds: each planted bug at its recorded seed, which must be clean without it. */
import { expect, it } from 'vitest';
import { CLASSES } from '../../../chaos/sim/classes/scenario.ts';
import { itCatchesBugsAtRecordedSeeds, runClean } from '../seeds.ts';

itCatchesBugsAtRecordedSeeds(CLASSES);

it('a run depends only on its seed', async () => {
  expect(await runClean(CLASSES, 1)).toEqual(await runClean(CLASSES, 1));
});
