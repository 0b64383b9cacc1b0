/** Planted bugs that assume that a block object has the index of its block. They need a map with placed entries. */

import type { WalkVisitor } from '../../../../src/mapper/core/walk.ts';
import { plainEntry } from '../../../../src/mapper/index.ts';
import { alterRecords, type Bug } from './bug.ts';

interface CollectorInside {
  markTree(reached: { maps: { visitor: WalkVisitor } }, ...rest: unknown[]): Promise<void>;
}

export const PLACED_BUGS: readonly Bug[] = [
  {
    name: 'walk-ignores-placed-index',
    mistake: 'GC marks the block object with the index of the block, not the one that a placed entry names',
    seed: 63,
    caughtBy: 'no-live-object-freed',
    hooks: {
      collection(collection) {
        const inside = collection['marking'] as unknown as CollectorInside;
        const markTree = inside.markTree.bind(inside);
        inside.markTree = (reached, ...rest) => {
          const { page, object } = reached.maps.visitor;
          reached.maps.visitor = { page, object: (generation, _index, block) => object(generation, block, block) };
          return markTree(reached, ...rest);
        };
      },
    },
  },
  {
    name: 'journal-drops-base-index',
    mistake: 'the record of a partial block does not name the index of its base',
    seed: 45,
    caughtBy: 'acknowledged-survives-death',
    hooks: alterRecords(({ sources: [own, ...bases], layout }, { index }) => ({
      sources: [own, ...bases.map((base) => ({ ...base, index }))],
      layout,
    })),
  },
  {
    name: 'read-ignores-placed-index',
    mistake: 'a volume opens the block object with the index of the block, not the one that a placed entry names',
    seed: 18,
    caughtBy: 'reads-are-current',
    hooks: {
      map(map) {
        const entryOf = map.pages.entryOf.bind(map.pages);
        map.pages.entryOf = (index) => {
          const entry = entryOf(index);
          return entry?.sources.length === 1 ? plainEntry({ ...entry.sources[0], index }) : entry;
        };
      },
    },
  },
];
