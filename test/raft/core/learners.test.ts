import { expect, it } from 'vitest';
import { BatchedLearners } from '../../../src/raft/core/learners.ts';
import { Progress } from '../../../src/raft/core/progress.ts';
import { DEFAULT_CORE_OPTIONS, type LogIndex } from '../../../src/raft/core/types.ts';

it('serves many expedited learners in slices', () => {
  const learners = new BatchedLearners(DEFAULT_CORE_OPTIONS);
  const names = Array.from({ length: 70 }, (_, place) => `n${place}`);
  for (const name of names) learners.add(name, new Progress(1 as LogIndex, DEFAULT_CORE_OPTIONS));
  learners.release(names.length);
  learners.ready.clear();
  for (const name of names) learners.expedite(name, 5 as LogIndex);
  const slices: number[] = [];
  while (learners.ready.size > 0) {
    slices.push(learners.ready.size);
    learners.ready.clear();
    learners.release();
  }
  expect(slices).toEqual([32, 32, 6]);
});
