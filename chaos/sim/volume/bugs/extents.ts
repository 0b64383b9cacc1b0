/** Planted bugs in blocks with several sources: their records, folds, copies, fences and garbage collection. */

import type { WritableBlockObject } from '../../../../src/blocker/index.ts';
import { UNITS_PER_SUB_BLOCK } from '../../../../src/mapper/core/entry.ts';
import { type BlockEntry, extentsOf, MAX_SOURCES, type PageWalk, withUnits } from '../../../../src/mapper/index.ts';
import type { Block } from '../../../../src/volume/serving/block.ts';
import { isFolding } from '../../aging.ts';
import type { Hooks } from '../setting.ts';
import { alterRecords, type Bug } from './bug.ts';

/** Patches each handle that the owner opens for a cached block. */
function alterObjects(alter: (object: WritableBlockObject, block: Block) => void): Hooks {
  return {
    served(served) {
      const { store } = served.map;
      const open = store.object.bind(store);
      store.object = (generation, index) => {
        const [object, block] = [open(generation, index), served['blocks'].get(index)];
        if (block !== undefined) alter(object, block);
        return object;
      };
    },
  };
}

function roundToSubBlocks(entry: BlockEntry): BlockEntry {
  const own = extentsOf(entry).filter(({ source }) => source === 0);
  const rounded = own.map(({ first, end }) => ({ first: first - (first % UNITS_PER_SUB_BLOCK), end }));
  return withUnits(entry, entry.sources[0], rounded);
}

function swapNewestBases(entry: BlockEntry): BlockEntry {
  const [own, one, other, ...rest] = entry.sources;
  return entry.sources.length < MAX_SOURCES ? entry : { ...entry, sources: [own, other!, one!, ...rest] };
}

export const EXTENT_BUGS: readonly Bug[] = [
  {
    name: 'record-rounds-to-sub-blocks',
    mistake: 'a record assigns the start of a sub-block to the own object, which has only a later extent of it',
    seed: 5,
    caughtBy: 'reads-are-current',
    hooks: alterRecords(roundToSubBlocks),
  },
  {
    name: 'record-swaps-sources',
    mistake: 'the record of a block with eight sources lists two of them in the wrong order',
    seed: 10,
    caughtBy: 'reads-are-current',
    hooks: alterRecords(swapNewestBases),
  },
  {
    name: 'fold-omits-extent',
    mistake: 'a fold does not write its last extent',
    seed: 1,
    caughtBy: 'reads-are-current',
    hooks: alterObjects((object, block) => {
      const create = object.createRanges.bind(object);
      if (isFolding(block)) object.createRanges = (ranges, waiter) => create(ranges.slice(0, -1), waiter);
    }),
  },
  {
    name: 'fold-recorded-before-its-data',
    mistake: 'a fold does not wait for the creation of its object',
    seed: 42,
    caughtBy: 'acknowledged-survives-death',
    hooks: alterObjects((object, block) => {
      const create = object.createRanges.bind(object);
      if (!isFolding(block)) return;
      object.createRanges = (ranges) => {
        const copies = ranges.map(({ offset, bytes }) => ({ offset, bytes: Uint8Array.from(bytes) }));
        create(copies, { storeDone: () => undefined });
        return true;
      };
    }),
  },
  {
    name: 'aged-block-not-fenced',
    mistake: 'the own object of a block with several bases is not fenced',
    seed: 242,
    caughtBy: 'reads-are-current',
    hooks: alterObjects((object, block) => {
      const fence = object.fence.bind(object);
      object.fence = (waiter) => block.sources.length > 2 || fence(waiter);
    }),
  },
  {
    name: 'copy-ahead-without-lock',
    mistake: 'a copy ahead of a sequential writer does not lock its range, and overwrites newer data',
    seed: 1,
    caughtBy: 'reads-are-current',
    hooks: {
      served(served) {
        const copyAhead = served['copyAhead'];
        const copy = copyAhead['copy'].bind(copyAhead);
        copyAhead['copy'] = (block, units) => {
          Object.assign(block['tasks'].at(-1)!, { startBytes: 0, endBytes: 0 });
          return copy(block, units);
        };
      },
    },
  },
  {
    name: 'walk-marks-one-base',
    mistake: 'GC marks only the own object and the newest base of a block',
    seed: 2,
    caughtBy: 'no-live-object-freed',
    hooks: {
      collection(collection) {
        const marking = collection['marking'];
        const markTree = marking['markTree'].bind(marking);
        const patched = new WeakSet<object>();
        marking['markTree'] = (reached, ...rest) => {
          if (!patched.has(reached.maps)) limitSources(reached.maps);
          patched.add(reached.maps);
          return markTree(reached, ...rest);
        };
      },
    },
  },
];

function limitSources(walk: PageWalk): void {
  const visitor = walk['visitor'];
  const [supply, object] = [walk.supply.bind(walk), visitor.object.bind(visitor)];
  const visits = new Map<number, number>();
  walk.supply = (page, bytes) => {
    visits.clear();
    supply(page, bytes);
  };
  visitor.object = (generation, index, block) => {
    visits.set(block, (visits.get(block) ?? 0) + 1);
    if (visits.get(block)! <= 2) object(generation, index, block);
  };
}
