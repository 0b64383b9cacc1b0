import { expect, it } from 'vitest';
import { checkClocks } from '../../../src/api/health/rules/clock.ts';

it('does not mistake a slow response for clock skew', () => {
  const exact = ['n1', 'n2'].map((name) => ({ name, clockOffsetMs: 0, roundTripMs: 0 }));
  const skew = (roundTripMs: number) =>
    checkClocks({ clocks: [...exact, { name: 'n3', clockOffsetMs: 1400, roundTripMs }] }).filter(Boolean);
  expect(skew(2800)).toEqual([]);
  expect(skew(2)).toMatchObject([{ message: expect.stringContaining('node n3 is 1 s ahead') }]);
});
