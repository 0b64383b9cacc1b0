/**
 * A planted bug of the volume scenario. Each wraps methods of an open map, a served volume or a collector; none is in
 * production code.
 */
import { type BlockEntry, entryChange } from '../../../../src/mapper/index.ts';
import type { Block } from '../../../../src/volume/serving/block.ts';
import type { PlantedBug } from '../../scenario.ts';
import type { Hooks } from '../setting.ts';

export interface Bug extends PlantedBug {
  /** The shortest history that exposes the bug. */
  readonly history?: string;
  readonly hooks: Hooks;
}

/** Returns hooks that record another partial entry than the one that the owner keeps in its cached block. */
export function alterRecords(alter: (entry: BlockEntry, block: Block, unitBytes: number) => BlockEntry): Hooks {
  return {
    served(served) {
      const { map, rules } = served;
      const record = map.recordChange.bind(map);
      map.recordChange = (change) => {
        if (change.kind !== 'partial') return record(change);
        return record(entryChange(change.index, alter(change.entry, served.blockOf(change.index), rules.unitBytes)));
      };
    },
  };
}
