/**
 * Runs the ExtStorage provider through Ganeti's own classes. Each cluster node acts as a host with a Ganeti node
 * daemon. That reaches interrupted and failed operations in seconds; ganeti-guide.long.test.ts has the real daemons.
 */
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { type Device, type Disk, Host, newDisk } from '../support/ganeti/host.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually, sleep } from '../support/wait.ts';

const MIB = 1024 ** 2;

const suite = requireTools(['ganeti', 'qemu-io', 'perl', 'losetup', 'root']);

suite("Ganeti's disks", () => {
  const cluster = shareCluster();
  const hosts = new Map<string, Host>();
  const host = (node: string): Host => hosts.get(node)!;
  const folder = (node: string) => join(cluster().directory, node);
  const info = async (name: string) =>
    cluster().json<{ id: string; hold: { mode: string | null; nodes: string[] }; size: number }>(
      'volume',
      'info',
      name,
    );

  beforeAll(async () => {
    for (const node of cluster().names) {
      await cluster().jsonVia(node, 'ganeti', 'install', '--dir', join(folder(node), 'providers'));
      hosts.set(node, new Host(folder(node)));
    }
  });
  afterAll(async () => {
    for (const each of hosts.values()) each.end();
    for (const node of cluster().names) {
      vi.stubEnv('ARCHIPELAGO_MAPPED', join(folder(node), 'mapped'));
      for (const { device } of await cluster().json<Device[]>('volume', 'mapped'))
        await cluster().json('volume', 'unmap', device);
    }
  });

  /** Opens the disk as Ganeti 3.0 does, which passes the URI to QEMU after `file=`. */
  const qemu = ({ address }: Device, ...commands: string[]) =>
    run('qemu-io', [...commands.flatMap((command) => ['-c', command]), address.replaceAll(',,', ',')]);
  /** Opens the disk as Ganeti 3.1 does, which does not support NBD and uses the device with direct I/O. */
  const throughDevice = ({ device }: Device, ...commands: string[]) =>
    run('qemu-io', ['-f', 'raw', '-t', 'none', ...commands.flatMap((command) => ['-c', command]), device]);
  const fails = async (device: Device, command: string) =>
    /failed|error/i.test(await qemu(device, command).catch((error) => `error ${error}`));

  longOnly(it)('get their I/O limits when they are created and opened', async () => {
    const disk = newDisk('limited', 8, { iops: '500', bandwidth: '20M', burst: '30s' });
    await host('n1').do('Create', disk);
    expect(await info('limited')).toMatchObject({ limits: { iops: 500, bandwidth: 20 * MIB, burstSeconds: 30 } });
    await host('n1').do('Open', { ...disk, params: { iops: '0' } }, false, true);
    expect(await info('limited')).toMatchObject({ limits: { iops: 0, bandwidth: 20 * MIB } });
    await host('n1').do('Remove', disk);

    const invalid = newDisk(null, 8, { iops: 'many' });
    expect((await host('n1').try('Create', invalid)).error).toContain("--iops 'many' is not a count");
    await expect(cluster().info(invalid.volume)).rejects.toMatchObject({ code: 'not-found' });
  });

  it("get a new device after QEMU has written beside the old one, even beside another host's idle device", async () => {
    const disk = newDisk('reimported', 8);
    const made = await host('n1').do('Create', disk);
    await host('n2').do('Find', disk);
    await host('n1').do('Open', disk, false, true);
    await qemu(made, 'write -P 1 0 4k');
    await run('qemu-io', ['-f', 'raw', '-c', 'write -P 2 0 4k', cluster().uri('reimported', 'n1')]);
    await qemu(await host('n1').do('Find', disk), 'read -P 2 0 4k', 'write -P 3 0 4k');
    await host('n2').do('Shutdown', disk);
    await host('n1').do('Remove', disk);
  });

  it('are created, used, grown and removed over the lifecycle of an instance', async () => {
    const disk = newDisk('web-root', 32);
    const made = await host('n1').do('Create', disk);
    expect(statSync(made.device).isBlockDevice()).toBe(true);
    await host('n1').do('Open', disk, false, true);
    await host('n1').do('SetInfo', disk, 'originstname+web');
    expect(await cluster().info('web-root')).toMatchObject({
      size: 32 * MIB,
      labels: { 'ganeti.info': 'originstname+web', 'ganeti.volume': disk.volume },
    });
    await qemu(made, 'write -P 7 0 1M');
    await throughDevice(made, 'read -P 7 0 1M');
    expect(await host('n1').do('Create', disk), 'repeated after a time-out').toEqual(made);

    await host('n1').do('Snapshot', disk, 'web-root@monday', 32);
    await host('n1').do('Grow', disk, 32, false, true, false);
    expect((await info('web-root')).size).toBe(64 * MIB);
    const clone = newDisk('copy', 48, { origin: 'web-root@monday' });
    await qemu(await host('n2').do('Create', clone), 'read -P 7 0 1M', 'read -P 0 40M 1M');
    expect(await cluster().info('copy')).toMatchObject({ origin: 'web-root@monday', size: 48 * MIB });

    // Another instance may have a disk of the same name. When its creation fails, Ganeti removes what it finds.
    const other = newDisk('web-root', 32);
    expect((await host('n2').try('Create', other)).error).toMatch(/name "web-root" is taken/);
    expect((await host('n2').try('Remove', other)).error).toMatch(/there is no volume for the disk web-root/);
    const reused = newDisk('copy', 48, { reuse_data: 'true' });
    await host('n2').do('Shutdown', clone);
    await qemu(await host('n3').do('Create', reused), 'read -P 7 0 1M');
    expect((await host('n2').try('Find', clone)).error, 'it is the disk of the other instance now').toMatch(
      /no volume/,
    );

    // As `gnt-backup export` does.
    const saved: Disk = {
      volume: 'web-root@monday',
      fields: { size: 32, name: null, uuid: reused.fields.uuid },
      params: {},
    };
    const at1 = await host('n1').do('Find', saved);
    await host('n1').do('Open', saved);
    await run('qemu-io', ['-r', '-f', 'raw', '-c', 'read -P 7 0 1M', at1.device]);
    await host('n1').do('Remove', saved);

    // The provider must still find a renamed volume.
    await cluster().json('volume', 'rename', 'web-root', 'renamed');
    expect(await host('n1').do('Find', disk)).toEqual(made);
    for (const [node, gone] of [
      ['n1', disk],
      ['n3', reused],
    ] as const) {
      await host(node).do('Remove', gone);
      expect((await host(node).try('Find', gone)).error).toMatch(/no volume/);
    }
    expect((await cluster().cli(['volume', 'info', 'renamed'])).error?.code).toBe('not-found');
  });

  longOnly(it)('have a grown device when `grow` returns, even if the device helper is slow', async () => {
    const disk = newDisk('slow', 16);
    const { device } = await host('n1').do('Create', disk);
    const record = readFileSync(join(folder('n1'), 'mapped', (await info('slow')).id), 'utf8');
    const helper = Number(/^keeper (\d+)$/m.exec(record)![1]);
    process.kill(helper, 'SIGSTOP');
    const sectors = host('n1')
      .do('Grow', disk, 16, false, true, false)
      .then(() => Number(readFileSync(`/sys/block/${basename(device)}/size`, 'utf8')));
    try {
      await eventually('the volume has grown', async () => (await info('slow')).size === 32 * MIB);
      await sleep(1000);
    } finally {
      process.kill(helper, 'SIGCONT');
    }
    expect((await sectors) * 512).toBe(32 * MIB);
  });

  longOnly(it)('are exported with their current data when an interrupted export has left its snapshot', async () => {
    const disk = newDisk('exported', 16);
    const n1 = host('n1');
    const made = await n1.do('Create', disk);
    const saved: Disk = { ...disk, volume: `${disk.volume}.snap`, fields: { ...disk.fields, name: null } };
    for (const pattern of [1, 2]) {
      await qemu(made, `write -P ${pattern} 0 1M`);
      await n1.do('Snapshot', disk);
      const { device } = await n1.do('Find', saved);
      await run('qemu-io', ['-r', '-f', 'raw', '-c', `read -P ${pattern} 0 1M`, device]);
    }
    await n1.do('Remove', saved);

    await n1.do('Snapshot', disk, 'exported@monday');
    expect(
      (await n1.try('Snapshot', disk, 'exported@monday')).error,
      'only the snapshot of an export is replaced',
    ).toMatch(/is taken/);
    await cluster().json('volume', 'create', saved.volume, '--size', '16M');
    expect((await n1.try('Snapshot', disk)).error, 'a volume with that name is not replaced').toMatch(/is taken/);
  });

  longOnly(it)("release an adopted volume intact, and never adopt a stopped instance's disk", async () => {
    const n1 = host('n1');
    await cluster().json('volume', 'create', 'precious', '--size', '16M');
    await cluster().json('volume', 'label', 'precious', 'archipelago/account=first', 'tier=gold');
    const { labels } = await cluster().info('precious');
    await run('qemu-io', ['-f', 'raw', '-c', 'write -P 7 0 1M', cluster().uri('precious', 'n1')]);
    const disk = newDisk('precious', 16, { reuse_data: 'true', account: 'second' });
    await n1.do('Create', disk);
    await n1.do('Open', disk, false, true);
    await n1.do('SetInfo', disk, 'originstname+web');
    await n1.do('Shutdown', disk);
    const other = newDisk('precious', 16, { reuse_data: 'true' });
    expect((await n1.try('Create', other)).error).toContain(
      `is the disk ${disk.volume} of another instance (originstname+web)`,
    );

    // The snapshot of an export has the parameters of its disk.
    await n1.do('Snapshot', disk);
    await n1.do('Remove', { ...disk, volume: `${disk.volume}.snap`, fields: { ...disk.fields, name: null } });
    expect((await cluster().cli(['volume', 'info', `${disk.volume}.snap`])).error?.code).toBe('not-found');

    await n1.do('Remove', { ...disk, params: {} });
    expect((await cluster().info('precious')).labels).toEqual(labels);
    // Version 0.3.0 adopted a volume with this label alone.
    await cluster().json('volume', 'label', 'precious', `ganeti.volume=${other.volume}`);
    await n1.do('Remove', other);
    expect((await cluster().info('precious')).labels).toEqual(labels);
    await run('qemu-io', ['-f', 'raw', '-c', 'read -P 7 0 1M', cluster().uri('precious', 'n1')]);
  });

  longOnly(it)('can be removed after `gnt-instance migrate --cleanup` closes them without a detach', async () => {
    const disk = newDisk('cleaned-up', 16);
    await host('n1').do('Create', disk);
    await host('n2').do('Close', disk);
    await host('n1').do('Open', disk, false, true);
    await host('n1').do('Remove', disk);
    expect((await cluster().cli(['volume', 'info', 'cleaned-up'])).error?.code).toBe('not-found');
  });

  longOnly(it)('can be removed despite a stale device on another host, but not while a client uses them', async () => {
    const disk = newDisk('forgotten', 16);
    const [n1, n2] = [host('n1'), host('n2')];
    await n1.do('Create', disk);
    const at2 = await n2.do('Find', disk);
    await n2.do('Open', disk, false, true);
    const guest = await NbdClient.connect(cluster().uri('forgotten', 'n3'));
    expect((await n1.try('Remove', disk)).error).toMatch(/has 2 attached clients.*node n2, n3/s);
    await guest.close();
    await throughDevice(at2, 'write -P 7 0 4k');
    expect((await cluster().info('forgotten')).labels).toEqual({ 'ganeti.volume': disk.volume });

    // As after an interrupted removal.
    await cluster().json('volume', 'label', 'forgotten', 'archipelago/removing=ganeti');
    await throughDevice(await n1.do('Find', disk), 'read -P 7 0 4k');
    // A failover from an offline host sends that host no `close`.
    await n1.do('Open', disk, false, true);
    await n1.do('Remove', disk);
    expect((await cluster().cli(['volume', 'info', 'forgotten'])).error?.code).toBe('not-found');
  });

  longOnly(it)('are snapshotted before adoption on a node that cannot check whether Ganeti wipes disks', async () => {
    const settings = join(folder('n2'), 'providers/archipelago/settings');
    const original = readFileSync(settings, 'utf8');
    atTestEnd(async () => writeFileSync(settings, original));
    const state = temporaryDirectory();
    writeFileSync(
      settings,
      original.replace(/^ganetiConfig .*$/m, `ganetiConfig ${encodeURIComponent(join(state, 'config.data'))}`),
    );
    writeFileSync(join(state, 'ssconf_cluster_name'), 'test');
    await cluster().json('volume', 'create', 'wiped', '--size', '16M');
    await run('qemu-io', ['-f', 'raw', '-c', 'write -P 7 0 1M', cluster().uri('wiped', 'n2')]);
    const snapshotOf = async ({ volume }: Disk) => `before-adoption-${(await info('wiped')).id}-${volume}`;

    const disk = newDisk('wiped', 16, { reuse_data: 'true' });
    await throughDevice(await host('n2').do('Create', disk), 'write -P 0 0 1M');
    await host('n2').do('Create', disk);
    await host('n2').do('Remove', disk);
    await run('qemu-io', ['-r', '-f', 'raw', '-c', 'read -P 7 0 1M', cluster().uri(await snapshotOf(disk), 'n2')]);

    writeFileSync(join(state, 'config.data'), '{"cluster":{"prealloc_wipe_disks":false}}');
    const onCandidate = newDisk('wiped', 16, { reuse_data: 'true' });
    await host('n2').do('Create', onCandidate);
    expect((await cluster().cli(['volume', 'info', await snapshotOf(onCandidate)])).error?.code).toBe('not-found');
  });

  longOnly(it)('stay with a guest that `gnt-instance migrate --cleanup` finds on the target', async () => {
    const disk = newDisk('arrived', 16);
    await host('n1').do('Create', disk);
    for (const node of ['n1', 'n2']) await host(node).do('Open', disk, false, false);
    const guest = await host('n2').do('Find', disk);
    await host('n1').do('Close', disk);
    await host('n1').do('Open', disk, false, true);
    await throughDevice(guest, 'write -P 7 0 4k');
    expect((await info('arrived')).hold).toMatchObject({ mode: 'exclusive', nodes: ['n2'] });
    await host('n2').do('Remove', disk);
  });

  longOnly(it)('follow an instance that migrates, fails to migrate, and loses its host', async () => {
    const disk = newDisk(null, 32);
    const [n1, n2, n3] = [host('n1'), host('n2'), host('n3')];
    const at1 = await n1.do('Create', disk);
    await n1.do('Open', disk, false, true);
    await qemu(at1, 'write -P 1 0 1M');

    const at2 = await n2.do('Find', disk);
    expect(await fails(at2, 'write -P 9 0 4k'), 'only one host may write').toBe(true);
    const begin = async () => {
      await n2.do('Close', disk);
      await n1.do('Open', disk, false, false);
      await n2.do('Open', disk, false, false);
    };
    await begin();
    await qemu(at2, 'read -P 1 0 1M');
    await n2.do('Close', disk);
    await n2.do('Shutdown', disk);
    await n1.do('Open', disk, false, true);
    expect((await info(disk.volume)).hold).toMatchObject({ mode: 'exclusive', nodes: ['n1'] });
    await qemu(at1, 'write -P 2 0 1M');

    expect((await n2.do('Find', disk)).address).toBe(at2.address);
    await begin();
    // `Close` has detached the earlier device.
    const moved = await n2.do('Find', disk);
    await throughDevice(moved, 'read -P 2 0 1M');
    await throughDevice(at1, 'write -P 5 0 1M');
    await n1.do('Close', disk);
    await n2.do('Open', disk, false, true);
    await n1.do('Shutdown', disk);
    expect((await info(disk.volume)).hold).toMatchObject({ mode: 'exclusive', nodes: ['n2'] });
    expect(await cluster().owner(disk.volume)).toBe('n2');
    await throughDevice(moved, 'read -P 5 0 1M');
    await qemu(await n2.do('Find', disk), 'read -P 5 0 1M', 'write -P 3 0 1M', 'flush');

    await cluster().kill('n2');
    const at3 = await n3.do('Find', disk);
    await n3.do('Open', disk, false, true);
    await qemu(at3, 'read -P 3 0 1M', 'write -P 4 0 1M');
    await n3.do('Remove', disk);
  });
});
