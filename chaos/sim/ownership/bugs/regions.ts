/** Bugs in which an owner changes a region that its log does not show as hot. */
import { IO_ZERO } from '../../../../src/volume/device.ts';
import { type Bug, watchServed } from './bug.ts';

export const REGION_BUGS = {
  markIsNotConfirmed: {
    name: 'mark-not-confirmed',
    mistake: 'the owner changes a region once its mark is appended, without confirming the ownership',
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchServed(node, ({ hotSet }) => {
        hotSet!['confirmOwnership'] = async () => undefined;
      }),
  },
  coolsWithChange: {
    name: 'cools-with-change-in-flight',
    mistake: 'a region cools by time alone',
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchServed(node, ({ hotSet }) => {
        hotSet!['hasChanges'] = () => false;
      }),
  },
  zeroingDoesNotMark: {
    name: 'zeroing-does-not-mark',
    mistake: 'zeroing does not mark its region',
    caughtBy: 'stale-writes',
    plant: (node) =>
      watchServed(node, (served) => {
        const waitsForMark = served['waitsForMark'].bind(served);
        served['waitsForMark'] = (block, io) => io.kind !== IO_ZERO && waitsForMark(block, io);
      }),
  },
} satisfies Record<string, Bug>;
