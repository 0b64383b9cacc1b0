import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { MISTAKES } from './mistakes.ts';
import { checkSeed } from './sequence.ts';

it.each([0, 14])('sequence %i exposes and destroys no file by surprise', async (seed) => {
  await checkSeed(seed, 24);
});

it.each(MISTAKES)('$name matches one place in $file', ({ file, from }) => {
  expect(readFileSync(file, 'utf8').split(from).length - 1).toBe(1);
});
