/** Planted bugs in concurrent copy-on-write changes of one block. */
import { SUB_BLOCKS } from '../../../../src/mapper/index.ts';
import type { Block } from '../../../../src/volume/serving/block.ts';
import { CopyOnWrite } from '../../../../src/volume/serving/copy-on-write.ts';
import { withSubBlocks } from '../../../../src/volume/serving/partial-blocks.ts';
import type { Bug } from './bug.ts';

function copiesOf(block: Block): CopyOnWrite[] {
  return (block as unknown as { tasks: unknown[] }).tasks.filter((task) => task instanceof CopyOnWrite);
}

export const COPY_BUGS: readonly Bug[] = [
  {
    name: 'record-names-copy-in-flight',
    mistake: 'a record includes the sub-blocks of copies whose data is not complete',
    seed: 23,
    caughtBy: 'acknowledged-survives-death',
    hooks: {
      served(served) {
        if (served.owned === null) return;
        const { map } = served;
        const subBlockBytes = served.blockSizeBytes / SUB_BLOCKS;
        const record = map.recordChange.bind(map);
        map.recordChange = (change) => {
          if (change.kind !== 'partial') return record(change);
          let wrong = change;
          for (const { startBytes, endBytes } of copiesOf(served.blockOf(change.index))) {
            const last = Math.ceil(endBytes / subBlockBytes) - 1;
            wrong = { ...wrong, ...withSubBlocks(wrong, Math.floor(startBytes / subBlockBytes), last) };
          }
          return record(wrong);
        };
      },
    },
  },
];
