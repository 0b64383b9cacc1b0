/**
 * A volume owner in a separate process, so that a test can pause it: `rados-owner.ts PLACE`. It creates its objects and
 * notifies its parent. On a message from the parent, it submits every kind of change and reports the results.
 */
import { setImmediate as turn } from 'node:timers/promises';
import { openAt, type Place } from '../../../chaos/ceph/stores.ts';
import type { ArchipelagoError } from '../../../src/base/index.ts';
import type { VolumeStore } from '../../../src/blocker/index.ts';
import { done, generationOf, owner, pattern } from '../../contract/store-support.ts';

export const GENERATION = generationOf(7);
/** The objects exceed the socket buffers, so most of the writes are still in this process when it is paused. */
export const OBJECTS = 14;
export const OBJECT_BYTES = 4 << 20;
export const RECORD_BYTES = 100;

/** The initial content of each object. `SECOND` overwrites it. */
export const FIRST = pattern(1, OBJECT_BYTES);
export const SECOND = pattern(2, OBJECT_BYTES);

export type OwnerMessage = 'made' | 'submitted' | { readonly ends: readonly (string | null)[] };

/** Submits changes in the order that an owner uses: objects, journal records, then the header. */
async function submitAll(volume: VolumeStore): Promise<Promise<void>[]> {
  const object = (index: number) => volume.object(GENERATION, index);
  const changes = Array.from({ length: OBJECTS }, (_, index) =>
    done((waiter) => object(index).write(0, SECOND, waiter)),
  );
  // The driver sends writes at the end of the turn, and orders changes only within one handle.
  await turn();
  changes.push(
    done((waiter) => object(0).zero(0, 4096, waiter)),
    done((waiter) => object(1).fence(waiter)),
    done((waiter) => object(2).remove(waiter)),
    done((waiter) => object(OBJECTS).create(0, SECOND, waiter)),
    done((waiter) => volume.appendJournal(1, RECORD_BYTES, pattern(2, RECORD_BYTES), waiter)),
    done((waiter) => volume.appendJournal(5, 0, pattern(2, RECORD_BYTES), waiter)),
    volume.writeHeader(pattern(2, RECORD_BYTES)),
    volume.dropSegments(2),
  );
  return changes;
}

async function work(place: Place, notify: (what: OwnerMessage) => void): Promise<void> {
  const volume = await owner(await openAt(place), 1, 1);
  await volume.writeHeader(FIRST.subarray(0, RECORD_BYTES));
  for (const segment of [1, 2])
    await done((waiter) => volume.appendJournal(segment, 0, pattern(1, RECORD_BYTES), waiter));
  for (let index = 0; index < OBJECTS; index++)
    await done((waiter) => volume.object(GENERATION, index).create(0, FIRST, waiter));
  notify('made');
  process.once('message', async () => {
    const changes = await submitAll(volume);
    notify('submitted');
    void Promise.all(
      changes.map((change) =>
        change.then(
          () => null,
          (error: ArchipelagoError) => error.code,
        ),
      ),
    ).then((ends) => notify({ ends }));
  });
}

// Tests also import this module for its constants.
if (process.send !== undefined && process.argv[2]?.startsWith('{') === true) {
  await work(JSON.parse(process.argv[2]) as Place, (what) => process.send?.(what));
}
