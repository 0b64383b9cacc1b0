/** The operations of Proxmox on both data paths. proxmox-safety.long.test.ts has the failures. */
import { readFileSync, statSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { beforeAll, describe, expect } from 'vitest';
import { blocksOf, readPage } from '../../../chaos/fixtures/manual.ts';
import { bootSector, problemsOfDisk, problemsOfReports } from '../../../chaos/process/qemu/guest.ts';
import { TravellingGuest } from '../../../chaos/process/qemu/travel.ts';
import { IS_LONG_TIER, longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { ADMIN_PATH, qemuIo } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, LAUNCHER, run, runBeside } from '../support/processes.ts';
import { ProxmoxHost, trashOf, volumesOf } from '../support/proxmox/host.ts';
import { eventually } from '../support/wait.ts';

const GUIDE = 'docs/guides/proxmox.md';
const MIB = 1024 ** 2;

const admin = (program: string, ...args: string[]) => run(program, args, { environment: ADMIN_PATH });

requireTools(['root', 'perl-json', 'qemu-system-x86_64', 'qemu-img', 'mkfs.ext4'])('Proxmox', () => {
  const cluster = shareCluster();
  beforeAll(() => cluster().json('trash', 'retention', '1d'));
  let storages = 0;

  longOnly(daemonTest)('is backed up and restored as the guide shows', async () => {
    const mountOf = (page: string) => /^echo .* nfs .*$/m.exec(readPage(page))![0];
    expect(mountOf(GUIDE)).toBe(mountOf('docs/guides/stores.md'));
    const host = await new ProxmoxHost(cluster(), 'n1', 'nas').add();
    const [disk] = [await host.allocate(100, 1024), await host.allocate(100, 1024, 'vm-100-cloudinit')];
    await host.io(disk, 'write -P 1 0 4k');
    const script = ['Schedules and backups', 'Restore a disk'].flatMap((section) => blocksOf(GUIDE, 'sh', section));
    const commands = script.join('\n').replaceAll('/mnt/backups', join(host.directory, 'backups'));
    const environment = { ARCHIPELAGO_SOCKET: cluster().node('n1').adminSocket };
    await run('sh', ['-ec', `archipelago() { '${process.execPath}' '${LAUNCHER}' "$@"; }\n${commands}`], {
      environment,
    });
    expect(await host.list(100)).toEqual(['vm-100-cloudinit', disk, 'vm-100-disk-9']);
    await host.io('vm-100-disk-9', 'read -P 1 0 4k');

    // The schedules cover the restored disk from its activation on. A rename must not end their pruning.
    await cluster().json('schedule', 'run', 'hourly');
    await host.call('rename_volume', disk, 101, null);
    const scheduled = (await volumesOf(cluster(), 'nas')).flatMap((name) => /^(.*)@hourly-/.exec(name)?.[1] ?? []);
    expect([...new Set(scheduled)]).toEqual([disk, 'vm-100-disk-9']);
    for (const name of ['hourly', 'nightly']) await cluster().json('schedule', 'rm', name);
    for (const each of await host.list()) await host.call('free_image', each);
    expect((await volumesOf(cluster(), 'nas')).filter((name) => !name.includes('@archipelago-backup'))).toEqual([]);
  });

  longOnly(daemonTest)('unmaps the devices that a migrated guest has left behind, and no others', async () => {
    const first = await new ProxmoxHost(cluster(), 'n1', 'left').add();
    const second = first.peer(cluster(), 'n2');
    const [left, local, arriving, used] = ['vm-100-a', 'vm-101-a', 'vm-102-a', 'vm-103-a'] as const;
    for (const [index, disk] of [left, local, arriving, used].entries())
      await first.activate(await first.allocate(100 + index, 1024, disk));
    // The first is open by another path, and the second is only named, as swtpm names its state during a migration.
    const file = await open(await first.path(used));
    atTestEnd(() => file.close());
    const awaited = await first.allocate(102, 1024, 'vm-102-tpm');
    const state = `backend-uri=file://${await first.call('map_volume', awaited)},mode=0600`;
    void runBeside(process.execPath, ['-e', 'setInterval(() => {}, 1e6)', state]);
    await second.call('volume_snapshot', left, 's');
    await expect(second.rollBack(left, 's')).rejects.toThrow(/is_possible: .* is in use at the node n1/);

    const lockOf = (disk: string) => join(first.directory, 'links/left', `lock.${disk}`);
    const age = (...disks: string[]) => disks.map((disk) => utimesSync(lockOf(disk), 1, 1));
    age(left, local, used, awaited);
    // An unknown list of guests is not an empty one.
    await first.call('status');
    expect(await first.mapped()).toHaveLength(5);

    first.guests = { 100: { node: 'there' }, 101: { node: 'here' }, 102: { node: 'there' } };
    await eventually('the device is unmapped', async () => {
      // A busy machine can exceed the time of the status.
      age(left);
      utimesSync(lockOf(arriving), new Date(), new Date());
      await first.call('status');
      return !first.links().includes(left) && statSync(lockOf(used)).mtimeMs > Date.now();
    });
    expect((await first.mapped()).map(({ name }) => name)).toEqual(
      [local, arriving, used, awaited].map((disk) => `left.${disk}`),
    );
    await first.call('status');
    expect(first.links()).toContain(awaited);
    await second.rollBack(left, 's');
    await second.call('free_image', left);
  });

  longOnly(daemonTest)(
    'takes a removed disk from its guest at once, and deletes it after its last client',
    async () => {
      const first = await new ProxmoxHost(cluster(), 'n1', 'gone').add();
      const second = first.peer(cluster(), 'n2');
      const [disk, cloudInit] = [await first.allocate(100, 1024), await first.allocate(100, 4, 'vm-100-cloudinit')];
      await qemuIo(await first.activate(disk), 'write -P 1 0 4k');
      for (const name of ['idle', 'mapped']) await first.call('volume_snapshot', disk, name);
      const clone = await first.call('clone_image', disk, 101, 'idle');
      await Promise.all([first.activate(disk, 'mapped'), first.activate(cloudInit)]);
      const { id } = await cluster().info(`gone.${disk}`);
      const file = await open(await first.path(disk));
      atTestEnd(() => file.close());

      // `pvesm free` on a host that cannot see whether the guest runs, and then `qm destroy`.
      second.guests = { 100: { node: 'there' } };
      await expect(second.call('free_image', disk)).rejects.toThrow('is in use at the node n1');
      second.guests = { 100: { node: 'here' } };
      for (const each of [disk, cloudInit]) await second.call('free_image', each);
      expect(await second.list()).toEqual([clone]);
      expect((await cluster().info(`gone.removed-${id}.${disk}`)).labels).toEqual({ 'proxmox/removed': 'trash' });

      // The next guest with this id is on the host of the old devices, of which one is still open.
      first.guests = { 100: { node: 'here' } };
      second.guests = { 100: { node: 'there' } };
      expect(await first.allocate(100, 1024)).toBe(disk);
      await eventually('only the open disk is pending, and its path is free', async () => {
        // A busy machine can exceed the time of an unmap.
        first.ageLocks();
        for (const host of [first, second]) await host.call('status');
        if (first.links().includes(disk)) return false;
        return isDeepStrictEqual(await volumesOf(cluster(), 'gone'), [`removed-${id}.${disk}`, disk, clone]);
      });
      await qemuIo(await first.activate(disk), 'read -P 0 0 4k');
      expect((await file.read(Buffer.alloc(1), 0, 1, 0)).buffer[0]).toBe(1);

      await file.close();
      await eventually('the disk is in the trash', async () => {
        first.ageLocks();
        for (const host of [first, second]) await host.call('status');
        return (await trashOf(cluster(), 'gone')).includes(`removed-${id}.${disk}`);
      });
      expect((await trashOf(cluster(), 'gone')).map((name) => name.replace(/^removed-\d+\./, '')).sort()).toEqual([
        disk,
        `${disk}@idle`,
        `${disk}@mapped`,
      ]);
      expect((await first.mapped()).map(({ name }) => name)).toEqual([`gone.${disk}`]);

      await cluster().json('trash', 'restore', `gone.removed-${id}.${disk}`);
      await second.call('status');
      await cluster().json('volume', 'rename', `gone.removed-${id}.${disk}`, 'gone.vm-102-disk-0');
      for (const each of ['vm-102-disk-0', clone]) await second.io(each, 'read -P 1 0 4k');
    },
  );

  longOnly(daemonTest)(
    'refuses to remove a disk that a guest with another id may be using on another host',
    async () => {
      const first = await new ProxmoxHost(cluster(), 'n1', 'lent').add();
      const second = first.peer(cluster(), 'n2');
      const disk = await first.allocate(100, 1024);
      await first.activate(disk);
      for (const type of ['qemu', 'lxc'] as const) {
        const config = `${type === 'lxc' ? 'mp0' : 'scsi1'}: lent:${disk},size=1M\n`;
        second.guests = { 100: { node: 'here' }, 200: { node: 'there', type, config } };
        await expect(second.call('free_image', disk)).rejects.toThrow('is in use at the node n1');
      }
      expect(await second.list()).toEqual([disk]);

      second.guests = { 100: { node: 'here' }, 200: { node: 'there', config: `scsi1: lent:${disk}1,size=1M\n` } };
      await second.call('free_image', disk);
      expect(await second.list()).toEqual([]);
    },
  );

  daemonTest('reports the writes that a copy has lost without an error', async () => {
    const host = await new ProxmoxHost(cluster(), 'n1', 'lost').add();
    const disk = await host.allocate(100, 1024);
    const file = await open(await host.activate(disk), 'r+');
    await cluster().json('volume', 'open', `lost.${disk}`, '--node', 'n2');
    await file.write('unsynced');
    await file.close();
    expect((await host.try('deactivate_volume', disk)).error).toContain('some writes to its device have failed');
    expect([await host.mapped(), host.links()]).toEqual([[], []]);
  });

  longOnly(daemonTest)('serves the guests that have started before host devices became the default', async () => {
    const first = await new ProxmoxHost(cluster(), 'n1', 'upgraded', { 'archipelago-devices': 0 }).add();
    const second = first.peer(cluster(), 'n2');
    const [disk, other] = [await first.allocate(100, 64 * 1024), await first.allocate(101, 1024)];
    const image = join(first.directory, 'image');
    writeFileSync(image, bootSector());
    await run('qemu-img', ['convert', '-n', '-f', 'raw', '-O', 'raw', image, await first.activate(disk)]);
    const guest = await TravellingGuest.boot(atTestEnd, first.directory, 'vm', await first.diskOptions(100, disk, 9));
    const machine = await first.start(101, other);
    delete first.config['archipelago-devices'];

    expect(await first.resize(101, machine, other, 2 * MIB)).toBe(2 * MIB);
    await machine.io('write -P 1 1M 4k');
    await first.stop(machine, other);
    await first.activate(disk);
    expect((await first.try('volume_resize', disk, 65 * MIB, first.pidOf(100))).error).toContain('Stop or migrate');
    await first.call('volume_snapshot', disk, 's');

    // The second host still has the previous default.
    for (const [source, target] of [
      [first, second],
      [second, first],
    ] as const) {
      await guest.migrate(await target.diskOptions(100, disk, 9), 200, () => source.call('deactivate_volume', disk));
      expect(await source.mapped()).toEqual([]);
    }
    await first.call('volume_resize', disk, 65 * MIB, first.pidOf(100));
    await guest.end();
    await run('qemu-img', ['convert', '-f', 'raw', await first.path(disk), image]);
    expect(problemsOfReports(guest.reports())).toEqual([]);
    expect(problemsOfDisk(readFileSync(image), guest.reports().length)).toEqual([]);
    await first.io(other, 'read -P 1 1M 4k');
  });

  const DATA_PATHS = [
    ['through host devices', 1],
    ["through QEMU's NBD client", 0],
  ] as const;
  describe.each(IS_LONG_TIER ? DATA_PATHS : DATA_PATHS.slice(0, 1))('%s', (_, devices) => {
    const addStorage = () =>
      new ProxmoxHost(cluster(), 'n1', `pve${++storages}`, { 'archipelago-devices': devices }).add();

    daemonTest('runs a VM, rolls it back to any snapshot, and destroys it', async () => {
      const host = await addStorage();
      const disk = await host.allocate(100, 16 * 1024);
      expect(disk).toBe('vm-100-disk-0');
      const machine = await host.start(100, disk);
      await machine.io('write -P 1 1M 64k');

      // With RAM: QEMU writes its state to the path of another disk.
      const state = await host.allocate(100, 64 * 1024, 'vm-100-state-first');
      await qemuIo(await host.activate(state), 'write -P 9 0 1M');
      await host.call('volume_snapshot', disk, 'first');
      await host.call('deactivate_volume', state);
      await machine.io('write -P 2 1M 64k');
      await host.call('volume_snapshot', disk, 'second');
      await machine.io('write -P 3 1M 64k');

      await host.rollBack(disk, 'first', 100);
      await host.io(state, 'read -P 9 0 1M');
      await host.io(disk, 'read -P 1 1M 64k');
      await host.rollBack(disk, 'second');
      await host.io(disk, 'read -P 2 1M 64k');

      await host.call('volume_snapshot_delete', disk, 'first');
      await host.call('free_image', state);
      expect(await volumesOf(cluster(), host.storage)).toEqual([disk, `${disk}@second`]);
      await host.call('free_image', disk);
      expect(await volumesOf(cluster(), host.storage)).toEqual([]);
      expect(await trashOf(cluster(), host.storage)).toEqual([disk, `${disk}@first`, `${disk}@second`]);
      expect([await host.mapped(), host.links()]).toEqual([[], []]);
    });

    longOnly(daemonTest)('grows a disk as QEMU sees it, also that of another guest', async () => {
      const host = await addStorage();
      const disk = await host.allocate(9999, 16 * 1024, 'vm-9999-pvc-0b2a4d3e');
      await host.call('volume_resize', disk, 24 * MIB, 0);
      const machine = await host.start(100, disk);
      expect(await host.resize(100, machine, disk, 32 * MIB)).toBe(32 * MIB);
      expect(await host.resize(100, machine, disk, 40 * MIB + 1024)).toBe(40 * MIB + 1024);
      await machine.io('write -P 4 40M 1k');
      await host.stop(machine, disk);

      const older = await host.start(100, disk, 9);
      if (devices) expect(await host.resize(100, older, disk, 48 * MIB)).toBe(48 * MIB);
      else await expect(host.resize(100, older, disk, 48 * MIB)).rejects.toThrow('machine version is below 10.0');
      await older.io('write -P 5 0 1k');
      await host.stop(older, disk);
      expect(await host.call('volume_size_info', disk)).toBe(devices ? 48 * MIB : 40 * MIB + 1024);
      await host.io(disk, 'read -P 4 40M 1k', 'read -P 5 0 1k');
      expect((await host.try('volume_resize', disk, MIB, 0)).error).toMatch(/shrink|smaller/);
    });

    longOnly(daemonTest)('migrates a writing guest to another host and back', async () => {
      const first = await addStorage();
      const second = first.peer(cluster(), 'n2');
      const disk = await first.allocate(100, 64 * 1024);
      const image = join(first.directory, 'image');
      writeFileSync(image, bootSector());
      await run('qemu-img', ['convert', '-n', '-f', 'raw', '-O', 'raw', image, await first.activate(disk)]);

      const guest = await TravellingGuest.boot(atTestEnd, first.directory, 'vm', await first.diskOptions(100, disk));
      for (const [source, target] of [
        [first, second],
        [second, first],
      ] as const) {
        target.guests = { 100: { node: 'there' } };
        if (devices) await expect(target.activate(disk)).rejects.toThrow('is attached for writing by a device');
        target.migratedFrom = 'there';
        await guest.migrate(await target.diskOptions(100, disk), 200, () => source.call('deactivate_volume', disk));
        expect(await source.mapped()).toEqual([]);
      }
      await guest.end();
      await run('qemu-img', ['convert', '-f', 'raw', await first.path(disk), image]);
      expect(problemsOfReports(guest.reports())).toEqual([]);
      expect(problemsOfDisk(readFileSync(image), guest.reports().length)).toEqual([]);
    });

    longOnly(daemonTest)(
      'clones templates, snapshots and stopped guests, and moves a disk to another guest',
      async () => {
        const host = await addStorage();
        const disk = await host.allocate(100, 4096);
        await host.io(disk, 'write -P 1 0 64k');
        await host.call('volume_snapshot', disk, 'old');
        await host.io(disk, 'write -P 2 0 64k');
        await host.activate(disk, 'old');
        const ofSnapshot = await host.call('clone_image', disk, 101, 'old');
        const ofDisk = await host.call('clone_image', disk, 101, null);

        await host.activate(disk);
        const base = await host.call('create_base', disk);
        await host.call('volume_resize', base, 8 * MIB, 0);
        await host.activate(base);
        const linked = await host.call('clone_image', base, 102, null);
        expect([base, ofSnapshot, ofDisk, linked, await host.allocate(100, 4)]).toEqual([
          'base-100-disk-0',
          'vm-101-disk-0',
          'vm-101-disk-1',
          'vm-102-disk-0',
          'vm-100-disk-1',
        ]);
        await host.call('free_image', base);

        await host.call('volume_snapshot', linked, 'kept');
        await host.activate(linked);
        expect(await host.call('rename_volume', linked, 101, null)).toBe(`${host.storage}:vm-101-disk-2`);
        await host.io(ofSnapshot, 'read -P 1 0 64k');
        await host.io(ofDisk, 'read -P 2 0 64k');
        await host.io('vm-101-disk-2', 'read -P 2 0 64k', 'read -P 0 7M 1M');
        expect(await host.list(101)).toEqual([ofSnapshot, ofDisk, 'vm-101-disk-2']);
        expect((await volumesOf(cluster(), host.storage)).filter((name) => name.includes('@'))).toEqual([
          'vm-101-disk-2@kept',
        ]);
        expect((await cluster().info(`${host.storage}.vm-101-disk-2`)).labels).toEqual({
          'proxmox/prefix': host.storage,
          'proxmox/vmid': '101',
        });
        expect(await host.mapped()).toEqual([]);
      },
    );

    longOnly(daemonTest)('formats, mounts, backs up, grows and rolls back a container', async () => {
      const host = await addStorage();
      const disk = await host.allocate(200, 32 * 1024);
      await host.activate(disk);
      await admin('mkfs.ext4', '-q', await host.call('map_volume', disk));
      await host.mounted(disk, null, async (root, device) => {
        writeFileSync(join(root, 'file'), 'before');
        await admin('fsfreeze', '--freeze', root);
        for (const name of ['vzdump', 'daily']) await host.call('volume_snapshot', disk, name);
        await admin('fsfreeze', '--unfreeze', root);
        writeFileSync(join(root, 'file'), 'after');
        await host.mounted(disk, 'vzdump', (copy) => expect(readFileSync(join(copy, 'file'), 'utf8')).toBe('before'));
        await host.call('volume_snapshot_delete', disk, 'vzdump');

        await host.call('volume_resize', disk, 48 * MIB, 0);
        expect(Number(await admin('blockdev', '--getsize64', device))).toBe(48 * MIB);
        expect((await host.try('free_image', disk)).error).toContain('is in use');
      });
      await host.call('deactivate_volume', disk);

      await host.call('volume_resize', disk, 64 * MIB, 0);
      const device = await host.call('map_volume', disk);
      await admin('e2fsck', '-f', '-y', device);
      expect(await admin('resize2fs', device)).toContain('is now 65536 (1k) blocks long');
      await host.call('unmap_volume', disk);

      await host.rollBack(disk, 'daily');
      await host.mounted(disk, null, (root) => expect(readFileSync(join(root, 'file'), 'utf8')).toBe('before'));
      await host.activate(disk, 'daily');
      await host.call('deactivate_volume', disk);
      expect([await host.mapped(), await trashOf(cluster(), host.storage)]).toEqual([[], []]);
    });

    longOnly(daemonTest)('moves disks to and from other storages, while the guest runs too', async () => {
      const host = await addStorage();
      const [stream, file] = [join(host.directory, 'stream'), join(host.directory, 'disk.raw')];
      const size = 5 * MIB + 512;
      const disk = await host.allocate(100, size / 1024);
      await host.io(disk, 'write -P 1 5M 512');
      await host.call('volume_snapshot', disk, 'old');

      // `qm disk move` mirrors the disk, which needs a target of exactly its size.
      const machine = await host.start(100, disk);
      await machine.io('write -P 2 5M 512');
      const target = await host.allocate(100, (await host.call<number>('volume_size_info', disk)) / 1024);
      await host.activate(target);
      await machine.execute('blockdev-add', { driver: 'raw', 'node-name': 'new', file: await host.blockdev(target) });
      await machine.execute('blockdev-mirror', { 'job-id': 'move', device: 'disk', target: 'new', sync: 'full' });
      await machine.waitForEvent('BLOCK_JOB_READY');
      await machine.execute('job-complete', { id: 'move' });
      await machine.waitForEvent('BLOCK_JOB_COMPLETED');
      await machine.io('write -P 3 0 512');
      await host.stop(machine, target);
      await host.io(target, 'read -P 2 5M 512', 'read -P 3 0 512');

      await run('qemu-img', ['convert', '-f', 'raw', await host.activate(disk, 'old'), file]);
      await qemuIo(file, 'read -P 1 5M 512');

      expect(await host.call('volume_export_formats', disk, null, null, false)).toEqual(['raw+size']);
      expect(await host.call('volume_import_formats', disk, null, null, true)).toEqual([]);
      await host.call('volume_export', { write: stream }, disk, 'raw+size', 'old');
      const importAs = (name: string, mayRename: boolean) =>
        host.try('volume_import', { read: stream }, name, 'raw+size', null, null, false, mayRename);
      expect((await importAs(disk, false)).error).toContain('already exists');
      expect((await importAs(disk, true)).value).toBe(`${host.storage}:vm-100-disk-2`);
      await host.io('vm-100-disk-2', 'read -P 1 5M 512', 'read -P 0 0 5M');

      await importAs('base-300-disk-0', false);
      await host.io(await host.call('clone_image', 'base-300-disk-0', 301, null), 'read -P 1 5M 512');

      truncateSync(stream, 8 + size - 1);
      expect((await importAs('vm-400-disk-0', false)).error).toContain(`not the expected ${size}`);
      expect(await host.list(400)).toEqual([]);
    });

    longOnly(daemonTest)('serves the special disks, and keeps the temporary ones out of the trash', async () => {
      const host = await addStorage();
      // Cloud-init asks for the path, and then probes for the disk.
      const path = await host.path('vm-100-cloudinit');
      expect((await host.try('activate_volume', 'vm-100-cloudinit')).error).toContain('has no disk');
      const cloudInit = await host.allocate(100, 4096, 'vm-100-cloudinit');
      expect(await host.activate(cloudInit)).toBe(path);
      await qemuIo(path, 'write -P 1 0 4M');

      const efi = await host.allocate(100, 528);
      await host.io(efi, 'write -P 2 0 528k');
      expect(await host.call('volume_size_info', efi, 3)).toEqual([540672, 'raw', 540672, null, expect.any(Number)]);

      const tpm = await host.allocate(100, 4096);
      await host.activate(tpm);
      await qemuIo(await host.call('map_volume', tpm), 'write -P 3 0 4k');
      await host.call('volume_snapshot', tpm, 'tpm');
      await host.call('deactivate_volume', tpm);
      await qemuIo(await host.activate(tpm, 'tpm'), 'read -P 3 0 4k');

      const machine = await host.start(100, efi);
      const fleece = await host.allocate(100, 528, 'vm-100-fleece-0');
      await host.activate(fleece);
      await machine.execute('blockdev-add', {
        driver: 'raw',
        'node-name': 'fleece',
        file: await host.blockdev(fleece),
      });
      await machine.execute('blockdev-backup', { 'job-id': 'backup', device: 'disk', target: 'fleece', sync: 'none' });
      await machine.io('write -P 4 0 64k');
      await machine.execute('job-cancel', { id: 'backup' });
      await machine.waitForEvent('BLOCK_JOB_CANCELLED');
      await machine.execute('blockdev-del', { 'node-name': 'fleece' });
      await qemuIo(await host.path(fleece), 'read -P 2 0 64k');
      await host.call('free_image', fleece);
      await host.stop(machine, efi);

      for (const disk of await host.list(100)) await host.call('free_image', disk);
      expect(await trashOf(cluster(), host.storage)).toEqual([efi, tpm, `${tpm}@tpm`]);
      expect([await volumesOf(cluster(), host.storage), await host.mapped()]).toEqual([[], []]);
    });
  });
});
