/** The simulator's scenario for the object index: deterministic replay, and a few clean seeds. */
import { describe, expect, it } from 'vitest';
import { scenarioOf } from '../../chaos/sim/scenarios.ts';
import { itRunsClean, seedRange } from '../chaos/seeds.ts';

const table = scenarioOf('table');

describe('simulation runs of the object index', () => {
  it('replay identically from their seed', async () => {
    const first = await table.run(4, null);
    expect(await table.run(4, null)).toEqual(first);
  });

  itRunsClean(table, seedRange(1, 5));
});
