/** Bugs in I/O forwarding and in the handover state. */
import { changes, IO_FLUSH, type VolumeIo } from '../../../../../src/volume/device.ts';
import { watchServed, watchVolumes, wrap } from '../../bugs/bug.ts';
import type { RandomizedBug } from './bug.ts';

interface VolumeInside {
  readonly admission: { readonly target: object | null; pass(io: VolumeIo): void };
  readonly servedVolume: object | null;
}

interface ServerInside {
  movedAway(io: VolumeIo): void;
  completed(io: VolumeIo, error: null): void;
}

export const RANDOMIZED_FORWARDING_BUGS: readonly RandomizedBug[] = [
  {
    name: 'flush-is-not-forwarded',
    mistake: 'a non-owner acknowledges flushes locally instead of forwarding them',
    seed: 17,
    caughtBy: 'flushed-survives-power-loss',
    data: (bugTarget) =>
      watchVolumes(bugTarget, (volume) => {
        const inside = volume as unknown as VolumeInside;
        const { admission } = inside;
        wrap(admission, 'pass', (pass) => (io) => {
          if (io.kind === IO_FLUSH && admission.target !== null && admission.target !== inside.servedVolume)
            io.done(null);
          else pass(io);
        });
      }),
  },
  {
    name: 'handover-tells-no-unsynced',
    mistake: 'a handover omits the unsynced objects, so no flush on the new owner covers them',
    seed: 17,
    caughtBy: 'flushed-survives-power-loss',
    data(bugTarget) {
      watchServed(bugTarget, ({ map }) => {
        map.store.unsynced = () => [];
      });
    },
  },
  {
    name: 'moved-is-answered',
    mistake: 'a write that was in flight when the ownership ended is acknowledged as complete',
    seed: 27,
    caughtBy: 'reads-are-current',
    data(bugTarget) {
      const server = bugTarget.volumes.sessions as unknown as ServerInside;
      wrap(server, 'movedAway', (movedAway) => (io) => {
        if (changes(io.kind)) server.completed(io, null);
        else movedAway(io);
      });
    },
  },
];
