/** The trash and protection, with real daemons. */
import { randomBytes } from 'node:crypto';
import { statfsSync } from 'node:fs';
import { expect } from 'vitest';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import type { EventView } from '../../../src/api/admin.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { expectBytes } from '../../contract/store-support.ts';
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;

const apiOf = (cluster: Cluster) => new AdminClient(cluster.node('n1').adminSocket, systemClock).request;

/** Does not flush. */
async function write(cluster: Cluster, volume: string, offset: number, data: Buffer): Promise<void> {
  const client = await NbdClient.connect(cluster.uri(volume, 'n1'));
  await client.write(offset, data);
  await client.close();
}

async function expectContent(cluster: Cluster, volume: string, data: Buffer): Promise<void> {
  const client = await NbdClient.connect(cluster.uri(volume, 'n1'));
  expectBytes(await client.read(0, data.length), data);
  await client.close();
}

daemonTest('a removed volume is not served, and returns with its data until it expires', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const api = apiOf(cluster);
  const errorOf = async (...args: string[]) => (await cluster.cli(args)).error?.code;
  expect((await api('trashStatus')).retentionMs).toBe(0);
  await cluster.json('trash', 'retention', '24h');
  const data = randomBytes(MIB);
  const { id } = await cluster.createVolume('disk', '16M');
  await write(cluster, 'disk', 0, data);
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  await cluster.json('volume', 'export', 'disk', `${cluster.directory}/disk.raw`);
  await cluster.json('volume', 'protect', 'disk');
  expect(await errorOf('volume', 'rm', 'disk', '--permanent')).toBe('conflict');
  await cluster.json('volume', 'unprotect', 'disk');
  await cluster.json('volume', 'rm', 'disk');
  await cluster.json('volume', 'rm', 'monday', '--permanent');
  expect(await cluster.json('trash', 'ls')).toMatchObject([{ name: 'disk', id, allocatedBytes: 4 * MIB }]);
  for (const name of ['disk', `id:${id}`]) {
    await expect(NbdClient.connect(cluster.uri(name, 'n1'))).rejects.toMatchObject({ code: 'not-found' });
    await expect(api('volumeInfo', { name })).rejects.toMatchObject({ code: 'not-found' });
  }
  await cluster.json('gc', 'run');

  await cluster.createVolume('disk', '1M');
  expect(await errorOf('trash', 'restore', 'disk')).toBe('exists');
  await api('removeVolume', { name: 'disk' });
  expect(await errorOf('trash', 'restore', 'disk')).toBe('conflict');
  expect(await cluster.json('trash', 'restore', `id:${id}`, '--as', 'old')).toMatchObject({ id, name: 'old' });
  await expectContent(cluster, 'old', data);

  await api('setTrashRetention', { body: { retentionMs: 1000 } });
  await api('removeVolume', { name: 'old' });
  await eventually('it has expired', async () => (await api('trashStatus')).entries === 1);
  expect(await cluster.json('trash', 'rm', 'disk')).toMatchObject({ size: MIB });
  expect((await cluster.json<EventView[]>('events')).map(({ message }) => message)).toEqual(
    expect.arrayContaining([
      'Volume disk is now protected',
      'Volume disk was moved to the trash for 24h',
      'Volume old was restored from the trash',
      'Volume old was purged from the trash at the end of the retention',
    ]),
  );
});

requireTools(process.getuid?.() === 0 ? ['mount', 'umount'] : ['the right to mount'])('on a full store', () => {
  daemonTest('removal and restore work, and emptying the trash frees what its status shows', async () => {
    const disk = mountSmall('tmpfs', 64 * MIB, atTestEnd);
    const cluster = await prepareCluster(atTestEnd);
    await cluster.up('--nodes', '1', '--store-directory', `${disk}/store`);
    const api = apiOf(cluster);
    await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
    const [kept, freed] = [randomBytes(8 * MIB), randomBytes(16 * MIB)];
    await cluster.createVolume('disk', '1G');
    await write(cluster, 'disk', 0, kept);
    await api('snapshotVolume', { name: 'disk', body: { name: 'kept' } });
    await write(cluster, 'disk', kept.length, freed);
    fillUp(`${disk}/foreign`);
    await api('removeVolume', { name: 'disk' });
    await api('restoreFromTrash', { name: 'disk' });
    await expectContent(cluster, 'disk', Buffer.concat([kept, freed]));
    await api('removeVolume', { name: 'disk' });

    expect((await api('clusterStatus')).trash).toMatchObject({ entries: 1, allocatedBytes: 24 * MIB });
    const { reclaimableBytes } = await cluster.json<{ reclaimableBytes: number }>('trash', 'status');
    expect(reclaimableBytes / MIB).toBeCloseTo(16, 0);
    fillUp(`${disk}/foreign`);
    expect(await cluster.json('trash', 'empty')).toEqual({ purged: 1 });
    await eventually('the space is free', () => statfsSync(disk).bavail * 4096 > 15 * MIB);
    await expectContent(cluster, 'kept', kept);
  });
});
