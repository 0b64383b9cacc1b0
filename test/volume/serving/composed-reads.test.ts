/** Reads of a partial block, which come from two objects. */
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { ArchipelagoError, type Generation } from '../../../src/base/index.ts';
import { type BlockObject, readEachRange, type StoreWaiter } from '../../../src/blocker/index.ts';
import { readComposed } from '../../../src/volume/serving/partial-blocks.ts';

it('does not return the buffer of a failed read while the store still fills a part of it', async () => {
  const waiters: StoreWaiter[] = [];
  const object: BlockObject = {
    generation: 1 as Generation,
    index: 0,
    release: () => undefined,
    readRanges: (ranges, waiter) => readEachRange(object, ranges, waiter),
    read(_offset, _into, waiter) {
      waiters.push(waiter);
      return false;
    },
  };
  let outcome: unknown = null;
  readComposed(object, object, { presenceLow: 1, presenceHigh: 0 }, 0, new Uint8Array(8192), 64 * 4096).catch(
    (error: unknown) => (outcome = error),
  );
  const failure = new ArchipelagoError('io-error', 'injected');
  waiters[0]!.storeDone(failure);
  await turn();
  expect(outcome).toBeNull();
  waiters[1]!.storeDone(null);
  await turn();
  expect(outcome).toBe(failure);
});
