/** A promise wrapper for store operations, for paths that can afford a promise. */
import type { StoreWaiter } from './store.ts';

/** Starts an operation with its own waiter. `start` must return the result of the store call. */
export function storeCall(start: (waiter: StoreWaiter) => boolean, isScan = false): Promise<void> {
  return new Promise((resolve, reject) => {
    if (start({ isScan, storeDone: (error) => (error ? reject(error) : resolve()) })) resolve();
  });
}
