/** Bugs that move ownership when it must stay. */
import type { Epoch } from '../../../../src/base/index.ts';
import type { Device } from '../../../../src/volume/device.ts';
import type { Volume } from '../../../../src/volume/volume.ts';
import { type Bug, type BugTarget, watchVolumes, wrap } from './bug.ts';

/** Private members of a client's device. */
interface DeviceInside {
  readonly volume: Volume;
  readonly attachedEpoch: Epoch;
  writes: boolean;
}

/** Calls `by` with a client's device before each of its I/Os. */
function beforeIo(node: BugTarget, by: (device: DeviceInside) => void): void {
  wrap(node.volumes, 'attach', (attach) => async (name) => {
    const device: Device = await attach(name);
    // A snapshot has no owner.
    if (!('volume' in device)) return device;
    const inside = device as unknown as DeviceInside;
    wrap(device, 'submit', (submit) => (io) => {
      by(inside);
      submit(io);
    });
    return device;
  });
}

interface FollowInside {
  wrote(writer: { attachedEpoch: Epoch }): void;
  follow(writer: { attachedEpoch: Epoch }, epoch: Epoch): void;
}

const insideFollow = (volume: Volume) => volume.followWriter as unknown as FollowInside;

export const FIRST_WRITE_BUGS = {
  readsMove: {
    name: 'reads-move-ownership',
    mistake: 'ownership moves to a client that only reads',
    caughtBy: 'followed-writers',
    plant: (node) =>
      beforeIo(node, (device) => {
        if (!device.writes) device.writes = device.volume.clientWrites(device.attachedEpoch);
      }),
  },
  everyWriteMoves: {
    name: 'every-write-moves-ownership',
    mistake: 'every write of a client counts as its first',
    caughtBy: 'followed-writers',
    plant: (node) =>
      beforeIo(node, (device) => {
        if (device.writes) device.volume.writers.ended();
        device.writes = false;
      }),
  },
  leavesWriter: {
    name: 'leaves-writer-at-owner',
    mistake: 'an owner hands over a volume that a local client is writing',
    caughtBy: 'followed-writers',
    plant: (node) => watchVolumes(node, ({ writers }) => Object.defineProperty(writers, 'any', { get: () => false })),
  },
  movesAtOnce: {
    name: 'moves-without-a-stay',
    mistake: 'ownership follows a writer without the minimum delay between moves',
    caughtBy: 'followed-writers',
    plant: (node) =>
      watchVolumes(node, (volume) => {
        wrap(insideFollow(volume), 'wrote', () => (writer) => insideFollow(volume).follow(writer, volume.record.epoch));
      }),
  },
  undoesMigration: {
    name: 'undoes-migration',
    mistake: 'a first write moves ownership even if the client attached before the last migration',
    caughtBy: 'followed-writers',
    plant: (node) =>
      watchVolumes(node, (volume) => {
        wrap(
          insideFollow(volume),
          'wrote',
          (wrote) => (writer) => wrote({ ...writer, attachedEpoch: volume.record.epoch }),
        );
      }),
  },
} satisfies Record<string, Bug>;
