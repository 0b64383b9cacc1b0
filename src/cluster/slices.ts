/** Scans of all volumes, which must not keep Raft from the event loop. */
import { nextTurn } from '../base/index.ts';

/** At most a few milliseconds of work. */
const ITEMS_PER_TURN = 1000;

/**
 * Calls `visit` for each item, also for those that it appends, until it returns false. `costOf` returns the number of
 * items as which one counts.
 */
export async function visitInSlices<Item>(
  items: ArrayLike<Item>,
  visit: (item: Item) => unknown,
  costOf?: (item: Item) => number,
): Promise<void> {
  for (let place = 0, cost = 0; place < items.length; place++) {
    if (cost >= ITEMS_PER_TURN) {
      await nextTurn();
      cost = 0;
    }
    if (visit(items[place]!) === false) return;
    cost += costOf?.(items[place]!) ?? 1;
  }
}
