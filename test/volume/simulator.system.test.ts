/** The simulator's volume scenario: deterministic replay, and a few clean seeds. */
import { describe, expect, it } from 'vitest';
import { SCENARIOS, scenarioOf } from '../../chaos/sim/scenarios.ts';
import { itRunsClean, seedRange } from '../chaos/seeds.ts';

const volume = scenarioOf('volume');

describe('simulated volumes', () => {
  it('replay identically from their seed', async () => {
    const first = await volume.run(3, null);
    expect(await volume.run(3, null)).toEqual(first);
    expect(first.totals.events).toBeGreaterThan(500);
  });

  it('have planted bugs with unique names across all scenarios', () => {
    const names = SCENARIOS.flatMap(({ bugs }) => bugs.map(({ name }) => name));
    expect(new Set(names).size).toBe(names.length);
  });

  // Seed 9 starts from a map with placed entries.
  itRunsClean(volume, [...seedRange(1, 5), 9]);
});
