/** A few runs of the model scenario. */
import { expect, it } from 'vitest';
import { execute, planOf } from '../../chaos/sim/model/plan.ts';
import { MODEL } from '../../chaos/sim/model/scenario.ts';
import { itRunsClean } from './seeds.ts';

itRunsClean(MODEL, [1, 2, 3]);

it('a seed determines its history, disasters included', async () => {
  const [first, second] = [await execute(planOf(4)), await execute(planOf(4))];
  expect(first.run.counts['gc adopt']).toBeGreaterThan(0);
  expect(second.run.history).toEqual(first.run.history);
});
