import { expect, it } from 'vitest';
import { SEED } from '../../support/seed.ts';
import { CLIENTS } from './clients/perform.ts';
import { checkSeed, type Run } from './sequence.ts';

const SEEDS = Array.from({ length: 200 }, (_, index) => SEED + index);
const passed: Run[] = [];

it.each(SEEDS)('sequence %i exposes and destroys no file by surprise', { timeout: 1_800_000 }, async (seed) => {
  passed.push(await checkSeed(seed));
});

// A product that refuses everything would have no violation either.
it('each operation of each client has succeeded', async ({ annotate }) => {
  const steps = passed.flatMap((run) => run.steps);
  const succeeded = steps.filter(({ refusal }) => refusal === null).map(({ step }) => `${step.kind} via ${step.via}`);
  const total = (count: 'probes' | 'restores') => passed.reduce((sum, run) => sum + run[count], 0);
  await annotate(
    `${passed.length} sequences, ${steps.length} operations (${succeeded.length} not refused), ` +
      `${total('probes')} judged requests, ${total('restores')} trial restores`,
  );
  const all = Object.entries(CLIENTS).flatMap(([via, client]) =>
    Object.keys(client).map((kind) => `${kind} via ${via}`),
  );
  expect(all.filter((each) => !succeeded.includes(each))).toEqual([]);
});
