import { expect, it } from 'vitest';
import { CoalescedRuns, forEachBounded, nextTurn, SerialQueue, takeAll } from '../../src/base/index.ts';

/** Work that the test completes explicitly. */
function steered() {
  const runs: PromiseWithResolvers<void>[] = [];
  const work = () => {
    runs.push(Promise.withResolvers());
    return runs.at(-1)!.promise;
  };
  return { runs, work };
}

it('starts a task when the previous one has settled, even if it failed', async () => {
  const { runs, work } = steered();
  const line = new SerialQueue();
  const [first, second] = [line.run(work), line.run(work)];
  await nextTurn();
  expect(runs).toHaveLength(1);
  runs[0]!.reject(new Error('first'));
  await expect(first).rejects.toThrow('first');
  await nextTurn();
  runs[1]!.resolve();
  await second;
});

it('gives all callers during a run the next run and its outcome', async () => {
  const { runs, work } = steered();
  const rounds = new CoalescedRuns(work);
  const outcomes = Promise.allSettled([rounds.run(), rounds.run(), rounds.run()]);
  runs[0]!.resolve();
  await nextTurn();
  expect(rounds.inFlight).not.toBeNull();
  runs[1]!.reject(new Error('second'));
  expect((await outcomes).map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected']);
  expect([runs.length, rounds.inFlight]).toEqual([2, null]);
});

it('throws a failure after the calls in flight have ended, and starts no more', async () => {
  const { runs, work } = steered();
  const all = forEachBounded([1, 2, 3], 2, work);
  runs[0]!.reject(new Error('first'));
  await expect(Promise.race([all, nextTurn()])).resolves.toBeUndefined();
  runs[1]!.resolve();
  await expect(all).rejects.toThrow('first');
  expect(runs).toHaveLength(2);
});

it('takes no item that it does not work on', async () => {
  const items = [1, 2, 3, 4, 5];
  await expect(forEachBounded(takeAll(items), 2, () => Promise.reject(new Error('failed')))).rejects.toThrow('failed');
  expect(items).toEqual([3, 4, 5]);
});
