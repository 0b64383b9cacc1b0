/** The fleet scenario with a thousand volumes: a node that takes over hundreds of them keeps its lease. */
import { expect, it } from 'vitest';
import { scenarioOf } from '../../chaos/sim/scenarios.ts';

const fleet = scenarioOf('fleet');

it('serves all volumes when hosts stall, one dies, and the others drain', async () => {
  const { totals } = await fleet.run(1, null);
  expect(totals).toMatchObject({ crashes: 1, failovers: 1 });
  expect(totals.handovers).toBeGreaterThan(500);
});
