/** Planted bugs in snapshots, merges and extent reports. */
import type { Generation } from '../../../../src/base/index.ts';
import type { BlockEntry, OpenMap } from '../../../../src/mapper/index.ts';
import type { Block } from '../../../../src/volume/serving/block.ts';
import type { BlockMerge } from '../../../../src/volume/serving/merge.ts';
import type { Bug } from './bug.ts';

interface MapInside {
  isLive: OpenMap['isLive'];
}

const inside = (map: OpenMap): MapInside => map as unknown as MapInside;

export const SHARING_BUGS: readonly Bug[] = [
  {
    name: 'cut-does-not-wait',
    mistake: 'a snapshot does not wait for in-flight I/O',
    seed: 1,
    caughtBy: 'snapshots-never-change',
    hooks: {
      served(served) {
        const stop = served.stopAdmitting.bind(served);
        served.stopAdmitting = async () => void stop();
        served.forgetBlocks = () => undefined;
      },
    },
  },
  {
    name: 'live-set-not-closed-at-cut',
    mistake: 'generations stay writable after a snapshot point',
    seed: 1,
    caughtBy: 'snapshots-never-change',
    hooks: {
      map(map) {
        const isLive = map.isLive.bind(map);
        const ever = new Set<Generation>();
        inside(map).isLive = (generation) => {
          if (isLive(generation)) ever.add(generation);
          return ever.has(generation);
        };
      },
    },
  },
  {
    name: 'merge-does-not-keep-guest-away',
    mistake: 'a merge does not block guest I/O to its block',
    seed: 8,
    caughtBy: 'acknowledged-survives-death',
    hooks: {
      served(served) {
        served.withBlock = async (_block, work) => {
          await work();
          return true;
        };
      },
    },
  },
  {
    name: 'merge-overwrites-newer-write',
    mistake: 'a merge copies base data over sub-blocks written since it started',
    seed: 21,
    caughtBy: 'reads-are-current',
    hooks: {
      served(served) {
        const merger = (served as unknown as { merger: { copyStep(block: Block, merge: BlockMerge): Promise<void> } })
          .merger;
        const copyStep = merger.copyStep.bind(merger);
        // Uses the entry from the start of the merge.
        const began = new WeakMap<BlockMerge, BlockEntry>();
        merger.copyStep = async (block, merge) => {
          const { partial } = block;
          if (partial === null) return;
          if (!began.has(merge)) began.set(merge, partial);
          block.partial = began.get(merge) as BlockEntry;
          await copyStep(block, merge).finally(() => {
            block.partial = partial;
          });
        };
      },
    },
  },
  {
    name: 'data-called-hole',
    mistake: 'data is reported as a hole',
    seed: 3,
    caughtBy: 'reads-are-current',
    hooks: {
      served(served) {
        const extents = served.extents.bind(served);
        // Imitates code that misses the entry of a block at the start of the range.
        served.extents = async (...asked) =>
          (await extents(...asked)).map((extent, place) => ({ ...extent, allocated: extent.allocated && place > 0 }));
      },
    },
  },
];
