import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { MISTAKES } from './mistakes.ts';
import { replay } from './sequence.ts';

const MAIN = join(import.meta.dirname, 'planted-main.ts');
/** The search continues after the recorded seed, because any change of the product can alter a sequence. */
const SEEDS = 300;

it.each(MISTAKES)('catches $name', { timeout: 1_800_000 }, async ({ name, seed, property }) => {
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN, name, String(seed), String(SEEDS)]);
  expect(stdout, 'no sequence has failed').not.toBe('');
  const found = JSON.parse(stdout);
  expect(found.property, found.transcript).toBe(property);
  // The violation must be due to the mistake.
  expect((await replay(found.steps)).violation, found.transcript).toBeNull();
});
