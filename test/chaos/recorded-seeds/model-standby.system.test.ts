/** One seed of the model scenario for standbys. The long tier has more, and the planted bugs. */
import { expect, it } from 'vitest';
import { MODEL_STANDBY } from '../../../chaos/sim/model/standby/scenario.ts';
import { runClean } from '../seeds.ts';

it('a seed agrees with the model through a failback, and repeats exactly', async () => {
  const report = await runClean(MODEL_STANDBY, 3);
  expect(['layer', 'run that pruned', 'site lost', 'failback'].filter((event) => !report.counts[event])).toEqual([]);
  expect(await runClean(MODEL_STANDBY, 3)).toEqual(report);
});
