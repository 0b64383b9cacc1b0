/** Nodes in containers that act as hosts: one short scenario. `test/e2e/soak` has the other faults. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it } from 'vitest';
import { bridgeAddress, buildTools, HostContainer, makeHostImage } from '../../../chaos/containers/host.ts';
import { glusterStore } from '../../../chaos/containers/stores.ts';
import { FAULTS_A_MINUTE, torture } from '../../../chaos/containers/torture.ts';
import { requireTools } from '../../support/tools.ts';
import { atTestEnd } from '../support/processes.ts';
import { CONTAINER_HOST_TOOLS, expectCleanSoak } from '../support/soak.ts';

requireTools(CONTAINER_HOST_TOOLS)('nodes on separate hosts', () => {
  it('stay linearizable when the owner is partitioned and its host is killed', async () => {
    const kinds = ['isolated-owner', 'killed-host'] as const;
    const counts = await expectCleanSoak(
      (options) => torture({ ...options, store: glusterStore, kinds }),
      kinds.length / FAULTS_A_MINUTE,
    );
    expect(counts).toMatchObject({ 'isolated-owner': 1, 'killed-host': 1 });
  });

  it('see the configured network latency', async () => {
    await makeHostImage(atTestEnd);
    const host = await HostContainer.start(atTestEnd, {
      tools: await buildTools(atTestEnd),
      mount: null,
      clocks: { rate: 1, jumpSeconds: 0 },
    });
    await host.delay(300, [await bridgeAddress()]);
    const beganMs = performance.now();
    await expect(once(connect(1, host.address), 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
    expect(performance.now() - beganMs).toBeGreaterThan(290);
  });
});
