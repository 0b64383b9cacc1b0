/** Each scripted ownership history passes with the production code, and fails when its rule is omitted. */
import { describe, expect, it } from 'vitest';
import { runHistory } from '../../chaos/sim/ownership/histories/history.ts';
import { HISTORIES } from '../../chaos/sim/ownership/histories/index.ts';
import { OWNERSHIP } from '../../chaos/sim/ownership/scenario.ts';
import { runSeed } from '../../chaos/sim/scenario.ts';

describe.each(HISTORIES)('$rule', (history) => {
  it('passes with the production code', async () => {
    const { cluster } = await runHistory(history, null);
    expect(cluster.internalErrors).toEqual([]);
  });

  it(`fails with ${history.bug.name}, caught by '${history.bug.caughtBy}'`, async () => {
    const { failure } = await runSeed(OWNERSHIP, 2 * HISTORIES.indexOf(history), history.bug.name);
    expect(failure?.detector, failure?.text).toBe(history.bug.caughtBy);
  });
});
