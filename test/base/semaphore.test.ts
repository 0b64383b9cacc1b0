import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { nextTurn, Semaphore } from '../../src/base/index.ts';

/** Submits one task for each weight. */
function submit(semaphore: Semaphore, ...weights: number[]) {
  const started: number[] = [];
  const tasks = weights.map((weight, place) => {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const controller = new AbortController();
    const task = () => {
      started.push(place);
      return promise;
    };
    const result = semaphore.run(task, { weight, signal: controller.signal }).catch((error: unknown) => error);
    return { resolve, reject, controller, result };
  });
  return { tasks, newlyStarted: () => nextTurn().then(() => started.splice(0)) };
}

it('passes the slot of a failed task to the next one, and leaves no listener', async () => {
  const { tasks, newlyStarted } = submit(new Semaphore(2), 0, 0, 0, 0);
  expect(await newlyStarted()).toEqual([0, 1]);
  tasks[1]!.reject('failed');
  expect([await tasks[1]!.result, await newlyStarted()]).toEqual(['failed', [2]]);
  expect(getEventListeners(tasks[2]!.controller.signal, 'abort')).toEqual([]);
});

it('runs an oversized task alone, and lets no lighter one overtake it', async () => {
  const { tasks, newlyStarted } = submit(new Semaphore(9, 10), 1, 20, 4, 6, 1);
  for (const [place, expected] of [[0], [1], [2, 3], [4]].entries()) {
    expect(await newlyStarted()).toEqual(expected);
    tasks[place]!.resolve();
  }
});

it('aborts only a task that has not started, which frees those behind it', async () => {
  const { tasks, newlyStarted } = submit(new Semaphore(2, 10), 5, 9, 1, 1);
  for (const { controller } of tasks.slice(0, 2)) controller.abort('cancelled');
  expect([await tasks[1]!.result, await newlyStarted()]).toEqual(['cancelled', [0, 2]]);
  await expect(new Semaphore(1).run(nextTurn, { signal: AbortSignal.abort('early') })).rejects.toBe('early');
});
