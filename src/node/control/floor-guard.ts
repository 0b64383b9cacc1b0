/** Keeps the handlers of a node from running below the floor. */
import type { Floor } from '../../cluster/membership/floor.ts';

type Handler = (...call: never[]) => unknown;

/** Returns handlers that wait for the floor, or fail with the reason why it is not reached. */
export function guardedByFloor<Handlers extends Record<string, Handler>>(
  floor: Pick<Floor, 'isReached' | 'admit'>,
  handlers: Handlers,
  exempt: readonly (keyof Handlers)[],
): Handlers {
  const guard =
    (handler: Handler): Handler =>
    (...call) =>
      floor.isReached ? handler(...call) : floor.admit().then(() => handler(...call));
  const entries = Object.entries(handlers).map(([name, each]) => [name, exempt.includes(name) ? each : guard(each)]);
  return Object.fromEntries(entries);
}
