/** Many concurrent tasks: the event loop runs between any two of them. */
import { expect, it } from 'vitest';
import { Turns } from '../../src/base/turns.ts';

const nextTurn = () => new Promise<void>((resolve) => void setImmediate(resolve));

it('admits the first task at once, and then one per event loop iteration', async () => {
  const turns = new Turns();
  const gone: number[] = [];
  const go = async (place: number) => {
    await turns.next();
    gone.push(place);
  };
  const all = [1, 2, 3].map(go);
  await Promise.resolve();
  expect(gone).toEqual([1]);
  for (const count of [2, 3]) {
    await nextTurn();
    expect(gone.length).toBe(count);
  }
  await Promise.all(all);
  let nobodyWaits = false;
  const waiting = turns.whenIdle().then(() => (nobodyWaits = true));
  await Promise.resolve();
  expect(nobodyWaits).toBe(false);
  await waiting;
  // One iteration later the queue is idle again.
  const fourth = go(4);
  await Promise.resolve();
  expect(gone).toEqual([1, 2, 3, 4]);
  await fourth;
});

it('prefers the task whose client has waited longest at the time of selection', async () => {
  const turns = new Turns();
  const gone: string[] = [];
  const sinceMs = new Map([
    ['late', 7],
    ['early', 3],
  ]);
  const go = async (name: string) => {
    await turns.next(() => sinceMs.get(name) ?? Number.POSITIVE_INFINITY);
    gone.push(name);
  };
  const all = ['first', 'idle', 'late', 'another', 'early', 'awoken'].map(go);
  await nextTurn();
  sinceMs.set('awoken', 5);
  await Promise.all(all);
  expect(gone).toEqual(['first', 'early', 'awoken', 'late', 'idle', 'another']);
});

it('bounds offloaded work, so that an urgent task that arrives later still goes first', async () => {
  const turns = new Turns();
  const thread = Promise.withResolvers<void>();
  const gone: number[] = [];
  let awaited = -1;
  const all = Array.from({ length: 8 }, async (_, place) => {
    await turns.next(() => (place === awaited ? 0 : Number.POSITIVE_INFINITY));
    gone.push(place);
    await turns.offload(thread.promise);
  });
  for (const _ of all) await nextTurn();
  awaited = 7;
  thread.resolve();
  await Promise.all(all);
  expect(gone).toEqual([0, 1, 2, 3, 7, 4, 5, 6]);
});
