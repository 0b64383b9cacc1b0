/**
 * A seed determines its run: no real timer, I/O or thread takes part, and the run is of the same kind with a planted
 * bug and without.
 */
import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import { type Outcome, runSeed, type Scenario } from '../../chaos/sim/scenario.ts';
import { scenarioOf } from '../../chaos/sim/scenarios.ts';
import { runSeries } from '../../chaos/sim/series.ts';
import { runClean } from './seeds.ts';

const OWNERSHIP = scenarioOf('ownership');

async function firstFound(scenario: Scenario, bug: string, first: number): Promise<Outcome> {
  let found: Outcome | null = null;
  await runSeries({ scenarios: [scenario], first, count: 200, bug, threads: 1, goesOn: () => true }, (outcome) => {
    if (outcome.failure !== null) found = outcome;
  });
  expect(found, `${bug} from ${first} on`).not.toBeNull();
  return found as unknown as Outcome;
}

describe('a seed', () => {
  it.each([
    ['only histories', 'reads-move-ownership', 'histories'],
    ['only randomized runs', 'new-leader-expires-at-once', 'worlds'],
  ])('that exposes a bug of %s runs the same kind of simulation without the bug', async (_what, bug, kind) => {
    for (const first of [1, 2]) {
      const { scenario, seed, failure } = await firstFound(OWNERSHIP, bug, first);
      expect(await runSeed(scenarioOf(scenario), seed, bug)).toMatchObject({ failure });
      const without = await runSeed(scenarioOf(scenario), seed, null);
      expect(without).toMatchObject({ failure: null, report: { counts: { [kind]: 1 } } });
    }
  });
});

describe('a run', () => {
  // The fleet scenario has the nodes of the ownership scenario.
  it.each(['raft', 'ownership', 'volume', 'file', 'table'])(
    'of the %s scenario waits for no real timer, I/O or thread',
    async (name) => {
      const inRun = new AsyncLocalStorage<true>();
      const resources = new Set<string>();
      const hook = createHook({ init: (_id, type) => void (inRun.getStore() && resources.add(type)) }).enable();
      await inRun.run(true, () => runClean(scenarioOf(name), 3)).finally(() => hook.disable());
      expect(resources).toContain('Immediate');
      // Node runs each of these in the order of creation, whatever the load.
      expect(
        [...resources].filter((type) => !['PROMISE', 'Microtask', 'TickObject', 'Immediate'].includes(type)),
      ).toEqual([]);
    },
  );
});
