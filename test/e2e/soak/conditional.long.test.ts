/** The soak of conditional requests, shortened to one fault of each kind. */
import { expect, it } from 'vitest';
import { soak } from '../../../chaos/process/soaks/conditional.ts';
import { expectCleanSoak } from '../support/soak.ts';

it(soak.summary, async () => {
  const counts = await expectCleanSoak(soak.run, 1);
  expect(counts.operations).toBeGreaterThanOrEqual(5000);
  expect(counts.faults).toBeGreaterThanOrEqual(6);
  const outcomes = [
    'put201',
    'put412',
    'post202',
    'post412',
    'copy201',
    'copy412',
    'delete204',
    'delete412',
    'get200',
    'get404',
  ];
  expect(Object.keys(counts)).toEqual(expect.arrayContaining(outcomes));
});
