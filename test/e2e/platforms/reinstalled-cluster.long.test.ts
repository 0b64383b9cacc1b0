/** The volume ids of a reinstalled cluster start again, behind the same socket. */

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { readRecord } from '../../../src/integrations/host-device/record.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo, temporaryDirectory } from '../support/clients.ts';
import { type StartOptions, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { startIdleGuest } from '../support/idle-guest.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

async function startWithDevice(options: StartOptions = {}) {
  vi.stubEnv('ARCHIPELAGO_MAPPED', join(temporaryDirectory(), 'mapped'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const cluster = await startCluster({ nodes: 1, store: 'file', ...options });
  const { id } = await cluster.createVolume('lost', '8M');
  atTestEnd(() => cluster.json('volume', 'unmap', `id:${id}`));
  const map = async (name: string) => (await cluster.json<{ device: string }>('volume', 'map', name)).device;
  return { cluster, id, map, device: await map('lost') };
}

const write = (device: string) => run('qemu-io', ['-f', 'raw', '-n', '-c', 'write -f -P 7 0 4M', device]);

requireTools(['root', 'perl', 'losetup', 'qemu-io'])('a host device', () => {
  daemonTest('does not reconnect to the volume that has its id in a reinstalled cluster', async () => {
    const { cluster, id, map, device } = await startWithDevice();
    await write(device);
    const { helperPid } = (await readRecord(process.env['ARCHIPELAGO_MAPPED']!, id))!;
    // The helper would give up if it reconnected before the new volume exists.
    process.kill(helperPid, 'SIGSTOP');
    try {
      await cluster.down();
      rmSync(cluster.directory, { recursive: true });
      await cluster.up('--nodes', '1');
      expect(await cluster.createVolume('second', '8M')).toMatchObject({ id });
    } finally {
      process.kill(helperPid, 'SIGCONT');
    }
    await expect(write(device)).rejects.toThrow();
    await qemuIo(cluster.uri('second', 'n1'), 'read -P 0 0 4M');
    expect(await cluster.json('volume', 'mapped')).toMatchObject([{ name: 'lost' }]);
    await expect(cluster.json('volume', 'map', 'second', '--mount', temporaryDirectory())).rejects.toThrow(
      'another cluster',
    );

    const replacement = await map('second');
    await write(replacement);
    await qemuIo(cluster.uri('second', 'n1'), 'read -P 7 0 4M');
    await run('blkdiscard', [replacement]);
    expect(await cluster.info('second')).toMatchObject({ allocatedBytes: 0 });
  });

  daemonTest('of the previous release keeps working after the upgrade', async () => {
    const launcher = await previousLauncher();
    const { cluster, map, device } = await startWithDevice({ launcher });
    await cluster.down();
    cluster.launcher = LAUNCHER;
    await cluster.up();
    await cluster.json('cluster', 'upgrade', '--finish');
    await cluster.killData('n1');
    await write(device);
    expect(await map('lost')).toBe(device);
    await qemuIo(cluster.uri('lost', 'n1'), 'read -P 7 0 4M');
  });
});

requireTools(['qemu-system-x86_64', 'qemu-io'])('a pinned guest', () => {
  daemonTest('reconnects after a restart, but not to a reinstalled cluster', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    const { id } = await cluster.createVolume('web', '8M');
    const guest = await startIdleGuest(cluster, 'web', '--pinned');
    await cluster.down();
    await cluster.up();
    await guest.write();

    await cluster.down();
    rmSync(cluster.directory, { recursive: true });
    await cluster.up('--nodes', '1');
    expect(await cluster.createVolume('web', '8M')).toMatchObject({ id });
    guest.startWrite();
    await eventually('the node has refused the guest', () =>
      readFileSync(join(cluster.directory, 'n1/node.log')).includes('belongs to another cluster'),
    );
    await qemuIo(cluster.uri('web', 'n1'), 'read -P 0 0 8M');
  });
});
