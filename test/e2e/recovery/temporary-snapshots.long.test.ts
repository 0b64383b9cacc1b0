/** The snapshots of exports and backups that an operator keeps, across crashes and recoveries. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster, type VolumeInfo } from '../support/cluster.ts';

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
});
