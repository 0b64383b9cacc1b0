/** Volumes as block devices of this host, with the FUSE driver, which needs no NBD kernel module. */
import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import type { VolumeInfoView, VolumeView } from '../../../src/api/admin.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { format } from '../../../src/integrations/host-device/formatting.ts';
import { type MappedDevice, openHostDevices } from '../../../src/integrations/host-device/host-devices.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { FileWriter } from '../support/files.ts';
import { atTestEnd, run } from '../support/processes.ts';

interface Mapping {
  readonly name: string;
  readonly id: string;
  readonly device: string;
  readonly driver: string;
}

/** Starts a cluster whose devices are unmapped before its daemons stop. */
async function startWithDevices(nodes: number): Promise<Cluster> {
  vi.stubEnv('ARCHIPELAGO_MAPPED', join(temporaryDirectory(), 'mapped'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const cluster = await startCluster({ nodes });
  atTestEnd(async () => {
    for (const { device } of await cluster.json<MappedDevice[]>('volume', 'mapped'))
      await cluster.json('volume', 'unmap', device);
  });
  return cluster;
}

const map = (cluster: Cluster, ...args: string[]): Promise<Mapping> =>
  cluster.jsonVia<Mapping>('n1', 'volume', 'map', ...args);

/** Mounts a device until the test ends or `unmount` is called. */
async function mount(device: string): Promise<{ directory: string; unmount: () => Promise<void> }> {
  const directory = temporaryDirectory();
  await run('mount', [device, directory]);
  let mounted = true;
  const unmount = async () => {
    if (mounted) await run('umount', [directory]);
    mounted = false;
  };
  atTestEnd(unmount);
  return { directory, unmount };
}

async function withClient<Value>(
  cluster: Cluster,
  name: string,
  work: (client: NbdClient) => Promise<Value>,
): Promise<Value> {
  const client = await NbdClient.connect(cluster.uri(name, 'n1'));
  return work(client).finally(() => client.close());
}
const writeAt = (cluster: Cluster, name: string, offsetBytes: number, text: string) =>
  withClient(cluster, name, (client) => client.write(offsetBytes, Buffer.from(text)));
const readAt = (cluster: Cluster, name: string, offsetBytes: number, lengthBytes: number) =>
  withClient(cluster, name, async (client) => Buffer.from(await client.read(offsetBytes, lengthBytes)).toString());
const volumeNames = async (cluster: Cluster) =>
  (await cluster.json<VolumeView[]>('volume', 'ls')).map(({ name }) => name).sort();

const MIB = 1024 ** 2;
/** The number of files written between two steps. */
const FILES = 30;

const suite = requireTools(['root', 'perl', 'losetup', 'mke2fs', 'e2fsck', 'mkfs.xfs', 'xfs_io']);

suite('a mapped volume', () => {
  daemonTest('has one device however often it is mapped, and cannot be unmapped while in use', async () => {
    const cluster = await startWithDevices(1);
    await cluster.createVolume('disk', '64M');
    const mappings = await Promise.all([map(cluster, 'disk'), map(cluster, 'disk'), map(cluster, 'disk')]);
    const [{ device, id }] = mappings as [Mapping, ...Mapping[]];
    expect(mappings).toEqual(Array.from({ length: 3 }, () => ({ name: 'disk', id, device, driver: 'fuse' })));
    await run('mke2fs', ['-q', '-t', 'ext4', device]);
    const { directory, unmount } = await mount(device);
    const described = { id, name: 'disk', device, driver: 'fuse', readOnly: false, kept: true };
    expect(await cluster.json('volume', 'mapped')).toEqual([{ ...described, mounts: [directory] }]);
    const refused = await cluster.cli(['volume', 'unmap', 'disk']);
    expect([refused.status, refused.error?.code, refused.error?.message]).toEqual([
      4,
      'in-use',
      expect.stringContaining(`mounted at ${directory}`),
    ]);
    await unmount();
    await cluster.json('volume', 'unmap', 'disk');
    await cluster.json('volume', 'unmap', 'disk');
    expect(await cluster.json('volume', 'mapped')).toEqual([]);
    expect(readFileSync('/proc/self/mountinfo', 'utf8')).not.toContain(process.env['ARCHIPELAGO_MAPPED']);
  });

  daemonTest('keeps its device through a rename, the reuse of its old name, and a restart of all nodes', async () => {
    const cluster = await startWithDevices(3);
    await cluster.createVolume('disk', '64M');
    const { device } = await map(cluster, 'disk');
    await run('mke2fs', ['-q', '-t', 'ext4', device]);
    const first = await mount(device);
    const writer = new FileWriter(first.directory);
    await writer.progress(FILES);
    await cluster.json('volume', 'rename', 'disk', 'renamed');
    await cluster.createVolume('disk', '64M');
    await cluster.down();
    await cluster.up();
    await writer.progress(FILES);
    await writer.stop();
    await first.unmount();
    await run('e2fsck', ['-fn', device]);
    const second = await mount(device);
    expect(writer.problemsIn(second.directory)).toEqual([]);
    await second.unmount();
    expect((await cluster.info('disk')).allocatedBytes).toBe(0);
  });

  daemonTest('is mounted at a directory, and is formatted only when it is empty', async () => {
    const home = temporaryDirectory();
    const cluster = await startWithDevices(1);
    const mountAt = (name: string, ...args: string[]) =>
      cluster.cli(['volume', 'map', name, '--mount', join(home, name), ...args]);
    const remount = async (name: string) => {
      await cluster.json('volume', 'unmap', name);
      return mountAt(name);
    };
    for (const name of ['disk', 'raw', 'half']) await cluster.createVolume(name, '64M');
    await cluster.createVolume('xfs', '320M');

    const [{ value }] = [await mountAt('disk'), await mountAt('disk')];
    expect(value).toMatchObject({ name: 'disk', mount: join(home, 'disk') });
    writeFileSync(join(home, 'disk/file'), 'mine');
    const elsewhere = await cluster.cli(['volume', 'map', 'disk', '--mount', join(home, 'other')]);
    expect(elsewhere.error).toMatchObject({
      code: 'in-use',
      message: expect.stringContaining(`mounted at ${join(home, 'disk')}`),
    });
    await cluster.json('volume', 'unmap', 'disk');
    expect(readdirSync(join(home, 'disk'))).toEqual([]);
    // Simulate a crash between the last two steps of formatting, and another in the middle of mkfs.
    await cluster.json('volume', 'label', 'disk', 'archipelago/formatting=ext4');
    await cluster.json('volume', 'label', 'half', 'archipelago/formatting=ext4');
    for (const name of ['half', 'raw']) {
      const client = await NbdClient.connect(cluster.uri(name, 'n1'));
      await client.write(1024 ** 2, Buffer.from('data'));
      await client.close();
    }
    expect((await mountAt('disk')).status).toBe(0);
    expect(readFileSync(join(home, 'disk/file'), 'utf8')).toBe('mine');
    expect((await mountAt('half')).status).toBe(0);
    const [kept] = (await cluster.json<VolumeView[]>('volume', 'ls')).filter(({ name }) =>
      name.startsWith('before-format-'),
    );
    expect(await readAt(cluster, kept?.name ?? 'no snapshot', MIB, 4)).toBe('data');
    expect((await mountAt('raw')).error).toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('has data'),
    });
    const full = await cluster.cli(['volume', 'map', 'raw', '--mount', home]);
    expect(full.error).toMatchObject({ code: 'in-use', message: expect.stringContaining('not empty') });

    // A clone has the UUID of its source, and may be larger.
    expect((await mountAt('xfs', '--fs', 'xfs')).status).toBe(0);
    writeFileSync(join(home, 'xfs/file'), 'copied');
    await run('sync', ['--file-system', join(home, 'xfs')]);
    await cluster.json('volume', 'snapshot', 'xfs', 'moment');
    await cluster.json('volume', 'clone', 'moment', 'copy', '--size', '400M');
    expect((await mountAt('copy')).error).toBeNull();
    expect(readFileSync(join(home, 'copy/file'), 'utf8')).toBe('copied');
    expect((await mountAt('disk', '--fs', 'xfs')).error).toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('has ext4 on it'),
    });
    expect((await remount('half')).status).toBe(0);
    const mapped = await cluster.json<MappedDevice[]>('volume', 'mapped');
    expect(mapped.map(({ name }) => name).sort()).toEqual(['copy', 'disk', 'half', 'xfs']);
  });

  daemonTest('is not formatted over data that was written after a failed or interrupted attempt', async () => {
    const home = temporaryDirectory();
    const cluster = await startWithDevices(1);
    const mountAt = (name: string, ...args: string[]) =>
      cluster.cli(['volume', 'map', name, '--mount', join(home, name), ...args]);
    await cluster.createVolume('failed', '16M');
    expect((await mountAt('failed', '--fs', 'xfs')).error?.message).toMatch(/mkfs.xfs .* failed: .*(small|larger)/);
    expect(await volumeNames(cluster)).toEqual(['failed', 'first']);
    await writeAt(cluster, 'failed', MIB, 'mine');
    expect((await mountAt('failed')).error?.message).toContain('has data');
    // The label that a failed mkfs of version 0.3.0 leaves.
    await cluster.json('volume', 'label', 'failed', 'archipelago/formatting=ext4');
    await writeAt(cluster, 'failed', 0, 'mine');
    expect((await mountAt('failed')).error?.message).toContain('has data');
    expect(await readAt(cluster, 'failed', MIB, 4)).toBe('mine');

    // The state after a crash during the copy: the volume has a part of its template.
    await cluster.createVolume('crashed', '16M');
    const template = `archipelago-format-${(await cluster.info('crashed')).id}`;
    await cluster.createVolume(template, '16M');
    for (const name of [template, 'crashed']) await writeAt(cluster, name, 15 * MIB, 'copied');
    await writeAt(cluster, template, MIB, 'not copied yet');
    await writeAt(cluster, 'crashed', MIB, 'mine');
    expect((await mountAt('crashed')).error?.message).toContain('has data');
    expect(await readAt(cluster, 'crashed', MIB, 4)).toBe('mine');
    await writeAt(cluster, 'crashed', MIB, '\0\0\0\0');
    expect((await mountAt('crashed')).error).toBeNull();
    expect(await readAt(cluster, 'crashed', 15 * MIB, 6)).not.toBe('copied');
    expect(await volumeNames(cluster)).toEqual(['crashed', 'failed', 'first']);
  });

  daemonTest(
    'with the formatting label of version 0.3.0 loses no cached write, and none that follows its snapshot',
    async () => {
      const cluster = await startWithDevices(1);
      await cluster.createVolume('disk', '16M');
      await writeAt(cluster, 'disk', MIB, 'remains');
      const { device } = await map(cluster, 'disk');
      await cluster.json('volume', 'label', 'disk', 'archipelago/formatting=ext4');
      const descriptor = openSync(device, 'r+');
      atTestEnd(async () => closeSync(descriptor));
      writeSync(descriptor, 'cached', 2 * MIB);
      const admin = new AdminClient(cluster.node('n1').adminSocket, systemClock);
      const api: AdminRequest = async (id, ...rest) => {
        const response = await admin.request(id, ...rest);
        if (id === 'snapshotVolume') await writeAt(cluster, 'disk', 3 * MIB, 'later');
        return response;
      };
      const formatted = format(
        api,
        openHostDevices({ api: admin.request, clock: systemClock }),
        { volume: await cluster.info('disk'), device },
        'ext4',
      );
      await expect(formatted).rejects.toThrow('has data');
      expect(await readAt(cluster, 'disk', 3 * MIB, 5)).toBe('later');
      const [snapshot = ''] = await volumeNames(cluster);
      expect([snapshot, await readAt(cluster, snapshot, 2 * MIB, 6)]).toEqual([
        expect.stringMatching(/^before-format-/),
        'cached',
      ]);
    },
  );

  daemonTest('is mounted for writing by one host at a time, and unmapped by its current name', async () => {
    const home = temporaryDirectory();
    const cluster = await startWithDevices(3);
    const first = process.env['ARCHIPELAGO_MAPPED'] as string;
    /** Each host has its own directory of records. */
    const on = (via: 'n1' | 'n2', ...args: string[]) => {
      vi.stubEnv('ARCHIPELAGO_MAPPED', via === 'n1' ? first : join(home, 'mapped'));
      return cluster.cli(['volume', ...args], { via }).finally(() => vi.stubEnv('ARCHIPELAGO_MAPPED', first));
    };
    atTestEnd(async () => void (await on('n2', 'unmap', 'web')));
    const holders = async (name: string) => (await cluster.json<VolumeInfoView>('volume', 'info', name)).hold.sticky;
    await cluster.createVolume('web', '16M');
    mkdirSync(join(home, 'one'));
    symlinkSync('one', join(home, 'link'));
    expect((await on('n1', 'map', 'web', '--mount', join(home, 'link'))).error).toBeNull();
    const refused = await on('n2', 'map', 'web', '--mount', join(home, 'two'));
    expect(refused.error).toMatchObject({ code: 'in-use', hint: expect.stringContaining('volume unlock web --force') });
    // Neither through the holder's node nor through its own can the second host release it.
    for (const node of ['n1', 'n2']) expect((await on('n2', 'unmap', 'web', '--node', node)).status).toBe(0);
    expect(await holders('web')).toEqual(['n1']);

    await on('n2', 'unlock', 'web', '--force');
    expect((await on('n2', 'map', 'web', '--mount', join(home, 'two'))).error).toBeNull();
    // As after a reboot, no record names the node.
    const { id } = await cluster.info('web');
    rmSync(join(home, 'mapped', `${id}.node`));
    await on('n2', 'unmap', `id:${id}`);
    await on('n2', 'unmap', 'web');
    expect(await holders('web')).toEqual([]);
    expect((await on('n1', 'map', 'web', '--mount', join(home, 'one'))).error?.message).toContain(
      'by force while it was mounted',
    );
    expect((await on('n1', 'unmap', 'web')).value).toMatchObject({ id });

    await cluster.createVolume('next', '16M');
    await on('n1', 'open', 'next', '--sticky');
    for (const name of ['web', 'next'])
      expect((await on('n1', 'map', name, '--mount', join(home, name))).error).toBeNull();
    await cluster.json('volume', 'rename', 'web', 'old');
    await cluster.json('volume', 'rename', 'next', 'web');
    // Through another node than the one that holds the volume.
    expect(await cluster.jsonVia('n2', 'volume', 'unmap', 'old')).toMatchObject({ name: 'old', id });
    expect((await on('n1', 'unmap', 'next')).value).toMatchObject({ device: null });
    expect((await on('n1', 'mapped')).value).toMatchObject([{ name: 'web', mounts: [join(home, 'next')] }]);
    await on('n1', 'unmap', 'web');
    expect([await holders('old'), await holders('web'), (await cluster.info('old')).labels]).toEqual([[], ['n1'], {}]);
  });

  daemonTest(
    'shows the synced files of a snapshot, and is unmapped although another file system has shut down',
    async () => {
      const home = temporaryDirectory();
      const cluster = await startWithDevices(1);
      for (const name of ['ext4', 'xfs']) {
        await cluster.createVolume(name, '320M');
        await map(cluster, name, '--mount', join(home, name), '--fs', name);
        writeFileSync(join(home, name, 'file'), 'synced', { flush: true });
        await cluster.json('volume', 'snapshot', name, `${name}@1`);
        await map(cluster, `${name}@1`, '--mount', join(home, `${name}@1`));
        expect(readFileSync(join(home, `${name}@1/file`), 'utf8')).toBe('synced');
        expect(() => writeFileSync(join(home, `${name}@1/file`), '')).toThrow('EROFS');
      }
      await map(cluster, 'xfs@1', '--mount', join(home, 'xfs@1'));
      const mapped = await cluster.json<MappedDevice[]>('volume', 'mapped');
      expect(mapped.map(({ mounts }) => mounts)).toEqual(
        ['ext4', 'ext4@1', 'xfs', 'xfs@1'].map((name) => [join(home, name)]),
      );

      const descriptor = openSync(join(home, 'xfs/file'), 'r');
      atTestEnd(async () => closeSync(descriptor));
      await run('xfs_io', ['-x', '-c', 'shutdown', join(home, 'xfs')]);
      for (const name of ['ext4@1', 'xfs@1']) await cluster.json('volume', 'unmap', name);
      expect(await volumeNames(cluster)).toEqual(['ext4', 'ext4@1', 'first', 'xfs', 'xfs@1']);
      expect(
        (await cluster.cli(['volume', 'map', 'xfs', '--mount', join(home, 'xfs')], { via: 'n1' })).error?.message,
      ).toContain('has stopped');
    },
  );
});
