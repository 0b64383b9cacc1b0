/** Planted bugs in concurrent copy-on-write changes of one block. */
import { withUnits } from '../../../../src/mapper/index.ts';
import type { Block } from '../../../../src/volume/serving/block.ts';
import { CopyOnWrite } from '../../../../src/volume/serving/copy-on-write.ts';
import { alterRecords, type Bug } from './bug.ts';

function copiesOf(block: Block): CopyOnWrite[] {
  return (block as unknown as { tasks: unknown[] }).tasks.filter((task) => task instanceof CopyOnWrite);
}

export const COPY_BUGS: readonly Bug[] = [
  {
    name: 'record-names-copy-in-flight',
    mistake: 'a record includes the units of copies whose data is not complete',
    seed: 10,
    caughtBy: 'acknowledged-survives-death',
    hooks: alterRecords((entry, block, unitBytes) => {
      const units = copiesOf(block).map(({ startBytes, endBytes }) => ({
        first: Math.floor(startBytes / unitBytes),
        end: Math.ceil(endBytes / unitBytes),
      }));
      return withUnits(entry, entry.sources[0], units);
    }),
  },
];
