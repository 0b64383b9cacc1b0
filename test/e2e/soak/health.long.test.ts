/** The health soak, shortened. */
import { soak } from '../../../chaos/process/soaks/health.ts';
import { requireTools } from '../../support/tools.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectCleanSoak } from '../support/soak.ts';

requireTools(['fio'])('a cluster under full load', () => {
  daemonTest('reports no finding', async () => void (await expectCleanSoak(soak.run, 1)));
});
