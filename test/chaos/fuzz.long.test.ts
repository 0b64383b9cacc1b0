/** A short run of each fuzz target. `fresh-seeds/fuzz.long.test.ts` has longer ones, and the planted bugs. */
import { expect, it } from 'vitest';
import { TARGETS } from '../../chaos/fuzz/catalog.ts';
import { type FuzzReport, fuzz } from '../../chaos/fuzz/supervisor.ts';
import { SEED } from '../support/seed.ts';

it('each parser gives a usable value or a coded error for mutated input', { timeout: 120_000 }, async () => {
  const targets = Object.keys(TARGETS);
  const reports: FuzzReport[] = [];
  await fuzz({ targets, seed: SEED, inputs: 100 }, (report) => reports.push(report));
  const withBothOutcomes = reports.filter(({ intact, accepted, errors }) => intact + accepted > 0 && errors.length > 0);
  expect(withBothOutcomes.map(({ name }) => name)).toEqual(targets);
});

it('reports a message with Unicode line separators', async () => {
  const messages: string[] = [];
  await fuzz({ targets: ['planted-line-separators'], seed: 1, inputs: 100 }, ({ errors }) =>
    messages.push(...errors.map(([message]) => message)),
  );
  expect(messages).toContain('corrupt: one\u2028two\u2029three');
});
