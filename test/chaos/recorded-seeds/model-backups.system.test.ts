/** One seed of the model scenario for backups. The long tier has more, and the planted bugs. */
import { expect, it } from 'vitest';
import { MODEL_BACKUPS } from '../../../chaos/sim/model/backups/scenario.ts';
import { runClean } from '../seeds.ts';

it('a seed agrees with the model, and repeats exactly', async () => {
  const report = await runClean(MODEL_BACKUPS, 3);
  expect(report.counts['backup restore --all']).toBeGreaterThan(0);
  expect(await runClean(MODEL_BACKUPS, 3)).toEqual(report);
});
