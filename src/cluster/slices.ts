/** Scans of all volumes, which must not keep Raft from the event loop. */
import { nextTurn } from '../base/index.ts';

/** At most a few milliseconds of work. */
const ITEMS_PER_TURN = 1000;

/** Calls `visit` for each item, also for those that it appends, until it returns false. */
export async function visitInSlices<Item>(items: readonly Item[], visit: (item: Item) => unknown): Promise<void> {
  for (let place = 0; place < items.length; place++) {
    if (place > 0 && place % ITEMS_PER_TURN === 0) await nextTurn();
    if (visit(items[place]!) === false) return;
  }
}
