/**
 * Runs each simulated event in its own `setImmediate` callback, so that its promises and microtasks finish before the
 * next event, as in production. Node drains the microtask queue between two callbacks, and a batch of them takes only
 * one event loop iteration. No decision depends on real time.
 */
const BATCH = 32;

/** Calls `step` repeatedly until it returns false. Rejects if it throws. */
export function eachTurn(step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let going = true;
    let waiting = 0;
    const turn = () => {
      waiting--;
      if (!going) return;
      try {
        going = step();
      } catch (error) {
        going = false;
        reject(error);
        return;
      }
      if (!going) resolve();
      else if (waiting === 0) fill();
    };
    const fill = () => {
      for (waiting = 0; waiting < BATCH; waiting++) setImmediate(turn);
    };
    fill();
  });
}

/** Resolves after all pending microtasks have run. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
