import { expect } from 'vitest';
import type { AllowanceName } from '../../chaos/damage/allowances.ts';
import type { SweptStore } from '../../chaos/damage/store.ts';
import { sweep } from '../../chaos/damage/sweep.ts';

/** Runs the named cases of the damage sweep. A name that the sweep does not have fails too. */
export async function expectOutcomes(
  newStore: () => SweptStore,
  expected: Record<string, AllowanceName | 'error' | 'no effect'>,
): Promise<void> {
  const results = await sweep({ newStore, isChosen: (name) => name in expected });
  const outcomes = results.map(({ name, violation, allowances, errors }) => [
    name,
    violation ?? allowances[0] ?? (errors.length > 0 ? 'error' : 'no effect'),
  ]);
  expect(Object.fromEntries(outcomes)).toEqual(expected);
}
