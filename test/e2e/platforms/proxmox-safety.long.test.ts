/** The Proxmox plugin under failures, repeated calls, and a second Proxmox cluster. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect } from 'vitest';
import { Machine } from '../../../chaos/process/qemu/machine.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { shareCluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { interpose } from '../support/proxmox/faulty-node.ts';
import { ProxmoxHost, type StorageConfig, trashOf, volumesOf } from '../support/proxmox/host.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1024 ** 2;
const INACTIVE = [0, 0, 0, 0];

requireTools(['root', 'perl-json', 'qemu-system-x86_64', 'qemu-img'])('the Proxmox plugin', () => {
  const cluster = shareCluster({ nodes: 1 });
  beforeAll(() => cluster().json('trash', 'retention', '1d'));
  let storages = 0;
  // Most of these tests do not depend on the data path, and each map of a device starts a program.
  const addStorage = (config: StorageConfig = { 'archipelago-devices': 0 }) =>
    new ProxmoxHost(cluster(), 'n1', `pve${++storages}`, config).add();
  const errorOf = async (host: ProxmoxHost, method: string, ...rest: unknown[]) =>
    (await host.try(method, ...rest)).error;
  const adopt = (host: ProxmoxHost, how: string) =>
    host.try('on_update_hook', host.storage, { 'archipelago-adopt': how });

  daemonTest('describes itself to versions 8 and 9, and refuses invalid input', async () => {
    const host = await addStorage();
    for (const version of [10, 11, 12, 17, 18]) {
      host.api = version;
      expect(await host.call('api')).toBe(Math.min(version, 17));
    }
    const properties = await host.call<Record<string, { title: string; default?: unknown }>>('properties');
    expect(Object.values(properties).filter(({ title }) => !title)).toEqual([]);
    // The web pages omit an option that has the default of its schema.
    expect(properties['archipelago-devices']!.default).toBe(1);
    expect(await host.call('plugindata')).toMatchObject({ meta: { 'display-name': 'Archipelago' } });
    const [total, available, used, active] = await host.call<number[]>('status');
    expect([total, available! > 0, active]).toEqual([available! + used!, true, 1]);
    expect(await host.call('get_identity')).toMatch(/^[0-9a-f]{32}$/);
    expect(await host.call('parse_volname', 'base-7-a.b')).toEqual(['images', 'base-7-a.b', '7', null, null, 1, 'raw']);
    const has = (feature: string, disk: string, snapshot: string | null, running: number) =>
      host.call('volume_has_feature', host.config, feature, host.storage, disk, snapshot, running);
    expect([await has('clone', 'vm-1-a', null, 1), await has('clone', 'vm-1-a', 's', 1)]).toEqual([0, 1]);
    expect([await has('rename', 'base-1-a', null, 0), await has('replicate', 'vm-1-a', null, 0)]).toEqual([0, 0]);

    for (const name of ['owner', 'vm-1-a@s', 'vm-1-../x', 'vm-1-a,b', 'vm-1-a\n', 'vm-01-a'])
      expect(await errorOf(host, 'free_image', name), name).toContain('is no disk name');
    expect(await errorOf(host, 'alloc_image', 1, 'qcow2', null, 4)).toContain('only the format raw');
    expect(await errorOf(host, 'alloc_image', 1, 'raw', 'vm-11-a', 4)).toContain('must start with vm-1-');
    expect(await errorOf(host, 'volume_snapshot', await host.allocate(1, 4), 'a/b')).toContain('no valid snapshot');
    expect(await errorOf(host, 'volume_resize', 'vm-1-disk-0', MIB, 0, 's')).toContain('cannot be resized');
    expect(await errorOf(new ProxmoxHost(cluster(), 'n1', 'a.b'), 'on_add_hook')).toContain('no valid prefix');
  });

  daemonTest('finds the node of its host', async () => {
    const host = await addStorage();
    const socket = String(host.config['archipelago-socket']);
    host.config['archipelago-socket'] = join(host.directory, 'nodes/*/admin.sock');
    const addNode = (name: string, target: string) => {
      mkdirSync(join(host.directory, 'nodes', name), { recursive: true });
      symlinkSync(target, join(host.directory, 'nodes', name, 'admin.sock'));
    };
    expect(await errorOf(host, 'activate_storage')).toContain('no Archipelago node runs on this host');
    addNode('a', host.directory);
    addNode('b', socket);
    expect(await errorOf(host, 'activate_storage')).toContain('several Archipelago nodes');
    writeFileSync(join(host.directory, 'nodes/b/nbd-alias'), '');
    await host.call('activate_storage');
    host.config['archipelago-socket'] = socket;
  });

  daemonTest('gives a prefix to one storage of one Proxmox cluster, until an operator adopts it', async () => {
    const first = await addStorage();
    const { storage } = first;
    const disk = await first.allocate(100, 1024);
    await first.call('volume_snapshot', disk, 's');
    const machine = await first.start(100, disk);
    await machine.io('write -P 1 0 4k');

    // This one has a storage of its own, and a copy of the first one's configuration.
    const other = await new ProxmoxHost(cluster(), 'n1', storage, { 'archipelago-prefix': `${storage}-b` }).add();
    const second = new ProxmoxHost(cluster(), 'n1', storage, first.config, other.clusterDirectory);
    const calls = [
      ['on_add_hook'],
      ['activate_storage'],
      ['list_images', 100],
      ['alloc_image', 100, 'raw', null, 4],
      ['clone_image', disk, 101, 's'],
      ['rename_volume', disk, 101, null],
      ['volume_resize', disk, 2 * MIB, 0],
      ['qemu_blockdev_options', disk, '10.0', {}],
      ['volume_export', { write: join(second.directory, 'stream') }, disk, 'raw+size'],
      ['volume_import', { read: '/dev/null' }, 'vm-1-a', 'raw+size'],
      ...['free_image', 'create_base', 'activate_volume', 'map_volume', 'volume_size_info'].map((name) => [name, disk]),
      ...['volume_snapshot', 'volume_snapshot_rollback', 'volume_snapshot_delete'].map((name) => [name, disk, 's']),
    ] as [string, ...unknown[]][];
    for (const call of calls) expect(await errorOf(second, ...call), call[0]).toContain('of another Proxmox cluster');
    expect(await second.call('status')).toEqual(INACTIVE);
    await second.call('on_delete_hook');

    expect(await other.allocate(100, 1024)).toBe(disk);
    await other.io(disk, 'read -P 0 0 4k');
    await other.call('free_image', disk);
    const alias = new ProxmoxHost(cluster(), 'n1', 'alias', { 'archipelago-prefix': storage }, first.clusterDirectory);
    expect(await errorOf(alias, 'on_add_hook')).toContain(`the storage '${storage}' of this Proxmox cluster`);

    expect((await adopt(second, 'yes')).error).toContain(`guests may be using the disk ${disk}`);
    await first.stop(machine, disk);
    expect((await adopt(second, 'yes')).arguments).toEqual([null, {}]);
    await second.io(disk, 'read -P 1 0 4k');
    expect(await errorOf(first, 'free_image', disk)).toContain('of another Proxmox cluster');

    await second.start(100, disk);
    expect((await adopt(first, 'force')).error).toBeUndefined();
    expect(await first.list()).toEqual([disk]);
  });

  daemonTest('lets one of several simultaneous claims win, and frees only an empty prefix', async () => {
    const hosts = Array.from({ length: 4 }, () => new ProxmoxHost(cluster(), 'n1', 'contested'));
    const errors = await Promise.all(hosts.map((host) => errorOf(host, 'on_add_hook')));
    expect(errors.filter((error) => error === undefined)).toHaveLength(1);
    const [winner, loser] = [hosts[errors.indexOf(undefined)]!, hosts[errors.findIndex(Boolean)]!];
    expect((await cluster().cli(['volume', 'rm', 'contested.owner'])).error?.code).toBe('conflict');

    const disk = await winner.allocate(1, 4);
    await winner.call('on_delete_hook');
    expect(await errorOf(loser, 'on_add_hook')).toContain('of another Proxmox cluster');
    await (await winner.add()).call('free_image', disk);
    await winner.call('on_delete_hook');
    // The same happens after a reinstallation, whose list of disks would be empty.
    expect(await errorOf(winner, 'list_images')).toContain('has no owner');

    await cluster().createVolume('contested.vm-5-disk-0', '1M');
    expect(await errorOf(loser, 'on_add_hook')).toContain('has disks, but no owner');
    loser.config['archipelago-adopt'] = 'yes';
    expect((await loser.try('on_add_hook')).arguments[1]).not.toHaveProperty('archipelago-adopt');
    await loser.activate('vm-5-disk-0');
    expect((await cluster().info('contested.vm-5-disk-0')).labels).toMatchObject({ 'proxmox/vmid': '5' });

    writeFileSync(join(loser.clusterDirectory, 'archipelago-id'), '');
    expect(await errorOf(loser, 'activate_storage')).toContain('archipelago-id is damaged');
  });

  daemonTest('lists all disks over several pages, or fails', async () => {
    const host = await addStorage();
    const names = Array.from({ length: 260 }, (_, index) => `vm-${100 + index}-disk-0`);
    const foreign = [`${host.storage}-x.vm-100-disk-1`, `${host.storage}x.vm-100-disk-1`, `${host.storage}.notes`];
    const admin = cluster().admin('n1');
    for (const name of [...names.map((each) => `${host.storage}.${each}`), ...foreign])
      await admin.request('createVolume', { body: { name, size: MIB } });
    await host.allocate(1000, 4);
    expect(await host.list()).toEqual([...names, 'vm-1000-disk-0'].sort());
    expect(await host.list(100)).toEqual(['vm-100-disk-0']);
    expect(await host.call('list_images', 100, [`${host.storage}:vm-101-disk-0`])).toMatchObject([
      { vmid: '101', size: MIB, format: 'raw', ctime: expect.closeTo(Date.now() / 1000, -4) },
    ]);

    const node = await interpose(host);
    for (const fault of ['refuse', 'lose', 'truncate'] as const) {
      node.faultOf = (request) => (/after=.*disk/.test(request) ? fault : null);
      expect(await errorOf(host, 'list_images'), fault).toMatch(/incomplete or invalid|cannot reach/);
    }
  });

  daemonTest('completes each call that is repeated after the loss of any response', async () => {
    const host = await addStorage();
    const node = await interpose(host);
    // The disk vm-N-disk-0 has the snapshot `old`, and the result is what remains of the guests N and N + 1.
    const operations: [(disk: string, vmid: number) => [string, ...unknown[]], string[]][] = [
      [(_, vmid) => ['alloc_image', vmid, 'raw', `vm-${vmid}-cloudinit`, 4], ['vm-N-cloudinit', 'D', 'D@old']],
      [(disk) => ['volume_snapshot', disk, 'new'], ['D', 'D@new', 'D@old']],
      [(disk) => ['volume_snapshot_rollback', disk, 'old'], ['D', 'D@old']],
      [(disk) => ['volume_snapshot_delete', disk, 'old'], ['D']],
      [(disk) => ['volume_resize', disk, MIB, 0], ['D', 'D@old']],
      [(disk) => ['create_base', disk], ['base-N-disk-0', 'base-N-disk-0@old']],
      [(disk, vmid) => ['rename_volume', disk, vmid + 1, null], ['vm-M-disk-0', 'vm-M-disk-0@old']],
      [(disk) => ['free_image', disk], []],
    ];
    const admin = cluster().admin('n1');
    let vmid = 100;
    for (const [callOf, expected] of operations) {
      // The last round loses nothing, and repeats a complete call.
      for (let lost = 1, changes = 0; changes === lost - 1; lost++) {
        vmid += 2;
        const name = `${host.storage}.vm-${vmid}-disk-0`;
        await admin.request('createVolume', { body: { name, size: 4096 } });
        await admin.request('snapshotVolume', { name, body: { name: `${name}@old` } });
        const call = callOf(`vm-${vmid}-disk-0`, vmid);
        changes = 0;
        // Everything after the lost response fails too, as if the process had been killed.
        node.faultOf = (request) =>
          changes >= lost ? 'refuse' : !request.startsWith('GET') && ++changes === lost ? 'lose' : null;
        await host.try(...call);
        node.faultOf = () => null;
        expect(await errorOf(host, ...call), `${call[0]} after change ${lost}`).toBeUndefined();
        const left = (await admin.request('listVolumes', { query: { search: `${host.storage}.`, fields: 'name' } }))
          .map((volume) => volume.name.slice(host.storage.length + 1))
          .map((each) =>
            each
              .replace(`-${vmid}-`, '-N-')
              .replace(`-${vmid + 1}-`, '-M-')
              .replace('vm-N-disk-0', 'D'),
          )
          .filter((each) => /^D|-[NM]-/.test(each));
        expect(left, `${call[0]} after change ${lost}`).toEqual(expected);
      }
    }
  });

  daemonTest('makes one clone although the owner of its source fails', async () => {
    const host = await addStorage();
    const disk = await host.allocate(100, 1024);
    const node = await interpose(host);
    node.faultOf = (request) => (request.endsWith('/clone') ? 'time-out' : null);
    expect([await host.call('clone_image', disk, 101)]).toEqual(await host.list(101));
  });

  daemonTest('never passes off old data as a new disk or snapshot', async () => {
    const host = await addStorage();
    const volume = `${host.storage}.vm-100-disk-0`;
    const disk = await host.allocate(100, 1024);
    await host.call('volume_snapshot', disk, 's');
    await host.io(disk, 'write -P 1 0 4k');
    // Proxmox has forgotten the snapshot, as after `qm delsnapshot --force`.
    expect((await host.try('volume_snapshot', disk, 's')).stderr).toContain('renamed the earlier snapshot');
    await qemuIo(await host.activate(disk, 's'), 'read -P 1 0 4k');
    await host.io(await host.allocate(100, 4, 'vm-100-fleece-0'), 'write -P 1 0 4k');
    expect(await errorOf(host, 'alloc_image', 100, 'raw', 'vm-100-fleece-0', 4)).toContain('already exists');

    // The next guest with this id must not reach a snapshot that has outlived its disk.
    await cluster().json('volume', 'protect', `${volume}@s`);
    expect((await host.try('free_image', disk)).stderr).toContain('keeping the protected snapshot');
    expect(await host.allocate(100, 1024)).toBe(disk);
    for (const method of ['activate_volume', 'volume_rollback_is_possible', 'map_volume'])
      expect(await errorOf(host, method, disk, 's'), method).toContain("has no snapshot 's'");
    await host.call('volume_snapshot_delete', disk, 's');
    await host.call('volume_snapshot', disk, 's');
    await qemuIo(await host.activate(disk, 's'), 'read -P 0 0 4k');
    const kept = (await volumesOf(cluster(), host.storage)).filter((name) => name.includes('stale'));
    await qemuIo(cluster().uri(`${host.storage}.${kept[0]}`, 'n1'), 'read -P 1 0 4k');

    // An operator edits a template that has clones.
    const base = await host.call('create_base', disk);
    const earlier = await host.call('clone_image', base, 101);
    await host.io(base, 'write -P 2 0 4k');
    await host.io(await host.call('clone_image', base, 102), 'read -P 2 0 4k');
    await host.io(earlier, 'read -P 0 0 4k');
  });

  daemonTest(
    'keeps a disk and its snapshots while it is used or protected, and restores it from the trash',
    async () => {
      const host = await addStorage();
      const volume = `${host.storage}.vm-100-disk-0`;
      const disk = await host.allocate(100, 1024);
      await host.call('volume_snapshot', disk, 's');
      const machine = await host.start(100, disk);
      await machine.io('write -P 1 0 4k');
      expect(await errorOf(host, 'free_image', disk)).toMatch(/client/);
      await host.stop(machine, disk);
      await cluster().json('volume', 'protect', volume);
      expect(await errorOf(host, 'free_image', disk)).toContain('protected');
      expect(await errorOf(host, 'volume_rollback_is_possible', disk, 's')).toContain('is protected');
      expect(await volumesOf(cluster(), host.storage)).toEqual([disk, `${disk}@s`]);

      await cluster().json('volume', 'unprotect', volume);
      const node = await interpose(host);
      // The task removes what has failed under the lock.
      const removals = () => node.requests.filter((request) => request.startsWith('DELETE')).length;
      node.faultOf = (request) => (request.startsWith('DELETE') && removals() === 2 ? 'refuse' : null);
      expect(await host.call('free_image', disk)).toBe('task');
      expect(await trashOf(cluster(), host.storage)).toEqual([disk, `${disk}@s`]);
      for (const name of [volume, `${volume}@s`]) await cluster().json('trash', 'restore', name);
      await host.io(disk, 'read -P 1 0 4k');
      await host.rollBack(disk, 's');
      await host.io(disk, 'read -P 0 0 4k');
    },
  );

  daemonTest("keeps a destroyed guest's protected disk from the next guest with its id", async () => {
    const host = await addStorage();
    const disk = await host.allocate(100, 1024);
    await host.call('volume_snapshot', disk, 's');
    const { id } = await cluster().info(`${host.storage}.${disk}`);
    await cluster().json('volume', 'protect', `id:${id}`);
    host.title = 'task UPID:here:00001234:00005678:6B4F0000:qmdestroy:100:root@pam:';
    await host.call('free_image', disk);
    await host.call('status');
    expect(await host.list(100)).toEqual([]);
    expect(await volumesOf(cluster(), host.storage)).toEqual([`removed-${id}.${disk}`, `${disk}@s`]);
    const next = await host.allocate(100, 1024);
    expect(await errorOf(host, 'volume_rollback_is_possible', next, 's')).toContain('snapshot');
    await host.call('free_image', next);
    expect(await volumesOf(cluster(), host.storage)).toHaveLength(2);

    await cluster().json('volume', 'unprotect', `id:${id}`);
    await eventually('the removal is complete', async () => {
      await host.call('status');
      return (await volumesOf(cluster(), host.storage)).length === 0;
    });
  });

  daemonTest('keeps a guest on its disk through a crash of the data process, by default', async () => {
    const alone = await startCluster({ nodes: 1 });
    const host = await new ProxmoxHost(alone, 'n1', 'pve').add();
    const disk = await host.allocate(100, 1024);
    const machine = await host.start(100, disk, 9);
    await machine.io('write -P 1 0 4k');
    await machine.io('flush');
    await alone.killData('n1');
    await machine.io('write -P 2 4k 4k');
    await machine.io('flush');
    expect(await errorOf(host, 'free_image', disk)).toContain('is in use');
    await host.stop(machine, disk);
    await host.io(disk, 'read -P 1 0 4k', 'read -P 2 4k 4k');
  });

  daemonTest('defers a removal that is interrupted at any step, and keeps what an operator keeps', async () => {
    const host = await addStorage({});
    const node = await interpose(host);
    const nameOf = (disk: string) => `${host.storage}.${disk}`;
    const isChange = (request: string) => !request.startsWith('GET');
    const ids: Record<string, string> = {};
    // The removal is refused, and the process is killed after the label or the rename.
    for (const [vmid, changes] of [1, 2, 2, 2].entries()) {
      const disk = await host.allocate(100 + vmid, 1024);
      await host.call('volume_snapshot', disk, 's');
      ids[disk] = `id:${(await cluster().info(nameOf(disk))).id}`;
      node.requests.length = 0;
      node.faultOf = (request) =>
        request.startsWith('DELETE') || node.requests.slice(0, -1).filter(isChange).length > changes ? 'refuse' : null;
      expect(await errorOf(host, 'free_image', disk)).toBeDefined();
      node.faultOf = () => null;
    }
    const [labelled, pending, renamed, guarded] = Object.keys(ids) as [string, string, string, string];
    expect(await host.list()).toEqual([labelled]);
    await cluster().json('volume', 'rename', ids[renamed]!, nameOf(renamed));
    await cluster().json('volume', 'protect', ids[guarded]!);

    node.faultOf = (request) => (request.startsWith(`DELETE /v1/volumes/${ids[pending]}`) ? 'refuse' : null);
    await eventually('the last step has failed', async () => {
      await host.call('status');
      return 'archipelago/removing' in (await cluster().info(ids[pending]!)).labels;
    });
    node.faultOf = () => null;
    const trash = async () =>
      (await trashOf(cluster(), host.storage)).map((name) => name.replace(/^removed-\d+\./, ''));
    await eventually('the removal is complete', async () => {
      await host.call('status');
      return (await trash()).includes(pending);
    });
    await host.call('status');
    expect((await trash()).sort()).toEqual([pending, `${pending}@s`]);
    for (const disk of [labelled, renamed]) {
      await host.io(disk, 'write 0 4k');
      expect(Object.keys((await cluster().info(nameOf(disk))).labels)).toEqual(['proxmox/prefix', 'proxmox/vmid']);
      await host.call('free_image', disk);
    }
    expect((await host.try('on_delete_hook')).stderr).toContain('its removals are pending');
  });

  daemonTest('frees the name of a removed disk whose device another program has open', async () => {
    const host = await addStorage({});
    const disk = await host.allocate(100, 1024);
    await qemuIo(await host.activate(disk), 'write -P 1 0 4k');
    const file = await open(await host.path(disk));
    atTestEnd(() => file.close());
    expect((await host.try('free_image', disk)).stderr).toContain('will be removed when it has none');
    expect(await host.allocate(100, 1024)).toBe(disk);
    await host.io(disk, 'read -P 0 0 4k');
  });

  daemonTest('keeps the next guest from a removed disk whose client has reserved its name', async () => {
    const host = await addStorage();
    const disk = await host.allocate(100, 1024);
    const client = await Machine.start(
      atTestEnd,
      host.directory,
      'other',
      {
        options: ['-drive', `file=${await host.activate(disk)},if=none,id=disk,format=raw`],
      },
      null,
    );
    await client.io('write -P 1 0 4k');
    await host.call('free_image', disk);
    expect(await errorOf(host, 'activate_volume', disk)).toContain('has no disk');
    await host.io(await host.allocate(100, 1024), 'read -P 0 0 4k');
    await client.quit();
    await eventually('the disk is in the trash', async () => {
      await host.call('status');
      return (await trashOf(cluster(), host.storage)).length === 1;
    });
  });

  daemonTest('follows a volume that an operator has replaced or unmapped', async () => {
    const host = await addStorage({ 'archipelago-devices': 1 });
    const [disk, other] = [await host.allocate(100, 1024), await host.allocate(101, 1024)];
    await host.io(other, 'write -P 2 0 4k');
    await qemuIo(await host.activate(disk), 'write -P 1 0 4k');
    await host.cli('volume', 'unmap', `${host.storage}.${disk}`);
    await host.activate(other);
    await qemuIo(await host.activate(disk), 'read -P 1 0 4k');

    await host.call('deactivate_volume', other);
    await cluster().json('volume', 'rename', `${host.storage}.${disk}`, `${host.storage}-old`);
    await cluster().json('volume', 'rename', `${host.storage}.${other}`, `${host.storage}.${disk}`);
    await host.io(disk, 'read -P 2 0 4k');
    expect([await host.mapped(), host.links()]).toEqual([[], []]);
  });

  daemonTest('gives up on a stalled node within seconds, and still unmaps devices', async () => {
    const host = await addStorage({ 'archipelago-devices': 1 });
    const disk = await host.allocate(100, 1024);
    await host.activate(disk);
    const node = await interpose(host);
    node.faultOf = (request) => (request.includes('.owner') && node.requests.length > 2 ? null : 'stall');
    const [status, activation] = await Promise.all([host.try('status'), host.try('activate_storage')]);
    expect([status.value, status.stderr]).toEqual([INACTIVE, expect.stringContaining('did not respond within 3 s')]);
    expect(activation.error).toContain('did not respond within 5 s');
    expect(await errorOf(host, 'alloc_image', 100, 'raw', 'vm-100-a', 4)).toContain('10 s, and may still complete');

    host.config['archipelago-socket'] = join(host.directory, 'gone.sock');
    expect(await host.call('status')).toEqual(INACTIVE);
    await host.call('deactivate_volume', disk);
    expect((await host.try('on_delete_hook')).stderr).toContain('the prefix keeps its owner');
    host.config['archipelago-socket'] = cluster().node('n1').adminSocket;
    expect(await host.mapped()).toEqual([]);
  });

  daemonTest('repeats a snapshot whose request has stalled', async () => {
    const host = await addStorage();
    const disk = await host.allocate(100, 1024);
    const node = await interpose(host);
    const attempts = () => node.requests.filter((request) => request.endsWith('/snapshot')).length;
    node.faultOf = (request) => (request.endsWith('/snapshot') && attempts() === 1 ? 'stall' : null);
    await host.call('volume_snapshot', disk, 's');
    expect([attempts(), await volumesOf(cluster(), host.storage)]).toEqual([2, [disk, `${disk}@s`]]);
  });

  daemonTest('removes a disk while the host of its device is frozen', async () => {
    const three = await startCluster();
    const first = await new ProxmoxHost(three, 'n1', 'pve').add();
    const second = first.peer(three, 'n2');
    await three.json('cluster', 'transfer-leader', 'n2');
    const disk = await first.allocate(100, 1024);
    await qemuIo(await first.activate(disk), 'write -P 1 0 4k');
    three.signal('n1', 'SIGSTOP');
    try {
      await second.call('free_image', disk);
      expect(await second.list()).toEqual([]);
      await second.io(await second.allocate(100, 1024), 'read -P 0 0 4k');
    } finally {
      three.signal('n1', 'SIGCONT');
    }
    await eventually('the old disk is gone', async () => {
      first.ageLocks();
      for (const host of [first, second]) await host.call('status');
      return (await volumesOf(three, 'pve')).join() === disk;
    });
  });

  daemonTest('recovers a guest after its host has failed, and is inactive without a quorum', async () => {
    const three = await startCluster();
    const first = await new ProxmoxHost(three, 'n1', 'pve', { 'archipelago-devices': 0 }).add();
    const second = first.peer(three, 'n2');
    const disk = await first.allocate(100, 1024);
    await first.call('volume_snapshot', disk, 's');
    await (await first.start(100, disk)).io('write -P 1 0 4k');
    await eventually('n1 owns the disk', async () => (await three.owner(`pve.${disk}`)) === 'n1');
    process.kill(first.pidOf(100), 'SIGKILL');
    await three.kill('n1');

    await eventually('the storage is active', async () => (await second.call<number[]>('status'))[3] === 1);
    await second.io(disk, 'read -P 1 0 4k');
    await second.call('volume_snapshot', disk, 'recovered');
    // Proxmox would kill the guest first, and leave it locked.
    await expect(second.rollBack(disk, 's')).rejects.toThrow(/is_possible: .*unreachable node n1.*volume disconnect/);
    await three.jsonVia('n2', 'volume', 'disconnect', `pve.${disk}`);
    await second.rollBack(disk, 's');
    await second.io(disk, 'read -P 0 0 4k');
    await second.call('free_image', await second.call('clone_image', disk, 101, 's'));

    three.signal('n3', 'SIGSTOP');
    atTestEnd(() => three.signal('n3', 'SIGCONT'));
    await eventually('the storage is inactive', async () => (await second.call<number[]>('status'))[3] === 0);
    expect(await errorOf(second, 'list_images')).toContain("storage 'pve': its cluster has no quorum");
  });
});
