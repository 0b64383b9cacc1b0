/** The simulators on an encrypted store. A fifth of the fresh seeds of the long tier have one too. */
import { afterEach, expect, it, vi } from 'vitest';
import { FIRST_ENCRYPTED_SEED as SEED, SIM_KEY } from '../../../chaos/sim/encryption.ts';
import { scenarioOf } from '../../../chaos/sim/scenarios.ts';
import { runClean } from '../seeds.ts';

afterEach(() => void vi.restoreAllMocks());

it.each([
  ['volume', SEED],
  ['file', SEED],
  ['ownership-cached', SEED],
  ['pieces', SEED],
  // `node recover` meets a registry backup that fails its authentication.
  ['model', 10_044],
])('%s passes all checkers at the encrypted seed %i', async (name, seed) => {
  const blockKey = vi.spyOn(SIM_KEY, 'blockKey');
  await runClean(scenarioOf(name), seed);
  expect(blockKey).toHaveBeenCalled();
});

it('an encrypted run depends only on its seed', async () => {
  const table = scenarioOf('table');
  expect(await runClean(table, SEED)).toEqual(await runClean(table, SEED));
});
