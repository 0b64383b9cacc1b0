/** Bugs in which an owner acknowledges, snapshots or hands over before in-flight writes have reached the store. */
import { ArchipelagoError, type Generation } from '../../../../src/base/index.ts';
import type { WritableBlockObject } from '../../../../src/blocker/index.ts';
import { type Bug, insideMap, watchServed, wrap } from './bug.ts';

export const DRAIN_BUGS = {
  recordsAfterAnswer: {
    name: 'records-after-answer',
    mistake: 'the owner acknowledges a write before it journals the map change',
    caughtBy: 'linearizability',
    plant: (node) =>
      watchServed(node, ({ map }) => {
        const unheard = (error: unknown) => {
          // The write is already acknowledged, so errors such as an expired lease or a store failure are lost.
          if (!(error instanceof ArchipelagoError)) throw error;
        };
        wrap(insideMap(map), 'recordChange', (record) => async (change) => void record(change).catch(unheard));
      }),
  },
  doesNotDrain: {
    name: 'does-not-drain',
    mistake: 'a snapshot or handover does not wait for in-flight I/O',
    caughtBy: 'linearizability',
    plant: (node) =>
      watchServed(node, (served) => {
        wrap(served, 'stopAdmitting', (stop) => async () => void stop());
        served.forgetBlocks = () => undefined;
      }),
  },
  removesAtOnce: {
    name: 'removes-before-record',
    mistake: 'a trim deletes the object before its journal record is durable',
    caughtBy: 'guest-errors',
    plant: (node) =>
      watchServed(node, ({ map, blockSizeBytes }) => {
        wrap(map.store, 'object', (object) => (generation, index) => {
          const made: WritableBlockObject = object(generation, index);
          wrap(
            made,
            'zero',
            (zero) => (offset, length, waiter) =>
              length === blockSizeBytes ? made.remove(waiter) : zero(offset, length, waiter),
          );
          return made;
        });
      }),
  },
  removesLate: {
    name: 'reuses-name-before-removal',
    mistake: 'an object name is reused while its deletion runs in the background',
    caughtBy: 'guest-errors',
    plant: (node) =>
      watchServed(node, ({ map, pages }) => {
        wrap(insideMap(map), 'recordChange', (record) => async (change) => {
          const generation = change.kind === 'absent' ? pages.generationOf(change.index) : 0;
          await record(change);
          if (change.kind === 'absent' && generation > 0)
            map.store.object(generation as Generation, change.index).remove({ storeDone: () => undefined });
        });
      }),
  },
  mergesWithoutDrain: {
    name: 'merge-outlives-handover',
    mistake: 'a handover waits for guest I/O, but not for merges of partial blocks',
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchServed(node, (served) => {
        const { responses, blocks } = served as unknown as {
          readonly responses: { inFlight: number };
          readonly blocks: Map<number, unknown>;
        };
        wrap(
          served,
          'withBlock',
          (withBlock) => (block, work) =>
            withBlock(block, async () => {
              responses.inFlight--;
              await work().finally(() => {
                responses.inFlight++;
              });
            }),
        );
        served.forgetBlocks = () => blocks.clear();
      }),
  },
  mergeOutlivesWrite: {
    name: 'merge-outlives-first-write',
    mistake: 'the merge of a partial block that is shared again continues after a write has recreated its object',
    caughtBy: 'linearizability',
    plant: (node) =>
      watchServed(node, (served) => {
        wrap(served, 'blockOf', (blockOf) => (index) => {
          const block = blockOf(index);
          let { merge } = block;
          return Object.defineProperty(block, 'merge', {
            configurable: true,
            get: () => merge,
            set(next: typeof merge) {
              if (next !== null || block.partial === null || block.writable !== null) merge = next;
            },
          });
        });
      }),
  },
} satisfies Record<string, Bug>;
