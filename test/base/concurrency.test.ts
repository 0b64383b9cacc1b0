import { expect, it } from 'vitest';
import { forEachBounded, nextTurn, OneAtATime, SharedRounds } from '../../src/base/index.ts';

/** Work that ends when the test says so. */
function steered() {
  const runs: PromiseWithResolvers<void>[] = [];
  const work = () => {
    runs.push(Promise.withResolvers());
    return runs.at(-1)!.promise;
  };
  return { runs, work };
}

it('begins work when that before it has ended, though in a failure', async () => {
  const { runs, work } = steered();
  const line = new OneAtATime();
  const [first, second] = [line.run(work), line.run(work)];
  await nextTurn();
  expect(runs).toHaveLength(1);
  runs[0]!.reject(new Error('first'));
  await expect(first).rejects.toThrow('first');
  await nextTurn();
  runs[1]!.resolve();
  await second;
});

it('gives all who come during a round the next one, with its outcome', async () => {
  const { runs, work } = steered();
  const rounds = new SharedRounds(work);
  const outcomes = Promise.allSettled([rounds.run(), rounds.run(), rounds.run()]);
  runs[0]!.resolve();
  await nextTurn();
  expect(rounds.underWay).not.toBeNull();
  runs[1]!.reject(new Error('second'));
  expect((await outcomes).map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected']);
  expect([runs.length, rounds.underWay]).toEqual([2, null]);
});

it('tells of a failure when the work beside it has ended, and begins no more', async () => {
  const { runs, work } = steered();
  const all = forEachBounded([1, 2, 3], 2, work);
  runs[0]!.reject(new Error('first'));
  await expect(Promise.race([all, nextTurn()])).resolves.toBeUndefined();
  runs[1]!.resolve();
  await expect(all).rejects.toThrow('first');
  expect(runs).toHaveLength(2);
});
