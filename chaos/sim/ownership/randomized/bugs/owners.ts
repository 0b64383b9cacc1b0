/** Bugs in which an owner starts too early, stops too late, or does not fence the previous owner. */
import type { Epoch } from '../../../../../src/base/index.ts';
import type { ServedVolume } from '../../../../../src/volume/serving/served-volume.ts';
import { insideVolume, watchServed, watchVolumes, wrap } from '../../bugs/bug.ts';
import type { RandomizedBug } from './bug.ts';

interface StoppingVolume {
  servedVolume: ServedVolume | null;
  record: { readonly owner: { readonly node: string; readonly epoch: Epoch } | null };
  stopServing(): Promise<void>;
}

export const RANDOMIZED_OWNER_BUGS: readonly RandomizedBug[] = [
  {
    name: 'takeover-without-claims',
    mistake: 'the new owner uses objects that the previous owner can still write',
    seed: 15,
    caughtBy: 'reads-are-current',
    data: (bugTarget) =>
      watchServed(bugTarget, (served) => {
        Object.assign(served, { fencer: null });
        // Otherwise a snapshot would wait forever for the fencing.
        Object.defineProperty(served.map, 'hasUnclean', { get: () => false });
      }),
  },
  {
    name: 'resumes-before-takeover',
    mistake: 'a node that regains a volume resumes from its in-memory state, without a takeover',
    seed: 19,
    caughtBy: 'liveness',
    data: (bugTarget) =>
      watchVolumes(bugTarget, (volume) => {
        const inside = insideVolume(volume) as unknown as StoppingVolume;
        wrap(inside, 'stopServing', (stopServing) => async () => {
          const { servedVolume: served } = inside;
          const { owner } = inside.record;
          if (served?.owned && owner?.node === bugTarget.name) Object.assign(served.owned, { epoch: owner.epoch });
          else await stopServing();
        });
      }),
  },
  {
    name: 'takes-quiet-for-granted',
    mistake: 'the new owner assumes that the previous owner is dead, although it may only be paused',
    seed: 15,
    caughtBy: 'reads-are-current',
    data(bugTarget) {
      wrap(bugTarget.store, 'takeOver', (takeOver) => async (volume, epoch, clean) => ({
        ...(await takeOver(volume, epoch, clean)),
        quiet: true,
      }));
    },
  },
];
