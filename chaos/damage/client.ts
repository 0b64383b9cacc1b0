/** Requests to the cluster. Each mutating request also updates the expected contents. */
import { ArchipelagoError, crc32, SECTOR_BYTES } from '../../src/base/index.ts';
import { type Device, sealOfAllOwners } from '../../src/volume/index.ts';
import { ACCOUNT, type SwiftResponse } from '../sim/model/cluster/gateway.ts';
import { flush, write } from '../sim/ownership/io.ts';
import type { SweptCluster } from './cluster.ts';
import { ABSENT, type Contents, type Disk } from './contents.ts';

export const CONTAINER = 'box';
const BLOCK_BYTES = 64 << 10;
const TRASH_RETENTION_MS = 24 * 3_600_000;

export function fingerprint(bytes: Uint8Array): string {
  return `${bytes.byteLength} bytes with the checksum ${crc32(bytes)}`;
}

export class Client {
  readonly cluster: SweptCluster;
  readonly contents: Contents;

  constructor(cluster: SweptCluster, contents: Contents) {
    this.cluster = cluster;
    this.contents = contents;
  }

  private get admin() {
    return this.cluster.node.admin;
  }

  private disk(name: string): Disk {
    return this.contents.disks.get(name)!;
  }

  async create(name: string, blocks: number): Promise<void> {
    const size = blocks * BLOCK_BYTES;
    await this.cluster.until(this.admin.request('createVolume', { body: { name, size, blockSize: BLOCK_BYTES } }));
    this.contents.disks.set(name, { sizeBytes: size, sectors: new Map() });
  }

  async withDevice<Result>(name: string, work: (device: Device) => Promise<Result>): Promise<Result> {
    const device = await this.cluster.node.data.services.volumes.attach(name);
    return work(device).finally(() => device.close());
  }

  /** Fills one sector of a block with `value`, and flushes. */
  async write(name: string, block: number, value: number, sector = 0): Promise<void> {
    const { sectors } = this.disk(name);
    const offset = block * BLOCK_BYTES + sector * SECTOR_BYTES;
    sectors.set(offset, [...(sectors.get(offset) ?? [0]), value]);
    await this.cluster.until(this.withDevice(name, (device) => write(device, offset, value).then(() => flush(device))));
    sectors.set(offset, [value]);
  }

  async snapshot(volume: string, name: string): Promise<void> {
    await this.cluster.until(this.admin.request('snapshotVolume', { name: volume, body: { name } }));
    this.contents.disks.set(name, structuredClone(this.disk(volume)));
  }

  async clone(snapshot: string, name: string): Promise<void> {
    await this.cluster.until(this.admin.request('cloneSnapshot', { name: snapshot, body: { name } }));
    this.contents.disks.set(name, structuredClone(this.disk(snapshot)));
  }

  async revert(name: string, snapshot: string): Promise<void> {
    await this.cluster.until(this.admin.request('revertVolume', { name, body: { snapshot, permanent: true } }));
    this.contents.disks.set(name, structuredClone(this.disk(snapshot)));
  }

  async resize(name: string, blocks: number): Promise<void> {
    const disk = this.disk(name);
    disk.sizeBytes = blocks * BLOCK_BYTES;
    await this.cluster.until(
      this.admin.request('resizeVolume', {
        name,
        body: { size: disk.sizeBytes, shrink: true, force: false, permanent: true },
      }),
    );
    for (const offset of disk.sectors.keys()) if (offset >= disk.sizeBytes) disk.sectors.set(offset, [0]);
  }

  async removeDisk(name: string): Promise<void> {
    await this.cluster.until(this.admin.request('removeVolume', { name, query: { ifExists: false, permanent: true } }));
    this.contents.disks.delete(name);
  }

  async moveToTrash(name: string): Promise<void> {
    const { cluster, admin, contents } = this;
    await cluster.until(admin.request('setTrashRetention', { body: { retentionMs: TRASH_RETENTION_MS } }));
    await cluster.until(admin.request('removeVolume', { name, query: { ifExists: false, permanent: false } }));
    contents.trash.set(name, this.disk(name));
    contents.disks.delete(name);
  }

  async restoreFromTrash(name: string): Promise<void> {
    const { disks, trash } = this.contents;
    await this.cluster.until(this.admin.request('restoreFromTrash', { name, body: {} }));
    disks.set(name, trash.get(name)!);
    trash.delete(name);
  }

  /** `path` is below the account. */
  request(
    method: string,
    path: string,
    headers?: Record<string, string>,
    body?: Uint8Array<ArrayBuffer>,
  ): Promise<SwiftResponse> {
    return this.cluster.until(this.cluster.node.gateway.request(method, path, headers, body));
  }

  async createContainer(name = CONTAINER, headers: Record<string, string> = {}): Promise<void> {
    expectSuccess(await this.request('PUT', `/${name}`, headers));
  }

  /** The object is two sectors of `value`. */
  upload(name: string, value: number, headers: Record<string, string> = {}): Promise<void> {
    const body = new Uint8Array(2 * SECTOR_BYTES).fill(value);
    return this.changeObject(name, [fingerprint(body)], 'PUT', headers, body);
  }

  copy(source: string, name: string): Promise<void> {
    return this.changeObject(name, this.contents.objects.get(source)!, 'PUT', {
      'x-copy-from': `/${CONTAINER}/${source}`,
    });
  }

  deleteObject(name: string): Promise<void> {
    return this.changeObject(name, [ABSENT], 'DELETE');
  }

  /** Uploads a version of one name in a container with versioning, and returns its path. */
  async addVersion(value: number): Promise<string> {
    const body = new Uint8Array(2 * SECTOR_BYTES).fill(value);
    expectSuccess(await this.request('PUT', '/history', { 'x-versions-enabled': 'true' }));
    const response = await this.request('PUT', '/history/a', {}, body);
    expectSuccess(response);
    const path = `/history/a?version-id=${response.headers['x-object-version-id']}`;
    this.contents.versions.set(path, fingerprint(body));
    return path;
  }

  async deleteVersion(path: string): Promise<void> {
    expectSuccess(await this.request('DELETE', path));
    this.contents.versions.set(path, ABSENT);
  }

  snapshotToObject(snapshot: string, name: string): Promise<void> {
    const { sizeBytes, sectors } = this.disk(snapshot);
    const bytes = new Uint8Array(sizeBytes);
    for (const [offset, [value]] of sectors) bytes.fill(value!, offset, offset + SECTOR_BYTES);
    return this.changeObject(name, [fingerprint(bytes)], 'PUT', { 'x-copy-from': `/snapshots/${snapshot}` });
  }

  /** Uploads the object too. */
  async cloneFromObject(name: string, value: number): Promise<void> {
    await this.upload(name, value);
    await this.cluster.until(
      this.admin.request('cloneFile', {
        body: { file: `/${ACCOUNT}/${CONTAINER}/${name}`, name, account: ACCOUNT, format: 'raw' },
      }),
    );
    const sectors = new Map([0, SECTOR_BYTES].map((offset) => [offset, [value]]));
    this.contents.disks.set(name, { sizeBytes: 2 * SECTOR_BYTES, sectors });
  }

  private async changeObject(
    name: string,
    after: string[],
    method: string,
    headers?: Record<string, string>,
    body?: Uint8Array<ArrayBuffer>,
  ) {
    const { objects } = this.contents;
    objects.set(name, [...(objects.get(name) ?? [ABSENT]), ...after]);
    expectSuccess(await this.request(method, `/${CONTAINER}/${name}`, headers, body));
    objects.set(name, after);
  }

  /** Proposed directly, because the admin API would spend most of a case on hashing the key. */
  async addUser(name: string): Promise<void> {
    const user = { account: ACCOUNT, name, role: 'owner', keyHash: name, changedAtMs: 0 } as const;
    await this.cluster.until(this.cluster.node.propose({ type: 'addUser', user, tokenSecret: 'f'.repeat(64) }));
    this.contents.users.push(name);
  }

  async setS3Secret(digit: string): Promise<void> {
    const secret = digit.repeat(64);
    await this.cluster.until(this.cluster.node.propose({ type: 'setS3Secret', secret, replace: true }));
    this.contents.s3Secret = secret;
  }

  /** Seals the log for its current owner, as a command does that then fails. */
  seal(name: string): Promise<void> {
    const { cluster } = this;
    const seals = sealOfAllOwners(cluster.log.registry.byName(name)!);
    return cluster.until(cluster.node.data.channel.request('sealLogs', { seals }));
  }

  /** Runs the scoped cycle of the pending removals. The swept cluster starts none by itself. */
  async collectRemovals(): Promise<void> {
    const { cluster } = this;
    const { registry } = cluster.log;
    const removals = [...registry.removals.values()];
    if (removals.length === 0) return;
    const { nextGeneration, nextVolumeId } = registry;
    const begun = { cycle: registry.collection().cycle + 1, nextGeneration, nextVolumeId };
    const leader = cluster.nodes.get(cluster.log.leader!)!;
    const { error } = await cluster.until(leader.data.channel.request('collectRemovals', { begun, removals }));
    if (error !== null) throw ArchipelagoError.fromBody(error);
  }

  /**
   * Runs one cycle of garbage collection, and throws its error. `now` is `gc run --now`, which also checkpoints the
   * object index.
   */
  async collect(now = false): Promise<void> {
    const { cluster } = this;
    const { cycle } = await cluster.until(this.admin.request('collect', { query: { now } }));
    const { registry } = cluster.log;
    const hasEnded = () => (registry.collection().last?.cycle ?? 0) >= cycle;
    if (!hasEnded()) {
      const ended = Promise.withResolvers<void>();
      const stopListening = registry.onChange(() => hasEnded() && ended.resolve());
      await cluster.until(ended.promise).finally(stopListening);
    }
    const { error } = registry.collection().last!;
    if (error !== null) throw ArchipelagoError.fromBody(error);
  }
}

function expectSuccess({ status, body }: SwiftResponse): void {
  if (status >= 300) throw new Error(`unexpected status ${status}: ${body}`);
}
