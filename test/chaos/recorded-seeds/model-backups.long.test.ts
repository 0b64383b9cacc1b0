/** The model scenario for backups at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { expect, it } from 'vitest';
import { MODEL_BACKUPS } from '../../../chaos/sim/model/backups/scenario.ts';
import { itCatchesBugsAtRecordedSeeds, itRunsClean, seedRange, sumCleanRuns } from '../seeds.ts';

const EVENTS = [
  'incremental backup',
  'backup restore',
  'prune that deleted chunks',
  'truncated chunk',
  'restored clone',
  'restored copy of a snapshot',
  'restore of a deleted object',
  'restore of an existing object',
  'command killed',
  'command loses its node',
  'command loses its target',
  'lost majority',
];

it('fixed seeds agree with the model, and every kind of operation occurs', async () => {
  const counts = await sumCleanRuns(MODEL_BACKUPS, seedRange(1, 12));
  expect(EVENTS.filter((event) => !counts.has(event))).toEqual([]);
});

it('a removed base returns without its data if the newest registry backup has vanished', async () => {
  expect((await sumCleanRuns(MODEL_BACKUPS, [69000237])).has('remove incomplete backup base')).toBe(true);
});

itCatchesBugsAtRecordedSeeds(MODEL_BACKUPS);
// The sweeper and the operator remove the same base.
itRunsClean(MODEL_BACKUPS, [859804841]);
// A node restarts while a restore clones a temporary snapshot of an existing volume.
itRunsClean(MODEL_BACKUPS, [735000903]);
// Another first backup creates the target after this one has found the location empty.
itRunsClean(MODEL_BACKUPS, [582322128]);
// A backup has a chunk that a layer has changed when the next one must repair a lost chunk.
itRunsClean(MODEL_BACKUPS, [5003]);
