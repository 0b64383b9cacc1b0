/** The store returns as an earlier copy, while the node's directory is current. */
import { cpSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

requireTools(['qemu-io'])('an earlier copy of the store', () => {
  daemonTest('is refused until `node recover` accepts it', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    const file = (name: string) => join(cluster.directory, name);
    const io = (name: string, ...commands: string[]) => qemuIo(cluster.uri(name, 'n1'), ...commands);
    for (const name of ['idle', 'busy']) {
      await cluster.createVolume(name, '4M');
      await io(name, 'write -P 1 0 1M', 'flush');
    }
    await cluster.down();
    cpSync(file('store'), file('earlier'), { recursive: true });
    await cluster.up();
    await io('busy', 'write -P 2 0 1M', 'flush');
    await cluster.down();
    renameSync(file('store'), file('latest'));
    renameSync(file('earlier'), file('store'));

    const refused = await cluster.cli(['up', '--data', cluster.directory, '--detach']);
    expect(refused.error?.message).toMatch(/the store is an earlier copy/);

    await cluster.json('node', 'recover', '--config', file('n1/node.toml'), '--i-accept-loss');
    await cluster.up();
    await cluster.json('gc', 'adopt');
    await io('idle', 'read -P 1 0 1M');
    await cluster.json('volume', 'accept', 'busy', '--i-accept-loss');
    await io('busy', 'read -P 1 0 1M');
  });
});
