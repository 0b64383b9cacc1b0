/** The soak `raft` at about a tenth of its length. */
import { it } from 'vitest';
import { soakRegistry } from '../../../chaos/process/soaks/raft.ts';
import { expectCleanSoak } from '../support/soak.ts';

it.each([3, 5])(
  '%i daemons apply each command exactly once while a minority is killed, paused and restarted',
  async (nodes) => {
    await expectCleanSoak((options) => soakRegistry(nodes, options), 0.4);
  },
);
