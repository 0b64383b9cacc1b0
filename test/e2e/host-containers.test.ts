/** Nodes on hosts of their own that are cut off, paused, killed and moved, for a tenth of what the soaks take; and mistakes that have to show there. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it } from 'vitest';
import { bridgeAddress, buildTools, HostContainer, makeHostImage } from '../../chaos/containers/host.ts';
import { BUGS, type PlantedBug } from '../../chaos/containers/planted.ts';
import { glusterStore } from '../../chaos/containers/stores.ts';
import { torture } from '../../chaos/containers/torture.ts';
import type { SoakOptions } from '../../chaos/process/soak.ts';
import { soak as overGluster } from '../../chaos/process/soaks/containers.ts';
import { soak as overCeph } from '../../chaos/process/soaks/containers-ceph.ts';
import { requireTools } from '../support/tools.ts';
import { CEPH_TOOLS } from './support/ceph.ts';
import { atTestEnd } from './support/processes.ts';

const suite = requireTools(['docker', 'root', 'nsenter', 'iptables', 'tc', 'glusterfsd', 'cc', ...CEPH_TOOLS]);

function options(minutes: number, notes: string[]): SoakOptions {
  return { minutes, seed: 1, note: (line) => void notes.push(line), atEnd: atTestEnd, signal: new AbortController().signal };
}

suite('nodes on hosts of their own', () => {
  it.each([overGluster, overCeph])('$summary', async ({ minutes, run }) => {
    const notes: string[] = [];
    const { violations, answers } = await run(options(minutes / 10, notes));
    expect(violations, notes.join('\n')).toBe(0);
    expect(answers).toBeGreaterThan(1000);
  });

  it('are as far away as the proxy makes them', async () => {
    await makeHostImage(atTestEnd);
    const host = await HostContainer.start(atTestEnd, { tools: await buildTools(atTestEnd), mount: null, clocks: { rate: 1, jumpSeconds: 0 } });
    await host.delay(300, [await bridgeAddress()]);
    const beganMs = performance.now();
    await expect(once(connect(1, host.address), 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
    expect(performance.now() - beganMs).toBeGreaterThan(290);
  });

  it.each(BUGS)('$mistake: that shows', async (bug: PlantedBug) => {
    const { violations } = await torture({ ...options(2, []), store: glusterStore, bug, kinds: [bug.shownBy] });
    expect(violations).toBe(1);
  });
});
