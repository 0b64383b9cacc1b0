/** The model scenario for stalls and faulty calls at fixed seeds: clean runs, and each planted bug. */
import { expect, it } from 'vitest';
import { MODEL_STALLS } from '../../../chaos/sim/model/stalls.ts';
import { longOnly } from '../../support/long-only.ts';
import { itCatchesBugsAtRecordedSeeds, seedRange, sumCleanRuns } from '../seeds.ts';

const EVENTS = [
  'snapshot aborted by a stall',
  'snapshot taken despite a stall',
  'delayed request',
  ...['snapshot', 'resize', 'remove', 'handOver', 'own', 'release', 'groupStep'].map((method) => `late ${method}`),
  'refusal with in-use',
  'refusal with unavailable',
];

longOnly(it)('fixed seeds agree with the model, and every kind of fault occurs', async () => {
  const counts = await sumCleanRuns(MODEL_STALLS, seedRange(1, 10));
  expect(EVENTS.filter((event) => !counts.has(event))).toEqual([]);
});

itCatchesBugsAtRecordedSeeds(MODEL_STALLS);
