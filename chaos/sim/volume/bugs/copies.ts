/** Planted bugs in concurrent copy-on-write changes of one block. */
import { entryChange, withUnits } from '../../../../src/mapper/index.ts';
import type { Block } from '../../../../src/volume/serving/block.ts';
import { CopyOnWrite } from '../../../../src/volume/serving/copy-on-write.ts';
import type { Bug } from './bug.ts';

function copiesOf(block: Block): CopyOnWrite[] {
  return (block as unknown as { tasks: unknown[] }).tasks.filter((task) => task instanceof CopyOnWrite);
}

export const COPY_BUGS: readonly Bug[] = [
  {
    name: 'record-names-copy-in-flight',
    mistake: 'a record includes the units of copies whose data is not complete',
    seed: 23,
    caughtBy: 'acknowledged-survives-death',
    hooks: {
      served(served) {
        if (served.owned === null) return;
        const { map } = served;
        const { unitBytes } = served.rules;
        const record = map.recordChange.bind(map);
        map.recordChange = (change) => {
          if (!('entry' in change)) return record(change);
          const { index, entry } = change;
          const units = copiesOf(served.blockOf(index)).map(({ startBytes, endBytes }) => ({
            first: Math.floor(startBytes / unitBytes),
            end: Math.ceil(endBytes / unitBytes),
          }));
          return record(entryChange(index, withUnits(entry, entry.sources[0], units)));
        };
      },
    },
  },
];
