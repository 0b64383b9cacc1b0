/** Planted bugs that each omit a fencing rule. They show when a paused owner resumes after a takeover. */
import type { Generation } from '../../../../src/base/index.ts';
import { type StoreWaiter, storeCall, type WritableBlockObject } from '../../../../src/blocker/index.ts';
import type { OpenMap } from '../../../../src/mapper/index.ts';
import type { ServedVolume } from '../../../../src/volume/serving/served-volume.ts';
import type { Bug } from './bug.ts';

interface ServedInside {
  readonly fencer: object | null;
}

interface MapInside {
  live: { uncleanGenerations: readonly Generation[]; liveGenerations: readonly Generation[] };
  readonly options: { readonly naming: object };
}

const insideServed = (served: ServedVolume) => served as unknown as ServedInside;
const insideMap = (map: OpenMap) => map as unknown as MapInside;

/** Patches the fencing of a map's objects. */
function fenceBy(map: OpenMap, by: (object: WritableBlockObject, fence: WritableBlockObject['fence']) => void): void {
  const object = map.store.object.bind(map.store);
  map.store.object = (...name) => {
    const made = object(...name);
    by(made, made.fence.bind(made));
    return made;
  };
}

export const FENCE_BUGS: readonly Bug[] = [
  {
    name: 'nothing-claimed',
    mistake: 'no object is fenced',
    seed: 8,
    caughtBy: 'reads-are-current',
    history: 'A submits v1; takeover; B writes v2, acknowledged; v1 lands',
    hooks: {
      map: (map) =>
        fenceBy(map, (object) => {
          object.fence = () => true;
        }),
    },
  },
  {
    name: 'read-does-not-claim',
    mistake: 'a read does not fence its object',
    seed: 24,
    caughtBy: 'reads-are-current',
    history: 'A submits v1; takeover; B reads 0 without fencing; v1 lands; B reads v1',
    hooks: {
      map: (map) =>
        fenceBy(map, (object, fence) => {
          object.fence = () => true;
          let fenced: Promise<void> | null = null;
          const first = (change: (waiter: StoreWaiter) => boolean, waiter: StoreWaiter): boolean => {
            fenced ??= storeCall(fence);
            fenced
              .then(() => storeCall(change))
              .then(
                () => waiter.storeDone(null),
                (error) => waiter.storeDone(error),
              );
            return false;
          };
          const [write, zero] = [object.write.bind(object), object.zero.bind(object)];
          object.write = (offset, data, waiter) => first((each) => write(offset, data, each), waiter);
          object.zero = (offset, length, waiter) => first((each) => zero(offset, length, each), waiter);
        }),
    },
  },
  {
    name: 'failover-goes-on-naming',
    mistake: 'a failover keeps the previous naming generation',
    seed: 20,
    caughtBy: 'snapshots-never-change',
    history: 'A submits v1 to a new name; takeover; B writes v2 to the same name, acknowledged; v1 lands',
    hooks: {
      map: (map) => {
        const { uncleanGenerations } = insideMap(map).live;
        const before = uncleanGenerations.at(-1);
        if (before !== undefined) Object.defineProperty(map, 'naming', { get: () => before });
      },
    },
  },
  {
    name: 'claimed-recorded-too-early',
    mistake: 'the unclean generations are cleared before all objects are fenced',
    seed: 18,
    caughtBy: 'reads-are-current',
    history:
      "A's v1 is in flight; takeover; B records that nothing is unclean; handover to C; " +
      'C writes v2 without fencing; v1 lands',
    hooks: {
      served: (served) => {
        if (insideServed(served).fencer !== null) void served.map.recordFenced();
      },
    },
  },
];
