/** The soak `shared-directory` at a fifteenth of its length. */
import { it } from 'vitest';
import { soak } from '../../../chaos/process/soaks/shared-directory.ts';
import { requireTools } from '../../support/tools.ts';
import { expectCleanSoak } from '../support/soak.ts';

requireTools(['root', 'fio', 'glusterfsd', 'glusterfs'])('several hosts with a shared directory', () => {
  it(soak.summary, () => expectCleanSoak(soak.run, soak.minutes / 15));
});
