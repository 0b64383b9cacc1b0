/** The lifecycle soak on both stores, at a tenth of its length. */
import { onTestFinished, vi } from 'vitest';
import { soak as onDirectory } from '../../../chaos/process/soaks/lifecycle.ts';
import { soak as onCeph } from '../../../chaos/process/soaks/lifecycle-ceph.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { expectCleanSoak } from '../support/soak.ts';

daemonTest(onDirectory.summary, async () => void (await expectCleanSoak(onDirectory.run, onDirectory.minutes / 10)));

requireTools(CEPH_TOOLS)('on Ceph', () => {
  daemonTest(onDirectory.summary, async () => void (await expectCleanSoak(onCeph.run, onCeph.minutes / 10)));

  daemonTest('passes on an encrypted store', async () => {
    vi.stubEnv('ARCHIPELAGO_TEST_ENCRYPTION', '1');
    onTestFinished(() => void vi.unstubAllEnvs());
    await expectCleanSoak(onCeph.run, onCeph.minutes / 10);
  });
});
