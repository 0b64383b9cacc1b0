/** A few cases of the damage sweep on the `file` store. test/e2e/soak/damage.long.test.ts runs them all. */
import { expect, it, onTestFinished } from 'vitest';
import { SWEEP_KEY } from '../../chaos/damage/encryption.ts';
import { SweptFiles } from '../../chaos/damage/file-store.ts';
import { openPaths } from '../blocker/support.ts';
import { longOnly } from '../support/long-only.ts';
import { expectOutcomes } from './damage-outcomes.ts';

/** Log 1 belongs to a volume, log 8 to the object index, and log b to the sealed volume. */
longOnly(it)('gives correct data or an error while a metadata file is damaged, and loses nothing', () =>
  expectOutcomes(() => new SweptFiles(), {
    // Volume 1 has had a takeover, so the checkpoint before the GC cycle replaces its log. Volume 3 has not.
    'running: volumes/1/3/header deleted': 'no effect',
    'running: volumes/3/1/header deleted': 'error',
    'running, then handed over: volumes/1/3/journal.4 cut by two frames': 'error',
    'running, then written to and restarted: volumes/1/3/journal.4 deleted': 'no effect',
    'running, then written to and restarted: volumes/3/1/journal.1 deleted': 'error',
    'running, then written to and restarted: volumes/b/3/journal.4 cut in half': 'error',
    'stopped: pages/1/1 deleted': 'error',
    'stopped: superblock cut in half': 'error',
    'killed: volumes/3/1/journal.1 cut by two frames': 'error',
    'killed: volumes/b/3/header deleted': 'error',
    'killed: volumes/1/3/owner deleted': 'no effect',
    'killed right after a flush: volumes/8/3/journal.2 flipped at the end': 'error',
    'killed right after a flush: volumes/8/3/journal.2 cut by a byte': 'torn journal end',
    'without power right after a flush: volumes/1/3/settled deleted': 'error',
  }),
);

it('does so on an encrypted store too, where one damaged copy of a key slot has no effect', () =>
  expectOutcomes(() => new SweptFiles(SWEEP_KEY), {
    'stopped: keys/SLOT flipped in the middle': 'no effect',
    'stopped: spare-keys/SLOT deleted': 'no effect',
    'stopped: superblock cut in half': 'error',
    'stopped: pages/1/1 flipped in the middle': 'error',
    'stopped: blocks/6/2 flipped in the middle': 'error',
    'killed: volumes/8/3/journal.2 flipped in the middle': 'error',
  }));

it('closes the descriptors of a store, because the whole sweep opens thousands', async () => {
  const files = new SweptFiles();
  onTestFinished(() => files.dispose());
  const descriptors = () => openPaths().filter((path) => path.includes('archipelago-damage-'));
  const before = descriptors();
  const store = await files.open(false);
  expect(descriptors()).not.toEqual(before);
  await store.close();
  expect(descriptors()).toEqual(before);
});
