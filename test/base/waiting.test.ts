import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, pause, retryUntil } from '../../src/base/index.ts';

/** Returns true if the promise has resolved. */
async function isOver(promise: Promise<void>): Promise<boolean> {
  let over = false;
  void promise.then(() => {
    over = true;
  });
  await new Promise(setImmediate);
  return over;
}

it('a pause ends after its delay, not before', async () => {
  const clock = new ManualClock();
  const waiting = pause(clock, 10);
  clock.advance(9);
  expect(await isOver(waiting)).toBe(false);
  clock.advance(1);
  expect(await isOver(waiting)).toBe(true);
});

it('a pause ends at once when aborted before or during the wait, and leaves no listener', async () => {
  const clock = new ManualClock();
  const controller = new AbortController();
  const waiting = pause(clock, 10, controller.signal);
  const other = pause(clock, 5, controller.signal);
  clock.advance(5);
  expect([await isOver(waiting), await isOver(other)]).toEqual([false, true]);
  controller.abort();
  expect(await isOver(waiting)).toBe(true);
  expect(await isOver(pause(clock, 10, controller.signal))).toBe(true);
  expect(getEventListeners(controller.signal, 'abort')).toEqual([]);
});

/** Runs `retryUntil` with a timeout of 30 ms and an interval of 10 ms. Returns the outcome and the attempts. */
async function retry(attempt: (count: number) => unknown, options: Partial<Parameters<typeof retryUntil>[0]> = {}) {
  const clock = new ManualClock();
  const remainingMs: number[] = [];
  const outcome = retryUntil({ clock, timeoutMs: 30, intervalMs: 10, ...options }, (ms) =>
    attempt(remainingMs.push(ms)),
  ).catch((error: unknown) => ({ error }));
  while (!(await isOver(outcome.then()))) clock.advance(10);
  return { outcome: await outcome, remainingMs };
}

const fail = (code: 'unavailable' | 'conflict', message: string) => Promise.reject(new ArchipelagoError(code, message));
const retryOn = ({ code }: ArchipelagoError) => code === 'unavailable';

it.each([true, null, undefined, 0])('retryUntil polls until the result is not false: %s', async (result) => {
  expect(await retry((count) => count === 2 && result)).toEqual({ outcome: result, remainingMs: [30, 20] });
});

it('retryUntil makes a last attempt at the deadline, and returns false or its error', async () => {
  expect(await retry(() => false)).toEqual({ outcome: false, remainingMs: [30, 20, 10, 0] });
  const { outcome } = await retry((count) => fail('unavailable', `attempt ${count}`), { retryOn });
  expect(outcome).toMatchObject({ error: { message: 'attempt 4' } });
});

it('retryUntil retries only the selected errors', async () => {
  const attempt = (count: number) => fail(count === 1 ? 'unavailable' : 'conflict', `attempt ${count}`);
  expect((await retry(attempt, { retryOn })).outcome).toMatchObject({ error: { message: 'attempt 2' } });
  expect((await retry(attempt)).outcome).toMatchObject({ error: { message: 'attempt 1' } });
});

it('retryUntil starts no attempt after an abort', async () => {
  const controller = new AbortController();
  const attempt = () => {
    controller.abort('cancelled');
    return false;
  };
  const { signal } = controller;
  expect(await retry(attempt, { signal })).toEqual({ outcome: { error: 'cancelled' }, remainingMs: [30] });
  expect(await retry(attempt, { signal })).toEqual({ outcome: { error: 'cancelled' }, remainingMs: [] });
});
