/** Forwarded I/O, and what an owner tells its successor. */
import { changes, IO_FLUSH, type VolumeIo } from '../../../../../src/volume/device.ts';
import { watchServed, watchVolumes, wrap } from '../../bugs/bug.ts';
import type { WorldBug } from './bug.ts';

interface VolumeInside {
  readonly admission: { readonly target: object | null; pass(io: VolumeIo): void };
  readonly servedVolume: object | null;
}

interface ServerInside {
  movedAway(io: VolumeIo): void;
  answered(io: VolumeIo, error: null): void;
}

export const FORWARDING_WORLD_BUGS: readonly WorldBug[] = [
  {
    name: 'flush-is-not-forwarded',
    mistake: 'a node that is not the owner answers flushes itself: it has nothing to flush',
    seed: 9,
    caughtBy: 'flushed-survives-power-loss',
    data: (patient) =>
      watchVolumes(patient, (volume) => {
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
    mistake: 'a handover does not tell what was written and not synced, so that no flush of the new owner covers it',
    seed: 17,
    caughtBy: 'flushed-survives-power-loss',
    data(patient) {
      watchServed(patient, ({ map }) => {
        map.store.unsynced = () => [];
      });
    },
  },
  {
    name: 'moved-is-answered',
    mistake: 'a change that was under way at the end of an ownership is answered as done',
    seed: 27,
    caughtBy: 'reads-are-current',
    data(patient) {
      const server = patient.volumes.sessions as unknown as ServerInside;
      wrap(server, 'movedAway', (movedAway) => (io) => {
        if (changes(io.kind)) server.answered(io, null);
        else movedAway(io);
      });
    },
  },
];
