/** A device is the one that was mapped, although the kernel reuses its number and containers copy its mounts. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  closeSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { MappedHost, type MarkedVolume, volumeService } from '../../../chaos/process/mapped-host.ts';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { publish, unpublish } from '../../../src/integrations/csi/target-mounts.ts';
import { installProvider } from '../../../src/integrations/ganeti/install.ts';
import { openHostDevices } from '../../../src/integrations/host-device/host-devices.ts';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, LAUNCHER, run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

async function startHost() {
  const cluster = await startCluster({ nodes: 1 });
  const host = new MappedHost(atTestEnd, volumeService(cluster));
  const volume = await host.createVolume('disk');
  const api = new AdminClient(cluster.node('n1').adminSocket, systemClock).request;
  return {
    cluster,
    host,
    volume,
    devices: openHostDevices({ api, clock: systemClock, directory: host.directory, driver: 'fuse' }),
    map: async (launcher = LAUNCHER) => (await host.json(['map', 'disk', '--driver', 'fuse'], launcher)).device,
    expectNothingLeft: async () => {
      // A failure of the wait is reported with the list.
      await eventually('nothing is left', () => host.leftovers().length === 0).catch(() => undefined);
      expect(host.leftovers()).toEqual([]);
    },
  };
}

/** Gives the number in a stale record to a foreign device. Other tests may take the number that has become free. */
async function reuseNumber(host: MappedHost, volume: MarkedVolume) {
  const foreign = await host.attachForeign(volume);
  host.editRecord(volume, { device: foreign.device });
  return foreign;
}

/** Maps `disk` with the previous release, and leaves a record as version 0.6.0 has written it. */
async function mapWithoutIdentity({ host, volume, map }: Awaited<ReturnType<typeof startHost>>): Promise<string> {
  const device = await map(await previousLauncher());
  host.editRecord(volume, { diskseq: null, boot: null });
  return device;
}

requireTools(['root', 'perl', 'losetup', 'mke2fs', 'setfacl'])('a mapped volume', () => {
  daemonTest('is unmapped although a container has copied its mounts, and never gets a foreign device', async () => {
    const { host, volume, map, expectNothingLeft } = await startHost();
    const path = join(host.home, 'mount');
    mkdirSync(path);
    chmodSync(path, 0o751);
    await run('setfacl', ['--modify', 'user:nobody:rwx', path]);
    const access = await run('getfacl', [path]);
    await host.createVolume('files', 'blank');
    await host.json(['map', 'files', '--mount', path, '--driver', 'fuse']);
    await map();
    await host.startContainer();
    const record = readFileSync(join(host.directory, volume.id));
    for (const name of ['files', 'disk']) await host.json(['unmap', name]);
    await expectNothingLeft();
    expect(await run('getfacl', [path])).toBe(access);

    writeFileSync(join(host.directory, volume.id), record);
    const foreign = await reuseNumber(host, volume);
    expect(await host.json(['mapped'])).toEqual([]);
    expect(await host.markOn(await map())).toBe('disk');
    expect(foreign.isIntact()).toBe(true);
  });

  daemonTest('stays mapped while a process of another namespace uses its files', async () => {
    const { host, expectNothingLeft } = await startHost();
    const path = join(host.home, 'mount');
    await host.createVolume('files', 'blank');
    await host.json(['map', 'files', '--mount', path, '--driver', 'fuse']);
    await host.startContainer();
    const user = await host.startContainer(path);
    writeFileSync(join(path, 'file'), 'mine');
    expect((await host.cli(['unmap', 'files'])).stderr).toContain('a mount in another namespace');
    expect(readFileSync(`/proc/${user.pid}/root${path}/file`, 'utf8')).toBe('mine');
    await user.end();
    await host.json(['unmap', 'files']);
    await expectNothingLeft();
  });

  daemonTest('stays mapped while another namespace has its own mount at the path or below', async () => {
    const { host, expectNothingLeft } = await startHost();
    const path = join(host.home, 'mount');
    await host.createVolume('files', 'blank');
    for (const own of [path, join(path, 'lost+found')]) {
      await host.json(['map', 'files', '--mount', path, '--driver', 'fuse']);
      await host.startContainer();
      const other = await host.startContainer();
      await run('nsenter', ['--mount', `--target=${other.pid}`, 'mount', '-t', 'tmpfs', 'own', own]);
      const file = `/proc/${other.pid}/root${own}/file`;
      writeFileSync(file, 'mine');
      expect((await host.cli(['unmap', 'files'])).stderr).toContain('a mount in another namespace');
      expect(readFileSync(file, 'utf8')).toBe('mine');
      await other.end();
      await host.json(['unmap', 'files']);
      await expectNothingLeft();
    }
  });

  daemonTest('keeps its mount in a namespace that has one of its files only in memory', async () => {
    const { host, expectNothingLeft } = await startHost();
    const path = join(host.home, 'mount');
    await host.createVolume('files', 'blank');
    await host.json(['map', 'files', '--mount', path, '--driver', 'fuse']);
    const library = join(path, 'libc.so.6');
    copyFileSync(/\/\S+\/libc\.so\.6/.exec(readFileSync('/proc/self/maps', 'utf8'))![0], library);
    const { pid } = await host.startContainer();
    const command = ['--mount', `--target=${pid}`, 'env', `LD_PRELOAD=${library}`, 'sh', '-c', 'echo; read line'];
    const user = spawn('nsenter', command);
    atTestEnd(async () => void user.kill());
    await once(user.stdout, 'data');
    expect((await host.cli(['unmap', 'files'])).stderr).toContain('a mount in another namespace');
    expect(existsSync(`/proc/${pid}/root${library}`)).toBe(true);
    user.kill();
    await once(user, 'close');
    await host.json(['unmap', 'files']);
    await expectNothingLeft();
  });

  daemonTest('has one device after twenty maps and unmaps at once, and then none', async () => {
    const { host, volume, devices, expectNothingLeft } = await startHost();
    const request = { ...volume, readOnly: false };
    await devices.attach(request);
    await host.startContainer();
    await host.killHelper(volume);
    const all = await Promise.all(Array.from({ length: 20 }, () => devices.attach(request)));
    expect([...new Set(all.map(({ device }) => device))]).toEqual(host.devicesOf(volume));
    await Promise.all(all.map(() => devices.detach(volume.id)));
    await expectNothingLeft();
  });

  daemonTest('loses the device of a helper that died before it wrote its record', async () => {
    const { host, volume, map, expectNothingLeft } = await startHost();
    await map();
    await host.killHelper(volume);
    host.editRecord(volume, { device: null, diskseq: null, keeper: null, started: null, boot: null });
    const record = join(host.directory, volume.id);
    writeFileSync(`${record}.starting`, readFileSync(record));
    rmSync(record);
    await host.json(['unmap', 'disk']);
    await expectNothingLeft();
  });

  daemonTest('ignores a record of an earlier boot, whose pid and sequence number are in use', async () => {
    const { host, volume, map, expectNothingLeft } = await startHost();
    await map();
    const record = readFileSync(join(host.directory, volume.id));
    await host.json(['unmap', 'disk']);
    writeFileSync(join(host.directory, volume.id), record);
    const foreign = await reuseNumber(host, volume);
    host.editRecord(volume, {
      boot: 'earlier',
      diskseq: readFileSync(`/sys/block/${foreign.device.slice(5)}/diskseq`, 'utf8').trim(),
      keeper: String(process.pid),
      started: readFileSync('/proc/self/stat', 'latin1').split(') ')[1]!.split(' ')[19]!,
    });
    expect(await host.json(['unmap', 'disk'])).toMatchObject({ device: null });
    expect(foreign.isIntact()).toBe(true);
    await expectNothingLeft();
  });

  daemonTest('keeps its number during a use, and is not used after it has lost it', async () => {
    const { host, volume, devices, map, expectNothingLeft } = await startHost();
    const device = await map();
    await devices.use(volume.id, device, async () => {
      await run('losetup', ['--detach', device]);
      expect(await host.markOn(device)).toBe('disk');
    });
    await expectNothingLeft();
    await expect(devices.use(volume.id, device, async () => undefined)).rejects.toMatchObject({ code: 'unavailable' });
  });

  daemonTest('loses the mount of a dead helper at its unmap, also after another map', async () => {
    const { host, expectNothingLeft } = await startHost();
    const path = join(host.home, 'mount');
    const files = await host.createVolume('files', 'blank');
    await host.json(['map', 'files', '--mount', path, '--driver', 'fuse']);
    await host.startContainer();
    await host.killHelper(files);
    await host.json(['map', 'files', '--driver', 'fuse']);
    await host.json(['unmap', 'files']);
    expect(readFileSync('/proc/self/mountinfo', 'utf8')).not.toContain(path);
    await expectNothingLeft();
  });

  daemonTest('gets a new view and publication with the successor of a dead helper', async () => {
    const { host, volume, devices, map, expectNothingLeft } = await startHost();
    const target = { kind: 'device', path: join(host.home, 'target'), readOnly: true, exclusive: false } as const;
    atTestEnd(() => unpublish(target.path));
    const first = await devices.readOnlyView(volume.id, await map());
    await publish({ ...target, source: first });
    // The successor cannot get the same numbers.
    const user = openSync(first, 'r');
    await host.killHelper(volume);
    await publish({ ...target, source: await devices.readOnlyView(volume.id, await map()) });
    closeSync(user);
    const read = await run('dd', [`if=${target.path}`, 'bs=4096', `skip=${volume.sizeBytes / 4096 - 1}`]);
    expect(read).toMatch(/^disk\n/);
    await unpublish(target.path);
    await host.json(['unmap', 'disk']);
    await expectNothingLeft();
  });

  daemonTest("is checked by Ganeti's attach, and removed by its detach after the helper has died", async () => {
    const { cluster, host, volume, map, expectNothingLeft } = await startHost();
    await cluster.json('volume', 'label', 'disk', 'ganeti.volume=d');
    const provider = installProvider(host.home, cluster.node('n1').adminSocket);
    const environment = { VOL_NAME: 'd', ARCHIPELAGO_MAPPED: host.directory };
    const call = async (action: string) => (await run(join(provider, action), [], { environment })).split('\n')[0]!;
    const device = await map(await previousLauncher());
    await host.startContainer();
    await run('losetup', ['--detach', device]);
    const foreign = await reuseNumber(host, volume);
    expect(await host.markOn(await call('attach'))).toBe('disk');
    await host.killHelper(volume);
    await call('detach');
    await expectNothingLeft();
    expect(foreign.isIntact()).toBe(true);
  });

  daemonTest('with a record of version 0.6.0 is unmapped, with its helper running or dead', async () => {
    const started = await startHost();
    const { host, volume, map, expectNothingLeft } = started;
    for (const kept of [true, false]) {
      const device = await mapWithoutIdentity(started);
      await host.startContainer();
      expect(await map()).toBe(device);
      if (!kept) await host.killHelper(volume);
      expect(await host.json(['mapped'])).toMatchObject([{ name: 'disk', device, kept }]);
      expect(await host.json(['unmap', 'disk'])).toMatchObject({ device });
      await expectNothingLeft();
    }
  });

  daemonTest('is listed and unmapped by the previous release, with its helper running or dead', async () => {
    const { host, volume, map, expectNothingLeft } = await startHost();
    const launcher = await previousLauncher();
    for (const kept of [true, false]) {
      const device = await map();
      await host.startContainer();
      expect(await map(launcher)).toBe(device);
      if (!kept) await host.killHelper(volume);
      expect(await host.json(['mapped'], launcher)).toMatchObject([{ name: 'disk', device, kept }]);
      await host.json(['unmap', 'disk'], launcher);
      await expectNothingLeft();
    }
  });
});
