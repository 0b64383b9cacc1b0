/** The model scenario for volume protection at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { expect, it } from 'vitest';
import { MODEL_PROTECTION } from '../../../chaos/sim/model/protection.ts';
import { longOnly } from '../../support/long-only.ts';
import { itCatchesBugsAtRecordedSeeds, seedRange, sumCleanRuns } from '../seeds.ts';

const EVENTS = [
  'gc run that deleted something',
  'group snapshot',
  'gc run before a group was published',
  'trash restore',
  'trash empty',
  'trashed with a journal',
  'trash survives a recovery',
  'expiry from the trash',
  'refusal with conflict',
  'lost majority',
  'all nodes lost',
  'schedule replaced',
  'snapshot pruned',
  'election during a scheduled run',
];

longOnly(it)('fixed seeds agree with the model, and every kind of operation occurs', async () => {
  const counts = await sumCleanRuns(MODEL_PROTECTION, seedRange(1, 8));
  expect(EVENTS.filter((event) => !counts.has(event))).toEqual([]);
});

itCatchesBugsAtRecordedSeeds(MODEL_PROTECTION);
