/** Checks that a write-home makes at most one map record, however many ranges it writes. */
import { BlockLock } from '../../../src/volume/serving/block-lock.ts';
import type { ServedLog } from '../../../src/volume/serving/served-log.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { Violation } from '../../checkers/checker.ts';
import { wrap } from '../ownership/bugs/bug.ts';

export function watchWriteHomes(served: ServedVolume, writeLog: ServedLog, fail: (violation: Violation) => void): void {
  /** The blocks that a write-home has locked. */
  const locked = new Set<number>();
  const recorded = new Set<number>();
  wrap(writeLog['below'], 'writeHome', (writeHome) => (index, ...rest) => {
    recorded.delete(index);
    return writeHome(index, ...rest);
  });
  wrap(served, 'start', (start) => (io) => {
    if (io instanceof BlockLock)
      wrap(io, 'grant', (grant) => (block) => {
        locked.add(block.index);
        grant(block);
      });
    start(io);
  });
  wrap(served, 'runQueue', (runQueue) => (block) => {
    if (!block.exclusive) locked.delete(block.index);
    runQueue(block);
  });
  wrap(served.map, 'recordChange', (recordChange) => (change) => {
    if ('index' in change && locked.has(change.index)) {
      if (recorded.has(change.index))
        fail(new Violation('one-map-record', `a write-home of block ${change.index} makes several map records`));
      recorded.add(change.index);
    }
    return recordChange(change);
  });
}
