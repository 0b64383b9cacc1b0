/** The soak of maps and unmaps at its full length: with this machine's driver, and with `nbd` in a guest. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { serveGuests } from '../../../chaos/process/devices.ts';
import { volumeService } from '../../../chaos/process/mapped-host.ts';
import { runInGuest } from '../../../chaos/process/qemu/shared-root.ts';
import { previousRelease } from '../../../chaos/process/released.ts';
import { soak, VOLUME_NAMES } from '../../../chaos/process/soaks/mappings.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { SEED } from '../../support/seed.ts';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { atTestEnd } from '../support/processes.ts';
import { expectCleanSoak } from '../support/soak.ts';
import type { GuestPlan } from './mappings-guest.ts';

const timeout = 30 * 60_000;

requireTools(['root', 'perl', 'losetup', 'mke2fs'])('this machine', () => {
  it(soak.summary, { timeout }, async () => console.log(await expectCleanSoak(soak.run, soak.minutes)));
});

requireTools(['root', 'perl', 'losetup', 'qemu-system-x86_64', 'guest-packages'])('the nbd driver', () => {
  it('passes that soak, and shares devices with the previous release', { timeout }, async () => {
    const cluster = await startCluster({ nodes: 1 });
    const server = await serveGuests(cluster);
    const volumes = await Promise.all(VOLUME_NAMES.map((name) => volumeService(cluster).createVolume(name, 'marked')));
    const api = new AdminClient(cluster.node('n1').adminSocket, systemClock).request;
    const { openings } = await api('openVolume', { name: VOLUME_NAMES[0]!, body: { sticky: true } });
    const plan: GuestPlan = {
      ...{
        volumes,
        server,
        minutes: soak.minutes,
        seed: SEED,
        released: await previousRelease(),
      },
      clusterId: (await api('identity')).clusterId!,
      opening: openings['n1']!,
    };
    const planFile = join(cluster.directory, 'plan.json');
    writeFileSync(planFile, JSON.stringify(plan));
    const program = join(import.meta.dirname, 'mappings-guest.ts');
    const output = await runInGuest(atTestEnd, `${process.execPath} ${program} ${planFile}`);
    console.log(output);
    const counts = JSON.parse(output.split('\n').at(-1)!) as Record<string, number>;
    expect(counts['violations']).toBe(0);
    expect(counts['nbdMaps']).toBeGreaterThan(0);
  });
});
