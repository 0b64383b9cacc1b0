/** The snapshots of exports and backups that an operator keeps, across crashes and recoveries. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { LAUNCHER, run } from '../../../chaos/process/programs.ts';
import { silentLog } from '../../../src/base/index.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { openStore } from '../../../src/daemon/open-store.ts';
import { readCopies } from '../../../src/recovery/registry-backups.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster, type VolumeInfo } from '../support/cluster.ts';
import { NewNode } from '../support/new-node.ts';

const print = (...args: string[]) => run(process.execPath, [LAUNCHER, ...args]);

requireTools(['qemu-io'])('temporary snapshots', () => {
  it('an export leaves a renamed or protected snapshot, whether it succeeds or its node crashes', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const snapshots = () => cluster.admin('n1').call<VolumeInfo[]>('GET', '/v1/volumes?kind=snapshot');
    await cluster.createVolume('disk', '8M');
    await qemuIo(cluster.uri('disk', 'n1'), 'write -P 7 0 8M', 'flush');
    /** The export blocks on its pipe until `finish`, which returns its exit status. */
    const startExport = async () => {
      const args = [LAUNCHER, 'volume', 'export', 'disk', '-', '--socket', cluster.node('n1').adminSocket];
      const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] });
      onTestFinished(() => void child.kill('SIGKILL'));
      await once(child.stdout, 'readable');
      const { name } = (await snapshots()).sort((a, b) => Number(b.id) - Number(a.id))[0]!;
      const finish = async () => {
        child.stdout.resume();
        return (await once(child, 'exit'))[0];
      };
      return { name, finish };
    };
    const [renamed, guarded, crashed] = [await startExport(), await startExport(), await startExport()];
    const leftover = await startExport();
    await cluster.json('volume', 'rename', renamed.name, 'renamed');
    await cluster.json('volume', 'protect', guarded.name);
    await cluster.json('volume', 'rename', crashed.name, 'crashed');
    expect.soft([await renamed.finish(), await guarded.finish()]).toEqual([0, 0]);

    await cluster.kill('n1');
    await cluster.up();
    const names = async () => (await snapshots()).map(({ name }) => name);
    await expect.poll(names, { timeout: 60_000 }).not.toContain(leftover.name);
    expect(await names()).toEqual(['crashed', guarded.name, 'renamed']);
    await qemuIo(cluster.uri('crashed', 'n1'), 'read -P 7 0 8M');
  });

  it('`gc unprotect` releases the bases that an adoption has protected, and no others', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    const file = (name: string) => join(cluster.directory, name);
    const volumes = ['before', 'after', 'renamed', 'removed', 'trashed', 'written', 'idle'];
    const list = '/v1/volumes?kind=snapshot';
    for (const name of volumes) {
      await cluster.createVolume(name, '4M');
      await qemuIo(cluster.uri(name, 'n1'), 'write -P 7 0 1M', 'flush');
      await cluster.json('backup', 'create', name, '--to', file('target'));
    }
    const bases = await cluster.admin('n1').call<VolumeInfo[]>('GET', list);
    const baseOf = (volume: string) => bases.find(({ origin }) => origin === volume)!.name;
    await cluster.json('volume', 'protect', baseOf('before'));
    await cluster.json('account', 'create', 'demo');
    await cluster.json('cluster', 'backup', file('registry'));
    await cluster.kill('n1');

    const node = new NewNode(cluster, 'n9');
    const socket = ['--socket', join(node.home, 'admin.sock')];
    const unconfirmed = /No intact registry backup in the store confirms these users.*\n.*\n {2}demo:admin\n/;
    node.prepare('n1');
    await removeRegistryBackups(node);
    expect(await print('cluster', 'restore', file('registry'), '--config', node.config)).toMatch(unconfirmed);
    await node.start();
    const report = await print('gc', 'adopt', '--i-accept-loss', ...socket);
    expect(report).toMatch(unconfirmed);
    expect(report).toMatch(/^\(1 more\) +snapshot +- +kept: taken by a backup, and protected until `gc unprotect`$/m);

    const { warnings } = JSON.parse(await print('volume', 'protect', baseOf('after'), '--json', ...socket));
    expect(warnings).toEqual([expect.stringContaining('site backups omit')]);
    await node.json('volume', 'rename', baseOf('renamed'), 'kept');
    await node.json('volume', 'rm', 'before', 'after', 'renamed', 'removed', '--permanent');
    await node.json('trash', 'retention', '1d');
    await node.json('volume', 'rm', 'trashed');
    await qemuIo(node.uri('written'), 'write -P 8 1M 1M', 'flush');
    await node.json('backup', 'confirm');
    const { id } = await node.json<{ id: string }>('backup', 'create', 'written', '--to', file('target'));
    expect(await print('gc', 'unprotect', ...socket)).toBe('Unprotected 4 snapshots.\n');
    expect(await node.json('gc', 'unprotect')).toEqual({ unprotected: [] });
    await expect
      .poll(async () => (await node.admin.call<VolumeInfo[]>('GET', list)).map(({ name }) => name), { timeout: 90_000 })
      .toEqual([...['after', 'before', 'idle'].map(baseOf), 'kept', `written@archipelago-backup-${id}`]);
    await node.json('trash', 'restore', 'trashed');
    await node.json('gc', 'run');
    for (const name of ['trashed', 'kept', baseOf('after')]) await qemuIo(node.uri(name), 'read -P 7 0 1M');

    await cluster.kill('n9');
    await removeRegistryBackups(node);
    expect(await print('node', 'recover', '--i-accept-loss', '--config', node.config)).toMatch(unconfirmed);
  });
});

async function removeRegistryBackups(node: NewNode): Promise<void> {
  const store = await openStore(loadConfig(node.config), true, silentLog);
  try {
    for (const { set, part } of await readCopies(store.backups)) await store.backups.removePart({ set, part });
  } finally {
    await store.close();
  }
}
