/** One seed of the model scenario. `recorded-seeds/model.system.test.ts` has more. */
import { expect, it } from 'vitest';
import { execute, planOf } from '../../chaos/sim/model/plan.ts';

it('a seed determines its history, disasters included', async () => {
  const [first, second] = [await execute(planOf(4)), await execute(planOf(4))];
  expect(first.error).toBeNull();
  expect(first.run.counts['gc adopt']).toBeGreaterThan(0);
  expect(second.run.history).toEqual(first.run.history);
});
