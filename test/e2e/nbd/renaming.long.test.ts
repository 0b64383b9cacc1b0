/** The old name of a renamed volume, through each way in which a connection can end. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { volumeSheet } from '../../../src/gateway/cli/views.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { startIdleGuest } from '../support/idle-guest.ts';
import { eventually } from '../support/wait.ts';

/** Names do not depend on the one-writer rule, and these guests write after a disconnect and beside other clients. */
const create = async (cluster: Cluster) => {
  const volume = await cluster.createVolume('web', '8M');
  await cluster.setWriters('web', 'many');
  return volume;
};
const rename = (cluster: Cluster, name: string, to: string, via = 'n1') =>
  cluster.admin(via).request('renameVolume', { name, body: { name: to } });

requireTools(['qemu-system-x86_64', 'qemu-io'])('the old name of a volume', () => {
  daemonTest('stays with its guest through restarts, crashes and a disconnect', async () => {
    const cluster = await startCluster();
    await create(cluster);
    const guest = await startIdleGuest(cluster, 'web');
    await cluster.kill('n1');
    await cluster.ready('n2', 'n3');
    expect((await rename(cluster, 'web', 'old', 'n2')).warnings).toHaveLength(1);
    for (const interrupt of [
      () => cluster.start('n1'),
      () => cluster.json('volume', 'disconnect', 'old'),
      () => cluster.killAll().then(() => cluster.up()),
    ]) {
      await interrupt();
      await cluster.ready();
      await expect(create(cluster)).rejects.toThrow('reserved');
      const sheet = volumeSheet(await cluster.admin('n1').request('volumeInfo', { name: 'old' }));
      expect(sheet).toMatch(/former name.* web, reserved for a client at n1 that has lost its connection/);
      await guest.write();
    }
    await guest.stop('SIGKILL');
    await create(cluster);
  });

  daemonTest('outlasts a reader after a restart, and is free when the idle guest exits', async () => {
    const cluster = await startCluster({ nodes: 1 });
    await create(cluster);
    const guest = await startIdleGuest(cluster, 'web');
    await cluster.terminate('n1');
    await cluster.up();
    await rename(cluster, 'web', 'old');
    await qemuIo(cluster.uri('web', 'n1'), 'read 0 4k');
    await expect(create(cluster)).rejects.toThrow('reserved');
    await guest.stop();
    await create(cluster);
  });

  daemonTest('is free when the guest only reads after a restart and stops, or is killed while idle', async () => {
    const cluster = await startCluster({ nodes: 1 });
    await create(cluster);
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      const guest = await startIdleGuest(cluster, 'web');
      await cluster.terminate('n1');
      await cluster.up();
      if (signal === 'SIGTERM') await guest.read();
      await rename(cluster, 'web', signal);
      await qemuIo(cluster.uri('web', 'n1'), 'write 0 4k');
      await expect(create(cluster)).rejects.toThrow('reserved');
      await guest.stop(signal);
      await create(cluster);
    }
  });

  daemonTest("does not lead a removed volume's guest to a new volume", async () => {
    const cluster = await startCluster({ nodes: 1 });
    await create(cluster);
    const guest = await startIdleGuest(cluster, 'web');
    const connect = () => NbdClient.connect(cluster.uri('web', 'n1'));
    await connect();
    await cluster.json('volume', 'disconnect', 'web');
    await cluster.json('volume', 'rm', 'web');
    await create(cluster);
    await cluster.terminate('n1');
    await cluster.up();
    guest.startWrite();
    await eventually('the node has refused the guest', () =>
      readFileSync(join(cluster.directory, 'n1/node.log')).includes('has that name now'),
    );
    await qemuIo(cluster.uri('web', 'n1'), 'read -P 0 0 8M');
    await (await connect()).close();
  });

  daemonTest('stays while a front holds the connection, and is free if the guest stops meanwhile', async () => {
    const cluster = await startCluster({ nodes: 1 });
    await cluster.terminate('n1');
    await cluster.startFront('n1');
    await cluster.up();
    await create(cluster);
    const guest = await startIdleGuest(cluster, 'web');
    await rename(cluster, 'web', 'old');
    await cluster.killControl('n1');
    await cluster.up();
    await expect(create(cluster)).rejects.toThrow('reserved');
    await guest.write();
    await cluster.terminate('n1');
    await guest.stop('SIGKILL');
    await cluster.up();
    await create(cluster);
  });

  daemonTest('goes to an import or a restore only with --force, which leaves the guest attached', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const [image, target] = [join(temporaryDirectory(), 'disk.raw'), temporaryDirectory()];
    writeFileSync(image, Buffer.alloc(1 << 20, 1));
    await create(cluster);
    await cluster.json('backup', 'create', 'web', '--to', target);
    for (const command of [
      ['volume', 'import', image, 'web'],
      ['backup', 'restore', 'latest:web', 'web', '--from', target],
    ]) {
      const guest = await startIdleGuest(cluster, 'web');
      await rename(cluster, 'web', `before-${command[1]}`);
      await expect(cluster.json(...command)).rejects.toThrow('reserved');
      await cluster.json(...command, '--force');
      await guest.write();
    }
    const byId = await NbdClient.connect(cluster.uri(`id:${(await cluster.info('web')).id}`, 'n1'));
    expect(await rename(cluster, 'web', 'last')).not.toHaveProperty('warnings');
    await byId.close();
  });

  daemonTest('is reserved for a guest that has attached before a rolling upgrade', async () => {
    const cluster = await startCluster({ launcher: await previousLauncher() });
    await cluster.createVolume('web', '8M');
    const guest = await startIdleGuest(cluster, 'web');
    cluster.launcher = LAUNCHER;
    for (const node of cluster.names) {
      await cluster.terminate(node);
      await cluster.up();
    }
    await guest.write();
    await cluster.json('cluster', 'upgrade', '--finish');
    await rename(cluster, 'web', 'old');
    await expect(create(cluster)).rejects.toThrow('reserved');
  });
});
