/** The aged scenarios must keep changing blocks whose entries an old release has stored. */
import { expect, it } from 'vitest';
import { FILE_AGED } from '../../chaos/sim/file/scenario.ts';
import { MODEL_AGED } from '../../chaos/sim/model/aged.ts';
import { VOLUME_AGED } from '../../chaos/sim/volume/aged.ts';
import { sumCleanRuns } from './seeds.ts';

it.each([VOLUME_AGED, FILE_AGED, MODEL_AGED])(
  '$name changes old entries of pages and of journals',
  async (scenario) => {
    const counts = await sumCleanRuns(scenario, [3, 5]);
    expect(counts.get('changesOfOldPageEntries')).toBeGreaterThan(0);
    expect(counts.get('changesOfOldJournalEntries')).toBeGreaterThan(0);
  },
);
