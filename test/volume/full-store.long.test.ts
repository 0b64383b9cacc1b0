/**
 * Random volume histories on stores that are sometimes full: no acknowledged write is lost, and no rejected write
 * appears.
 */
import { expect, test } from 'vitest';
import { type FullStore, simulateFullStore } from '../../chaos/sim/volume/full.ts';

const SEEDS = Number(process.env['VOLUME_MODEL_SEEDS'] ?? 12);

test.each<FullStore & { like: string }>([
  { like: 'rados', fence: 'guard', isExact: true },
  { like: 'file', fence: 'copy', isExact: false },
])('volumes on a full store like `$like` match the reference disk', async ({ fence, isExact }) => {
  let [acknowledged, waits, refusals] = [0, 0, 0];
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { world, counts } = simulateFullStore({ seed, steps: 700, faults: true }, { fence, isExact });
    await world.run().catch((error: unknown) => {
      throw new Error(`seed ${seed}`, { cause: error });
    });
    acknowledged += world.acknowledgedWrites;
    waits += counts.waits;
    refusals += counts.refusals;
  }
  expect(acknowledged).toBeGreaterThan(SEEDS * 100);
  if (isExact) expect(Math.min(waits, refusals)).toBeGreaterThan(SEEDS * 4);
});
