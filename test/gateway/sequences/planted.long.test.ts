import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { MISTAKES } from './mistakes.ts';
import { checkSeed, replay } from './sequence.ts';

const MAIN = join(import.meta.dirname, 'planted-main.ts');
/** The search continues after the recorded seed, because any change of the product can alter a sequence. */
const SEEDS = 300;

it.for(MISTAKES)('catches $name', { timeout: 1_800_000 }, async ({ name, seed, property }, { annotate }) => {
  const args = [MAIN, name, String(seed), String(SEEDS)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(stdout, 'no sequence has failed').not.toBe('');
  const found = JSON.parse(stdout);
  expect(found.property, found.transcript).toBe(property);
  // The violation must be due to the mistake. Steps depend on the state, so the seed may give other steps without it.
  await checkSeed(found.seed);
  expect((await replay(found.steps)).violation, found.transcript).toBeNull();
  if (found.seed !== seed) await annotate(`record seed ${found.seed} in mistakes.ts`);
});
