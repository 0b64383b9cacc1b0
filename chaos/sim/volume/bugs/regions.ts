/** Planted bugs that each omit a rule of hot regions. They show when a paused owner resumes after a takeover. */
import { IO_ZERO, type VolumeIo } from '../../../../src/volume/device.ts';
import type { Block } from '../../../../src/volume/serving/block.ts';
import type { ServedVolume } from '../../../../src/volume/serving/served-volume.ts';
import type { Bug } from './bug.ts';

interface ServedInside {
  waitsForMark(block: Block, io: VolumeIo): boolean;
  readonly hotSet: { confirmOwnership(): Promise<void>; hasChanges(region: number): boolean };
}

const inside = (served: ServedVolume) => served as unknown as ServedInside;

export const REGION_BUGS: readonly Bug[] = [
  {
    name: 'mark-not-confirmed',
    mistake: 'the owner changes a region once its mark is appended, without confirming the ownership',
    seed: 23,
    caughtBy: 'reads-are-current',
    history: 'takeover; B reads a cold region; A appends its mark to a log that B has read, and writes',
    hooks: {
      served: (served) => {
        inside(served).hotSet.confirmOwnership = async () => undefined;
      },
    },
  },
  {
    name: 'cools-with-change-in-flight',
    mistake: 'a region cools by time alone',
    seed: 345,
    caughtBy: 'reads-are-current',
    history: "A's write stalls; its region cools; takeover; B reads it without fencing; the write lands",
    hooks: {
      served: (served) => {
        inside(served).hotSet.hasChanges = () => false;
      },
    },
  },
  {
    name: 'zeroing-does-not-mark',
    mistake: 'zeroing does not mark its region',
    seed: 139,
    caughtBy: 'acknowledged-survives-death',
    history: 'A zeroes part of a cold block; takeover; B writes it without fencing; the zeros land',
    hooks: {
      served: (served) => {
        const waitsForMark = inside(served).waitsForMark.bind(served);
        inside(served).waitsForMark = (block, io) => io.kind !== IO_ZERO && waitsForMark(block, io);
      },
    },
  },
];
