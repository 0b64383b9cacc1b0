/** Bugs in which a new owner fences the previous one incompletely, too late or not at all. */
import { ArchipelagoError, type Generation, type VolumeId } from '../../../../src/base/index.ts';
import { type StoreWaiter, storeCall, type WritableBlockObject } from '../../../../src/blocker/index.ts';
import type { OpenMap } from '../../../../src/mapper/index.ts';
import type { Block } from '../../../../src/volume/serving/block.ts';
import type { ServedVolume } from '../../../../src/volume/serving/served-volume.ts';
import type { SimLog } from '../../volume/disk.ts';
import { type Bug, insideMap, watchServed, wrap } from './bug.ts';

interface ServedInside {
  readonly blocks: { fence(block: Block, writable: WritableBlockObject): void };
  fencer: { has(index: number): boolean; add(index: number): void } | null;
}

const insideServed = (served: ServedVolume) => served as unknown as ServedInside;

/** Calls `by` to patch each block object that the map's owner opens. */
function objectsBy(map: OpenMap, by: (object: WritableBlockObject) => void): void {
  wrap(map.store, 'object', (object) => (generation, index) => {
    const made = object(generation, index);
    by(made);
    return made;
  });
}

/** Private members of the simulated stores. */
interface StoreInside {
  epoch: number;
  log: object;
  readonly logs: Map<number, { epoch?: number }>;
}

export const FENCE_BUGS = {
  readsDoNotClaim: {
    name: 'reads-do-not-claim',
    mistake: 'the new owner fences an object before a write, but not before a read',
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchServed(node, ({ map }) =>
        objectsBy(map, (object) => {
          const fence = object.fence.bind(object);
          object.fence = () => true;
          let fenced: Promise<void> | null = null;
          wrap(object, 'write', (write) => (offset, data, waiter: StoreWaiter) => {
            fenced ??= storeCall(fence);
            fenced
              .then(() => storeCall((each) => write(offset, data, each)))
              .then(
                () => waiter.storeDone(null),
                (error) => waiter.storeDone(error),
              );
            return false;
          });
        }),
      ),
  },
  logIsNotSealed: {
    name: 'log-is-not-sealed',
    mistake: 'the new owner continues a log that the previous owner can still write',
    caughtBy: 'corrupt',
    plant(node) {
      wrap(node.store, 'takeOver', (takeOver) => async (volume, epoch, clean) => {
        const former = [...(node.store.disk.logs.get(volume)?.values() ?? [])].map(
          (log) => log.owner,
        ) as unknown as (StoreInside | null)[];
        const takeover = await takeOver(volume, epoch, clean);
        for (const store of former) if (store !== null) store.log = (takeover.store as unknown as StoreInside).log;
        return takeover;
      });
    },
  },
  readsBeforeSealing: {
    name: 'reads-before-sealing',
    mistake: 'the new owner reads the log before it seals it',
    caughtBy: 'linearizability',
    plant(node) {
      const { trusted } = node.store as unknown as { trusted(volume: VolumeId): [number, SimLog] | undefined };
      wrap(node.store, 'takeOver', (takeOver) => async (volume, epoch, clean) => {
        const log = trusted.call(node.store, volume)?.[1];
        const header = log?.header?.slice() ?? null;
        const segments = Array.from(log?.segments ?? [], ([number, file]) => ({ number, bytes: file.bytes() }));
        return { ...(await takeOver(volume, epoch, clean)), header, segments };
      });
    },
  },
  claimIsNotKept: {
    name: 'claim-is-not-kept',
    mistake: 'the owner serves I/O from a fencing copy before the copy has replaced the object',
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchServed(node, ({ map }) =>
        objectsBy(map, (object) => {
          wrap(object, 'fence', (fence) => (waiter) => {
            const name = `${object.generation}/${object.index}`;
            const file = node.store.disk.objects.get(name);
            if (file === undefined || node.store.disk.fence === 'guard') return fence(waiter);
            (map.store as unknown as { descriptors: Map<string, typeof file> }).descriptors.set(name, file.copy());
            return true;
          });
        }),
      ),
  },
  keepsNamingGeneration: {
    name: 'keeps-naming-generation',
    mistake: "after a failover, new objects use the previous owner's naming generation",
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchServed(node, ({ map }) => {
        const before = insideMap(map).live.uncleanGenerations.at(-1);
        if (before !== undefined) Object.defineProperty(map, 'naming', { get: () => before as Generation });
      }),
  },
  guardIsEqual: {
    name: 'guard-is-equal',
    mistake: "the guard accepts a write only if the object's epoch equals the owner's",
    caughtBy: 'guest-errors',
    plant(node) {
      watchServed(node, ({ map, epoch }) =>
        objectsBy(map, (object) => {
          wrap(object, 'write', (write) => (offset, data, waiter) => {
            const file = node.store.disk.objects.get(`${object.generation}/${object.index}`);
            return write(offset, data, {
              storeDone: (error) =>
                waiter.storeDone(error ?? (file !== undefined && file.epoch !== epoch ? staleError() : null)),
            });
          });
        }),
      );
    },
  },
  handOverIsClean: {
    name: 'handover-forgets-unclean',
    mistake: 'a handover does not pass on the unclean generations',
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchServed(node, (served) => {
        const inside = insideMap(served.map);
        if ('generation' in inside.options.naming) return;
        inside.live = { ...inside.live, uncleanGenerations: [] };
      }),
  },
  snapshotDoesNotClaim: {
    name: 'snapshot-does-not-claim',
    mistake: 'a snapshot does not wait until the objects of previous owners are fenced',
    caughtBy: 'fixed-snapshots',
    plant: (node) =>
      watchServed(node, (served) => {
        served.fenceAll = () => Promise.resolve();
        Object.defineProperty(served.map, 'hasUnclean', { get: () => false });
      }),
  },
  remembersClaims: {
    name: 'remembers-claims',
    mistake: 'a process that regains a volume still treats objects as fenced',
    caughtBy: 'stale-writes',
    plant(node) {
      const known = new Set<string>();
      watchServed(node, (served) => {
        const { fencer } = insideServed(served);
        if (fencer === null) return;
        const name = (index: number) => `${served.map.store.volume}/${index}`;
        wrap(fencer, 'has', (has) => (index) => known.has(name(index)) || has(index));
        wrap(fencer, 'add', (add) => (index) => {
          known.add(name(index));
          add(index);
        });
      });
    },
  },
  claimDoesNotBlock: {
    name: 'io-beside-claim',
    mistake: 'I/O does not wait until its block is fenced',
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchServed(node, (served) => {
        wrap(insideServed(served).blocks, 'fence', (fence) => (block, writable) => {
          fence(block, writable);
          block.exclusive = false;
        });
      }),
  },
} satisfies Record<string, Bug>;

function staleError() {
  return new ArchipelagoError('stale-epoch', 'the object has a different epoch');
}
