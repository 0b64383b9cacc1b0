/** Storage classes through CSI, Cinder, Proxmox and Ganeti. No source overrules the class that a platform requests. */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { status } from '@grpc/grpc-js';
import { beforeAll, expect, it } from 'vitest';
import { createClassPools } from '../../../chaos/ceph/class-pools.ts';
import { CLASS_POOLS, ceph } from '../../../chaos/ceph/cluster.ts';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { installProvider } from '../../../src/integrations/ganeti/install.ts';
import { block, fails, MIB, range, serveDriver } from '../../integrations/csi/driver.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { blocksIn } from '../support/classes.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, shareCluster, startCluster } from '../support/cluster.ts';
import { Host, newDisk } from '../support/ganeti/host.ts';
import { OPENSTACK_TOOLS, runWithOpenStack } from '../support/openstack.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { ProxmoxHost } from '../support/proxmox/host.ts';
import { eventually } from '../support/wait.ts';

const { fast, cold } = CLASS_POOLS;
/** The quotas give each class another amount of free space. That of `fast` has none. */
const DEFAULT_QUOTA = 900 * MIB;
const COLD_QUOTA = 600 * MIB;

const CINDER_SCRIPT = `
python3 -m zipfile --extract /opt/packages/*.whl /usr/lib/python3/dist-packages
python3 -W ignore . classes_on_ceph || { grep -E ' (ERROR|WARNING) ' /tmp/cinder.log | grep -v '   ' | tail -40; exit 1; }
`;

async function csiOf(cluster: Cluster) {
  const { controller, stop } = await serveDriver(cluster.admin('n1').request);
  atTestEnd(stop);
  const create = async (name: string, parameters: Record<string, string>, source: object | null = null) => {
    const volumeContentSource = source && { snapshot: null, volume: null, ...source };
    const request = { name, parameters, volumeContentSource, capacityRange: range(MIB), volumeCapabilities: [block()] };
    return (await controller.CreateVolume(request)).volume!.volumeId;
  };
  return { controller, create };
}

function ganetiOf(cluster: Cluster): Host {
  const directory = temporaryDirectory();
  installProvider(join(directory, 'providers'), cluster.node('n1').adminSocket);
  const host = new Host(directory);
  atTestEnd(() => host.end());
  return host;
}

const TOOLS = [...CEPH_TOOLS, ...OPENSTACK_TOOLS, 'openstack', 'ganeti', 'perl-json', 'qemu-img', 'losetup'];

requireTools(TOOLS)('storage classes on the platforms', () => {
  const cluster = shareCluster({ nodes: 1, store: 'rados' });
  const api = () => cluster().admin('n1').request;
  const classesOf = (...names: string[]) =>
    Promise.all(names.map(async (name) => (await api()('volumeInfo', { name })).class ?? 'default'));

  beforeAll(async () => {
    const site = await sharedCeph();
    await createClassPools(site, fast, cold);
    for (const [pool, bytes] of Object.entries({ [site.blocksPool]: DEFAULT_QUOTA, [cold]: COLD_QUOTA }))
      await ceph(site.confFile, 'osd', 'pool', 'set-quota', pool, 'max_bytes', String(bytes));
    for (const [name, pool] of Object.entries({ fast, cold })) await api()('createClass', { body: { name, pool } });
    await eventually('each class has statistics', async () =>
      (await api()('listClasses')).every(({ availableBytes }) => availableBytes !== null && availableBytes > 0),
    );
  });

  // It comes first, because it counts the blocks of whole pools.
  it('Cinder gives a volume the class of its type, and moves it in a retype', async () => {
    const previous = await startCluster({ nodes: 1, store: 'file', launcher: await previousLauncher() });
    const { adminSocket } = cluster().node('n1');
    const { status, stdout, stderr } = await runWithOpenStack('openstack', CINDER_SCRIPT, {
      'archipelago-data/n1/admin.sock': adminSocket,
      'archipelago-data/n1/nbd.sock': join(dirname(adminSocket), 'nbd.sock'),
      'archipelago-data/previous/admin.sock': previous.node('n1').adminSocket,
    });
    expect(status, stdout + stderr).toBe(0);
    expect(await blocksIn(cluster(), cold)).toEqual([]);
    expect(await blocksIn(cluster(), fast)).not.toEqual([]);
  });

  it('CSI gives a volume the class of its StorageClass', async () => {
    const { controller, create } = await csiOf(cluster());
    const volumeId = await create('source', { class: 'cold' });
    const { snapshot } = await controller.CreateSnapshot({ sourceVolumeId: volumeId, name: 'source-snapshot' });
    const sources = {
      empty: [{}, null],
      restored: [{}, { snapshot: { snapshotId: snapshot!.snapshotId } }],
      cloned: [{}, { volume: { volumeId } }],
      'of-origin': [{ origin: 'source-snapshot' }, null],
    } as const;
    for (const [name, [parameters, source]] of Object.entries(sources)) {
      const id = await create(name, parameters, source);
      await create(`${name}-fast`, { ...parameters, class: 'fast' }, source);
      expect(await classesOf(name, `${name}-fast`)).toEqual(['default', 'fast']);
      expect(await create(name, { ...parameters, class: 'default' }, source)).toBe(id);
      await fails(create(name, { ...parameters, class: 'fast' }, source), status.ALREADY_EXISTS, "class 'default'");
      await fails(create(`${name}-fast`, parameters, source), status.ALREADY_EXISTS, "class 'fast'");
    }
    await fails(create('x', { class: 'warm' }), status.INVALID_ARGUMENT, 'the cluster has default, cold, fast');
    await fails(create('x', { class: 'Cold' }), status.INVALID_ARGUMENT, 'in parameter class is not allowed');

    const validate = (name: string) =>
      controller.ValidateVolumeCapabilities({ volumeId, volumeCapabilities: [block()], parameters: { class: name } });
    expect([(await validate('cold')).message, (await validate('fast')).confirmed]).toEqual(['', null]);
    const capacityOf = async (name: string) =>
      (await controller.GetCapacity({ parameters: { class: name } })).availableCapacity;
    expect(await capacityOf('cold')).toBeLessThanOrEqual(COLD_QUOTA);
    expect(await capacityOf('fast')).toBeGreaterThan(DEFAULT_QUOTA);
  });

  it('Proxmox gives a disk the class of its storage', async () => {
    const storage = (id: string, name: string) => new ProxmoxHost(cluster(), 'n1', id, { 'archipelago-class': name });
    const [slow, quick] = [await storage('slow', 'cold').add(), await storage('quick', 'fast').add()];
    const availableOf = async (host: ProxmoxHost) => (await host.call<number[]>('status'))[1];
    expect(await availableOf(slow)).toSatisfy((bytes: number) => bytes > 0 && bytes <= COLD_QUOTA);
    expect(await availableOf(quick)).toBeGreaterThan(DEFAULT_QUOTA);

    // `qm disk move` of a stopped guest allocates a disk, and copies to it.
    const disk = await slow.allocate(100, 1024);
    await slow.io(disk, 'write -P 7 0 1M');
    const before = await blocksIn(cluster(), fast);
    const moved = await quick.allocate(100, 1024);
    const paths = [await slow.activate(disk), await quick.activate(moved)];
    await run('qemu-img', ['convert', '-n', '-t', 'none', '-f', 'raw', '-O', 'raw', ...paths]);
    await quick.io(moved, 'read -P 7 0 1M');
    await quick.call('volume_snapshot', moved, 's');
    expect((await blocksIn(cluster(), fast)).length).toBeGreaterThan(before.length);

    const stream = join(quick.directory, 'stream');
    writeFileSync(stream, '');
    await slow.call('volume_export', { write: stream }, disk, 'raw+size');
    await quick.call('volume_import', { read: stream }, 'vm-101-a', 'raw+size');
    const blank = await quick.allocate(102, 1024, 'vm-102-a');
    delete quick.config['archipelago-class'];
    const clone = await quick.call('clone_image', moved, 103, 's');
    const names = [moved, 'vm-101-a', clone].map((name) => `quick.${name}`);
    expect(await classesOf(`slow.${disk}`, ...names)).toEqual(['cold', 'fast', 'fast', 'default']);
    await expect(quick.allocate(102, 1024, blank)).rejects.toThrow('already exists');

    await expect(storage('wrong', 'warm').add()).rejects.toThrow("there is no class 'warm'");
    const update = (name: string) => quick.try('on_update_hook', quick.storage, { 'archipelago-class': name });
    expect((await update('warm')).error).toContain("there is no class 'warm'");
    expect((await update('cold')).error).toBeUndefined();
  });

  it('Ganeti gives a disk the class of its parameter, and moves it at the next start after a change', async () => {
    const host = ganetiOf(cluster());
    const image = newDisk('image', 1, { class: 'cold' });
    await host.do('Create', image);
    await api()('snapshotVolume', { name: 'image', body: { name: 'image@1' } });
    const root = newDisk('root', 1, { origin: 'image@1' });
    await host.do('Create', root);
    expect(await classesOf('image', 'root')).toEqual(['cold', 'default']);
    const withClass = (name: string) => ({ ...root, params: { ...root.params, class: name } });
    expect((await host.try('Create', withClass('fast'))).error).toContain("has the class 'default', not 'fast'");
    expect((await host.try('Create', newDisk('x', 1, { class: 'warm' }))).error).toContain("there is no class 'warm'");

    for (const disk of [withClass('fast'), withClass('warm'), root]) await host.do('Open', disk);
    const move = await api()('moveStatus', { name: 'root', query: { waitMs: 60_000 } });
    expect(move).toMatchObject({ class: 'fast', state: 'done' });
    for (const disk of [image, root]) await host.do('Shutdown', disk);
  });

  it('the plugins create and clone volumes on a node of the previous release', async () => {
    const previous = await startCluster({ nodes: 1, store: 'file', launcher: await previousLauncher() });
    const { create } = await csiOf(previous);
    await create('copy', { class: 'default' }, { volume: { volumeId: await create('source', {}) } });
    await fails(create('x', { class: 'cold' }), status.FAILED_PRECONDITION, 'needs feature level 8');

    const proxmox = await new ProxmoxHost(previous, 'n1', 'pve').add();
    const disk = await proxmox.allocate(100, 1024, 'vm-100-a');
    await proxmox.call('volume_snapshot', disk, 's');
    await proxmox.call('clone_image', disk, 101, 's');

    const ganeti = ganetiOf(previous);
    const root = newDisk('root', 1, { origin: 'pve.vm-100-a@s' });
    await ganeti.do('Create', root);
    await ganeti.do('Shutdown', root);
    expect((await ganeti.try('Create', newDisk('x', 1, { class: 'cold' }))).error).toContain('needs feature level 8');
  });
});
