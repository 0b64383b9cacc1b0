/** The registry against that of the previous version. */
import { it } from 'vitest';
import { PREVIOUS_LEVEL } from '../../chaos/process/released.ts';
import { expectEqualRegistries } from './released-logs.ts';

// Every cluster begins at level 1, and the previous upgrade may be unfinished.
it.each([1, PREVIOUS_LEVEL - 1, PREVIOUS_LEVEL])('random logs at level %i produce equal results and states', (level) =>
  expectEqualRegistries(level),
);
