/** The two kinds of disk, with the operations that Proxmox VE runs on them. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from '../../chaos/process/cluster.ts';
import { run } from '../../chaos/process/programs.ts';
import { Machine } from '../../chaos/process/qemu/machine.ts';
import { type RawAdminClient, volumePath } from '../../chaos/process/raw-admin.ts';
import { retryUntil, type VolumeId } from '../../src/base/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { guestExportName } from '../../src/gateway/nbd/export-names.ts';
import { unixNbdUri } from '../../src/nbd/uri.ts';
import { createDirectory, type Undoing } from '../support/interruptible.ts';

/** The block node that `Machine` attaches to the guest. */
const NODE = 'disk';
const OWNER = 'n1';
const VOLUME = 'vm-100-disk-0';
const CLONE = 'vm-101-disk-0';

/** A disk in a QEMU, which exports it over NBD. The guest's CPU is stopped, so that it takes no time from the I/O. */
export abstract class GuestDisk {
  readonly uri: string;
  /** Has the files with the disk's data. */
  readonly directory: string;
  protected readonly undoing: Undoing;
  protected machine!: Machine;
  private readonly sockets: string;

  constructor(undoing: Undoing, directory: string) {
    this.undoing = undoing;
    this.directory = directory;
    this.sockets = createDirectory(undoing.atEnd);
    this.uri = unixNbdUri(join(this.sockets, 'nbd.sock'), NODE);
  }

  abstract create(sizeBytes: number): Promise<unknown>;
  abstract snapshot(name: string): Promise<unknown>;
  abstract removeSnapshot(name: string): Promise<unknown>;
  /** QEMU must be stopped for this and for the clones. */
  abstract rollBack(name: string): Promise<unknown>;
  abstract cloneSnapshot(name: string): Promise<unknown>;
  abstract cloneTemplate(): Promise<unknown>;
  abstract removeClone(): Promise<unknown>;
  protected abstract blockdev(): string;

  async start(): Promise<void> {
    const blockdev = `node-name=${NODE},detect-zeroes=on,${this.blockdev()}`;
    const options = ['-S', '-global', 'virtio-blk-device.share-rw=on', '-blockdev', blockdev];
    this.machine = await Machine.start(this.undoing.atEnd, this.sockets, 'guest', { options }, null);
    const addr = { type: 'unix', data: { path: join(this.sockets, 'nbd.sock') } };
    await this.machine.execute('nbd-server-start', { addr });
    await this.machine.execute('block-export-add', { type: 'nbd', id: NODE, 'node-name': NODE, writable: true });
  }

  stop(): Promise<void> {
    return this.machine.quit();
  }
}

export class Qcow2Disk extends GuestDisk {
  private readonly image = join(this.directory, `${VOLUME}.qcow2`);
  private readonly clone = join(this.directory, `${CLONE}.qcow2`);
  private isDirect = true;

  create(sizeBytes: number) {
    return this.qemuImg('create', '-f', 'qcow2', '-o', 'preallocation=metadata', this.image, String(sizeBytes));
  }

  snapshot(name: string) {
    return this.machine.execute('blockdev-snapshot-internal-sync', { device: NODE, name });
  }

  removeSnapshot(name: string) {
    return this.machine.execute('blockdev-snapshot-delete-internal-sync', { device: NODE, name });
  }

  rollBack(name: string) {
    return this.qemuImg('snapshot', '-a', name, this.image);
  }

  /** An internal snapshot cannot be a backing file. Without `-t`, the copy would not be flushed. */
  cloneSnapshot(name: string) {
    const target = ['-t', 'writeback', '-O', 'qcow2', '-o', 'preallocation=metadata'];
    return this.qemuImg('convert', '-f', 'qcow2', '-l', `snapshot.name=${name}`, ...target, this.image, this.clone);
  }

  cloneTemplate() {
    return this.qemuImg('create', '-f', 'qcow2', '-F', 'qcow2', '-b', this.image, this.clone);
  }

  async removeClone() {
    rmSync(this.clone);
  }

  /** Runs `body` with cache=writeback instead of cache=none. */
  async withPageCache<Result>(body: () => Promise<Result>): Promise<Result> {
    await this.restart(false);
    const result = await body();
    await this.restart(true);
    return result;
  }

  protected blockdev(): string {
    const cache = `cache.direct=${this.isDirect ? 'on' : 'off'}`;
    return `driver=qcow2,${cache},file.driver=file,file.aio=io_uring,file.filename=${this.image}`;
  }

  private async restart(isDirect: boolean): Promise<void> {
    await this.stop();
    this.isDirect = isDirect;
    await this.start();
  }

  private qemuImg(...args: string[]): Promise<string> {
    return run('qemu-img', args, { signal: this.undoing.signal });
  }
}

export class VolumeDisk extends GuestDisk {
  private readonly admin: RawAdminClient;
  private readonly socket: string;
  private exportName = '';

  constructor(undoing: Undoing, directory: string, cluster: Cluster) {
    super(undoing, directory);
    this.admin = cluster.admin(OWNER);
    this.socket = cluster.node(OWNER).nbdSocket;
  }

  async create(sizeBytes: number) {
    const { id } = await this.admin.request('createVolume', { body: { name: VOLUME, size: sizeBytes } });
    const { clusterId } = await this.admin.request('identity');
    this.exportName = guestExportName(Number(id) as VolumeId, clusterId);
  }

  snapshot(name: string) {
    return this.admin.call('POST', volumePath(VOLUME, 'snapshot'), { name });
  }

  removeSnapshot(name: string) {
    return this.admin.call('DELETE', `${volumePath(name)}?permanent=true`);
  }

  /** The node may still be closing the volume. */
  rollBack(snapshot: string) {
    const options = { clock: systemClock, timeoutMs: 60_000, intervalMs: 10, signal: this.undoing.signal };
    return retryUntil({ ...options, retryOn: ({ code }) => code === 'in-use' }, () =>
      this.admin.call('POST', volumePath(VOLUME, 'revert'), { snapshot }),
    );
  }

  cloneSnapshot(name: string) {
    return this.admin.call('POST', `/v1/snapshots/${name}/clone`, { name: CLONE });
  }

  cloneTemplate() {
    return this.admin.call('POST', volumePath(VOLUME, 'clone'), { name: CLONE });
  }

  removeClone() {
    return this.admin.call('DELETE', `${volumePath(CLONE)}?permanent=true`);
  }

  protected blockdev(): string {
    return `driver=nbd,server.type=unix,server.path=${this.socket},export=${this.exportName},reconnect-delay=60`;
  }
}
