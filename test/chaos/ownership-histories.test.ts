/**
 * Each history that a rule of the ownership protocol prevents: clean with the production code, found out with the rule
 * left out.
 */
import { describe, expect, it } from 'vitest';
import { tellHistory } from '../../chaos/sim/ownership/histories/history.ts';
import { HISTORIES } from '../../chaos/sim/ownership/histories/index.ts';
import { OWNERSHIP } from '../../chaos/sim/ownership/scenario.ts';
import { runWorld } from '../../chaos/sim/scenario.ts';

describe.each(HISTORIES)('$rule', (history) => {
  it('is kept', async () => {
    const { cluster } = await tellHistory(history, null);
    expect(cluster.internalErrors).toEqual([]);
  });

  it(`is missed: ${history.bug.name}, caught by '${history.bug.caughtBy}'`, async () => {
    const { failure } = await runWorld(OWNERSHIP, 2 * HISTORIES.indexOf(history), history.bug.name);
    expect(failure?.detector, failure?.text).toBe(history.bug.caughtBy);
  });
});
