/**
 * A Proxmox host. Debian has no Proxmox, so this replays the calls that its commands make to a storage plugin, in the
 * order of qemu-server 9.2 and pve-container 6.1. The plugin, the node, the devices and QEMU are real.
 */
import { mkdirSync, readdirSync, readFileSync, utimesSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type DiskOptions, Machine } from '../../../../chaos/process/qemu/machine.ts';
import { ADMIN_PATH, qemuIo, temporaryDirectory } from '../clients.ts';
import type { Cluster } from '../cluster.ts';
import { atTestEnd, LAUNCHER, run, runToEnd } from '../processes.ts';

const PLUGIN_DIRECTORY = join(import.meta.dirname, '../../../../proxmox');

/** The position of the storage's id and of its configuration among the arguments of each method. */
const LEADING_ARGUMENTS = {
  'id,config':
    'on_add_hook on_delete_hook activate_storage status list_images alloc_image create_base free_image ' +
    'activate_volume deactivate_volume map_volume unmap_volume',
  'config,id':
    'get_identity qemu_blockdev_options volume_size_info clone_image rename_volume volume_resize volume_snapshot ' +
    'volume_rollback_is_possible volume_snapshot_rollback volume_snapshot_delete volume_export volume_import ' +
    'volume_export_formats volume_import_formats',
};
const LIST_METHODS = ['status', 'parse_volname', 'volume_export_formats', 'volume_import_formats'];
/** Proxmox activates the storage before these. */
const LOCKED_METHODS = ['alloc_image', 'clone_image', 'create_base', 'rename_volume', 'free_image'];

export type StorageConfig = Record<string, string | number>;

export interface Response<Value = unknown> {
  readonly value: Value;
  readonly error?: string;
  /** The hashes among the arguments, as the method has left them. */
  readonly arguments: readonly unknown[];
  readonly stderr: string;
}

/** The hosts of one Proxmox cluster share `clusterDirectory`, which stands for /etc/pve. */
export class ProxmoxHost {
  readonly directory = temporaryDirectory();
  readonly storage: string;
  readonly config: StorageConfig;
  readonly clusterDirectory: string;
  api = 17;
  /** The host of each guest, and the text of its configuration. This host is `here`. */
  guests: Record<number, { node: string; type?: 'qemu' | 'lxc'; config?: string }> | null = null;
  /** The source host, while `qm start --migratedfrom` runs. */
  migratedFrom: string | null = null;
  /** The title of the process, while a task runs. */
  title: string | null = null;

  constructor(cluster: Cluster, node: string, storage: string, config: StorageConfig = {}, clusterDirectory?: string) {
    this.storage = storage;
    this.config = { 'archipelago-socket': cluster.node(node).adminSocket, ...config };
    this.clusterDirectory = clusterDirectory ?? temporaryDirectory();
    mkdirSync(join(this.directory, 'qemu-server'));
    atTestEnd(async () => {
      for (const { id } of await this.mapped()) await this.cli('volume', 'unmap', `id:${id}`);
    });
  }

  /** Returns another host of this Proxmox cluster. */
  peer(cluster: Cluster, node: string): ProxmoxHost {
    const config = { ...this.config, 'archipelago-socket': cluster.node(node).adminSocket };
    return new ProxmoxHost(cluster, node, this.storage, config, this.clusterDirectory);
  }

  /** Calls a method, with the storage's id and configuration before the given arguments if it takes them there. */
  async try<Value>(method: string, ...rest: unknown[]): Promise<Response<Value>> {
    const order = Object.entries(LEADING_ARGUMENTS).find(([, methods]) => methods.split(' ').includes(method))?.[0];
    const leading = order?.split(',').map((kind) => (kind === 'id' ? this.storage : this.config)) ?? [];
    const { directory, clusterDirectory, api, guests, migratedFrom, title } = this;
    const request = {
      ...{ method, directory, clusterDirectory, api, guests, migratedFrom, title, arguments: [...leading, ...rest] },
      wantsList: LIST_METHODS.includes(method) || (method === 'volume_size_info' && rest.length > 1),
      storages: { [this.storage]: this.config },
      path: `${dirname(LAUNCHER)}:${dirname(process.execPath)}:/usr/sbin:/usr/bin:/sbin:/bin`,
    };
    const program = ['-T', '-I', PLUGIN_DIRECTORY, '-I', import.meta.dirname, join(import.meta.dirname, 'call.pl')];
    const { status, stdout, stderr } = await runToEnd('perl', [...program, JSON.stringify(request)]);
    // Perl's own warnings name a line, and those of the plugin do not.
    if (status !== 0 || / line \d+/.test(stdout + stderr)) throw new Error(`${method} is faulty: ${stdout}${stderr}`);
    return { ...JSON.parse(stdout), stderr };
  }

  async call<Value = string>(method: string, ...rest: unknown[]): Promise<Value> {
    if (LOCKED_METHODS.includes(method)) await this.call('activate_storage');
    const { value, error } = await this.try<Value>(method, ...rest);
    if (error !== undefined) throw new Error(`${method}: ${error}`);
    return value;
  }

  /** `pvesm add` */
  async add(): Promise<this> {
    await this.call('on_add_hook');
    await this.call('activate_storage');
    return this;
  }

  /** `pvesm list` */
  async list(vmid: number | null = null): Promise<string[]> {
    const images = await this.call<{ volid: string }[]>('list_images', vmid);
    return images.map(({ volid }) => volid.slice(this.storage.length + 1));
  }

  allocate(vmid: number, sizeKib: number, name: string | null = null): Promise<string> {
    return this.call('alloc_image', vmid, 'raw', name, sizeKib);
  }

  path(disk: string, snapshot: string | null = null): Promise<string> {
    return this.call('path', this.config, disk, this.storage, snapshot);
  }

  /** Activates a disk, and returns its path. */
  async activate(disk: string, snapshot: string | null = null): Promise<string> {
    await this.call('activate_storage');
    await this.call('activate_volume', disk, snapshot);
    return this.path(disk, snapshot);
  }

  /** Runs qemu-io commands on the disk of a stopped guest. They fail if a pattern differs. */
  async io(disk: string, ...commands: string[]): Promise<void> {
    await qemuIo(await this.activate(disk), ...commands);
    await this.call('deactivate_volume', disk);
  }

  /** Returns the options with which `qm start` gives QEMU a disk: -blockdev from machine version 10 on. */
  async diskOptions(vmid: number, disk: string, machineVersion = 10): Promise<DiskOptions> {
    const path = await this.activate(disk);
    const files = join(this.directory, 'qemu-server', String(vmid));
    const options = ['-pidfile', `${files}.pid`, '-qmp', `unix:${files}.qmp,server=on,wait=off`];
    if (machineVersion < 10) return { options: [...options, '-drive', `file=${path},if=none,id=disk,format=raw`] };
    const file = { ...(await this.blockdev(disk)), cache: { direct: true } };
    return { options: [...options, '-blockdev', JSON.stringify({ driver: 'raw', 'node-name': 'disk', file })] };
  }

  blockdev(disk: string, options: object = {}): Promise<Record<string, unknown>> {
    return this.call('qemu_blockdev_options', disk, '10.0', options);
  }

  /** `qm start` */
  async start(vmid: number, disk: string, machineVersion = 10): Promise<Machine> {
    const options = await this.diskOptions(vmid, disk, machineVersion);
    return Machine.start(atTestEnd, this.directory, `vm-${vmid}`, options, null);
  }

  /** `qm stop` */
  async stop(machine: Machine, disk: string): Promise<void> {
    await machine.quit();
    await this.call('deactivate_volume', disk);
  }

  pidOf(vmid: number): number {
    return Number(readFileSync(join(this.directory, 'qemu-server', `${vmid}.pid`), 'utf8'));
  }

  /** `qm resize` of a running guest. Returns the size of the disk in QEMU. */
  async resize(vmid: number, machine: Machine, disk: string, sizeBytes: number): Promise<number> {
    type Blocks = { inserted: { 'node-name': string; image: { 'virtual-size': number } } }[];
    const inserted = async () => (await machine.execute<Blocks>('query-block'))[0]!.inserted;
    await this.activate(disk);
    await this.call('volume_size_info', disk);
    await this.call('volume_resize', disk, sizeBytes, this.pidOf(vmid));
    await machine.execute('block_resize', { 'node-name': (await inserted())['node-name'], size: sizeBytes });
    return (await inserted()).image['virtual-size'];
  }

  /** `qm rollback`. It kills a running guest, and leaves its disks active. */
  async rollBack(disk: string, snapshot: string, runningVmid?: number): Promise<void> {
    await this.call('activate_storage');
    await this.call('volume_rollback_is_possible', disk, snapshot);
    if (runningVmid !== undefined) process.kill(this.pidOf(runningVmid), 'SIGKILL');
    await this.call('volume_rollback_is_possible', disk, snapshot);
    await this.call('volume_snapshot_rollback', disk, snapshot);
  }

  /** Runs `work` while a container's disk or snapshot is mounted, as `pct` mounts it. */
  async mounted(disk: string, snapshot: string | null, work: (root: string, device: string) => unknown): Promise<void> {
    await this.activate(disk, snapshot);
    const [root, device] = [temporaryDirectory(), await this.call('map_volume', disk, snapshot)];
    await run('mount', [...(snapshot === null ? [] : ['-o', 'ro,noload']), device, root]);
    try {
      await work(root, device);
    } finally {
      await run('umount', [root]);
    }
  }

  mapped(): Promise<{ id: string; name: string }[]> {
    return this.cli('volume', 'mapped', '--json').then(JSON.parse);
  }

  links(): string[] {
    return readdirSync(join(this.directory, 'links', this.storage)).filter((name) => !/^(nbd|lock)\./.test(name));
  }

  /** Lets the time pass for which the status spares a device. */
  ageLocks(): void {
    const directory = join(this.directory, 'links', this.storage);
    for (const name of readdirSync(directory)) if (name.startsWith('lock.')) utimesSync(join(directory, name), 1, 1);
  }

  cli(...args: string[]): Promise<string> {
    const environment = { ...ADMIN_PATH, ARCHIPELAGO_MAPPED: join(this.directory, 'mapped') };
    const socket = ['--socket', String(this.config['archipelago-socket'])];
    return run(process.execPath, [LAUNCHER, ...args, ...socket], { environment });
  }
}

/** Returns the names of the volumes and snapshots of a prefix, without it and without the marker of its owner. */
export async function volumesOf(cluster: Cluster, prefix: string, list = ['volume', 'ls']): Promise<string[]> {
  const names = (await cluster.json<{ name: string }[]>(...list)).map(({ name }) => name);
  const own = names.filter((name) => name.startsWith(`${prefix}.`) && name !== `${prefix}.owner`);
  return own.map((name) => name.slice(prefix.length + 1)).sort();
}

export async function trashOf(cluster: Cluster, prefix: string): Promise<string[]> {
  // Each rollback leaves such an entry.
  return (await volumesOf(cluster, prefix, ['trash', 'ls'])).filter((name) => !name.includes('@before-revert-'));
}
