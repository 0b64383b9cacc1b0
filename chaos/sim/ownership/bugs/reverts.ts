/** Bugs in which a revert keeps state from before it. */
import type { VolumeRecord } from '../../../../src/registry/index.ts';
import { type Bug, wrap } from './bug.ts';

export const REVERT_BUGS = {
  revertsInOldLog: {
    name: 'reverts-in-old-log',
    mistake: 'a reverted volume keeps its old log',
    caughtBy: 'linearizability',
    plant({ volumes }) {
      const before = ({ reverted: _, ...record }: VolumeRecord): VolumeRecord => record;
      wrap(volumes, 'update', (update) => (record, missed) => update(before(record), missed));
      wrap(volumes, 'replaceAll', (replaceAll) => (records) => replaceAll(records.map(before)));
    },
  },
} satisfies Record<string, Bug>;
