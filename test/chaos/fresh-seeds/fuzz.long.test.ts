/** Each fuzz target from a fresh seed, and the planted bugs. */
import { spawnSync } from 'node:child_process';
import { expect, it, vi } from 'vitest';
import { TARGETS } from '../../../chaos/fuzz/catalog.ts';
import { fuzz } from '../../../chaos/fuzz/supervisor.ts';
import { SEED } from '../../support/seed.ts';

const INPUTS = 5000;

it.each(Object.keys(TARGETS))('%s gives a usable value or a coded error', { timeout: 600_000 }, async (name) => {
  const onReport = vi.fn();
  await fuzz({ targets: [name], seed: SEED * INPUTS, inputs: INPUTS }, onReport);
  // A target whose damage never passes the first check tests little.
  expect(onReport.mock.lastCall![0].accepted).toBeGreaterThan(INPUTS / 100);
});

const run = (args: string) =>
  spawnSync(process.execPath, ['chaos/fuzz/main.ts', ...args.split(' ')], { encoding: 'utf8' });

it.each([
  ['planted-crash', /RangeError/],
  ['planted-wrapped-crash', /ArchipelagoError: parsing/],
  ['planted-loop', /the input hangs/],
  ['planted-wait', /the input hangs/],
  ['planted-buffer', /allocation failed|failed to allocate/i],
  ['planted-heap', /out of memory/],
  ['planted-split', /deep-equal/],
])('%s is detected, and the printed command reproduces it', { timeout: 300_000 }, (name, cause) => {
  const failure = { status: 1, stderr: expect.stringMatching(cause) };
  const found = run(`${name} --seed 1 --inputs 1000`);
  expect(found).toMatchObject(failure);
  expect(run(/to repeat: npm run fuzz -- (.* --inputs 1)\n/.exec(found.stderr)![1]!)).toMatchObject(failure);
});
