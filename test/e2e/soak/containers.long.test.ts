/** The container soaks at a tenth of their length, and the planted bugs that they must find. */
import { expect, it } from 'vitest';
import { BUGS } from '../../../chaos/containers/planted.ts';
import { glusterStore } from '../../../chaos/containers/stores.ts';
import { torture } from '../../../chaos/containers/torture.ts';
import { soak as overGluster } from '../../../chaos/process/soaks/containers.ts';
import { soak as overCeph } from '../../../chaos/process/soaks/containers-ceph.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { CONTAINER_HOST_TOOLS, expectCleanSoak, runSoak } from '../support/soak.ts';

requireTools([...CONTAINER_HOST_TOOLS, ...CEPH_TOOLS])('nodes on separate hosts', () => {
  it.each([overGluster, overCeph])('$summary', async ({ minutes, run }) => {
    const { answers } = await expectCleanSoak(run, minutes / 10);
    expect(answers).toBeGreaterThan(1000);
  });

  it.each(BUGS)('$checker finds that $mistake', async (bug) => {
    const { counts, log } = await runSoak(
      (options) => torture({ ...options, store: glusterStore, bug, kinds: [bug.shownBy] }),
      3,
      bug.seed,
    );
    expect(counts.violations, log).toBe(1);
    expect(log).toContain(`violation found by ${bug.checker} `);
  });
});
