import { expect, it } from 'vitest';
import { removalWarning } from '../../src/api/voters.ts';

const members = (count: number) => Array.from({ length: count }, (_, place) => ({ name: `n${place + 1}` }));

it('warns of a removal only if the cluster then tolerates fewer failures', () => {
  expect([2, 3, 4, 5, 6, 7, 8].filter((count) => removalWarning(members(count), 'n1'))).toEqual([3, 5, 7]);
  expect(removalWarning(members(5), 'n1')).toContain('3 voters, and tolerates the failure of only 1');
  const withLearner = [...members(3), { name: 'slow', mayVote: false }];
  expect(removalWarning(withLearner, 'n1')).toContain('only one voter');
  expect(removalWarning(withLearner, 'slow')).toBeNull();
});
