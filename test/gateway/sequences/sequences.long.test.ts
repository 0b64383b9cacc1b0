import { expect, it } from 'vitest';
import { SEED } from '../../support/seed.ts';
import { CLIENTS } from './clients/perform.ts';
import { checkSeed } from './sequence.ts';

const SEQUENCES = 200;

it('no sequence exposes or destroys a file by surprise', { timeout: 3_600_000 }, async ({ annotate }) => {
  const totals = { operations: 0, probes: 0, restores: 0 };
  const untested = new Set(
    Object.entries(CLIENTS).flatMap(([via, client]) => Object.keys(client).map((kind) => `${kind} via ${via}`)),
  );
  for (let seed = SEED; seed < SEED + SEQUENCES; seed++) {
    const { steps, probes, restores } = await checkSeed(seed);
    for (const { step, refusal } of steps) if (refusal === null) untested.delete(`${step.kind} via ${step.via}`);
    totals.operations += steps.length;
    totals.probes += probes;
    totals.restores += restores;
  }
  await annotate(JSON.stringify(totals));
  // A product that refuses everything would have no violation either.
  expect([...untested], 'operations that have never succeeded').toEqual([]);
});
