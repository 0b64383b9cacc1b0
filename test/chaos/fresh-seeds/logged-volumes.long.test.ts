/** The scenarios whose volumes have write logs: the states that they must reach, and fresh seeds. */
import { describe } from 'vitest';
import { FIRST_ENCRYPTED_SEED } from '../../../chaos/sim/encryption.ts';
import { MODEL_LOGGED } from '../../../chaos/sim/model/logged.ts';
import { OWNERSHIP_LOGGED } from '../../../chaos/sim/ownership/logged.ts';
import { VOLUME_LOGGED } from '../../../chaos/sim/volume/logged.ts';
import { itFindsBugsBySearch, itReaches, itRunsClean, itRunsFreshSeeds } from '../seeds.ts';

describe.each([
  { scenario: VOLUME_LOGGED, counters: ['snapshotsTaken', 'truncations', 'merges', 'collected', 'refusals'] },
  { scenario: OWNERSHIP_LOGGED, counters: ['snapshots', 'powerFailures', 'dataPauses'] },
  { scenario: MODEL_LOGGED, counters: ['group snapshot', 'revert', 'stale owner', 'gc adopt', 'content root'] },
])('$scenario.name', ({ scenario, counters }) => {
  itReaches(scenario, 40, ['loggedWrites', 'writeHomes', 'replayedFrames', ...counters]);
  itRunsClean(scenario, [FIRST_ENCRYPTED_SEED]);
  itRunsFreshSeeds(scenario, 300);
  itFindsBugsBySearch(scenario, 500);
});
