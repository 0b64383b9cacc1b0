/**
 * A volume that QEMU uses through the page cache of mapped devices, and the content that it must have. Each node stands
 * for a host: its device has a page cache of its own. I/O enters QEMU at the guest's disk, from the monitor.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Cluster } from '../../../../chaos/process/cluster.ts';
import type { AtEnd } from '../../../../chaos/process/ending.ts';
import { run } from '../../../../chaos/process/programs.ts';
import { type DiskOptions, Machine } from '../../../../chaos/process/qemu/machine.ts';
import { eventually } from '../../../../chaos/process/wait.ts';
import type { HostDeviceDriver } from '../../../../src/integrations/host-device/record.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';

export const VOLUME_MIB = 32;
/** Adjacent extents share a page, so a write to a stale page would also damage its neighbor. */
const EXTENT_BYTES = 64 * 1024 + 512;
export const ALL = [0, 1, 2, 3, 4, 5];
export const EVEN = [0, 2, 4];
export const ODD = [1, 3, 5];
const FLUSH_OFFSET_BYTES = 2 ** 20;

export interface Setting {
  readonly atEnd: AtEnd;
  readonly cluster: Cluster;
  readonly driver: HostDeviceDriver;
}

let volumes = 0;

export class CachedDisk {
  readonly name = `cached-${++volumes}`;
  /** The byte that fills each extent, as the guest has written it. */
  readonly content = ALL.map(() => 0);
  readonly directory: string;
  private readonly setting: Setting;
  private readonly devices = new Map<string, string>();
  private machine!: Machine;
  private machines = 0;
  private writes = 0;

  private constructor(setting: Setting) {
    this.setting = setting;
    this.directory = mkdtempSync(join(setting.cluster.directory, 'vm-'));
  }

  /** Creates a volume, and maps it at each of the nodes. */
  static async create(setting: Setting, ...nodes: readonly string[]): Promise<CachedDisk> {
    const disk = new CachedDisk(setting);
    await setting.cluster.createVolume(disk.name, `${VOLUME_MIB}M`, nodes[0]);
    // The scenarios keep their devices across migrations, and write beside them to make their caches stale.
    await setting.cluster.setWriters(disk.name, 'many');
    for (const node of nodes) {
      disk.devices.set(node, (await disk.runAt(node, 'map', '--driver', setting.driver)).trim());
      setting.atEnd(() => disk.runAt(node, 'unmap'));
      assert.equal(disk.attribute(node, 'queue/write_cache'), 'write back', 'the kernel passes flushes on');
    }
    return disk;
  }

  /** Runs a `volume` command for this volume on the host of a node. */
  runAt(node: string, command: string, ...args: readonly string[]): Promise<string> {
    const { cluster } = this.setting;
    const environment = {
      ARCHIPELAGO_MAPPED: join(this.directory, node),
      ARCHIPELAGO_SOCKET: cluster.node(node).adminSocket,
    };
    return run(process.execPath, [cluster.launcher, 'volume', command, this.name, ...args], { environment });
  }

  device(node: string): string {
    return this.devices.get(node)!;
  }

  attribute(node: string, name: string): string {
    return readFileSync(`/sys/block/${basename(this.device(node))}/${name}`, 'utf8').trim();
  }

  /** Reads the extents into a host's page cache, and keeps the device open, so that the kernel retains them. */
  async holdOpen(node: string): Promise<FileHandle> {
    const file = await open(this.device(node));
    this.setting.atEnd(() => file.close());
    await file.read(Buffer.alloc(ALL.length * EXTENT_BYTES), { position: 0 });
    return file;
  }

  /** The disk definition of the guide, with further `-drive` options. */
  definition(node: string, ...further: readonly string[]): DiskOptions {
    const drive = `file=${this.device(node)},format=raw,if=none,id=disk,cache=writeback,aio=threads,discard=unmap`;
    return { options: ['-drive', [drive, ...further].join()], hasWriteCache: true };
  }

  async start(node: string, ...further: readonly string[]): Promise<void> {
    this.machine = await this.startMachine(this.definition(node, ...further), null);
  }

  async migrate(node: string, ...further: readonly string[]): Promise<void> {
    const socket = join(this.directory, `${this.machines}.in`);
    const target = await this.startMachine(this.definition(node, ...further), socket);
    await this.machine.migrateTo(target, socket);
    await this.stop();
    this.machine = target;
  }

  stop(): Promise<void> {
    return this.machine.quit();
  }

  kill(): Promise<void> {
    return this.machine.kill();
  }

  /** Fills the extents with a new byte, without a flush. */
  write(extents: readonly number[]): Promise<void> {
    return this.fill(extents, ++this.writes, `-P ${this.writes}`);
  }

  /** Zeroes the extents, and allows QEMU to unmap them. */
  zero(extents: readonly number[]): Promise<void> {
    return this.fill(extents, 0, '-z -u');
  }

  /** Zeroes all extents as a client of a node, which bypasses all devices. */
  async zeroAt(node: string): Promise<void> {
    const client = await NbdClient.connect(this.setting.cluster.uri(this.name, node));
    await client.write(0, Buffer.alloc(ALL.length * EXTENT_BYTES)).finally(() => client.close());
    this.content.fill(0);
  }

  /** Resolves to whether the flush succeeded. qemu-io's `flush` prints no result, but QEMU also flushes for FUA. */
  async flush(): Promise<boolean> {
    return !(await this.io(`write -f ${FLUSH_OFFSET_BYTES} 4096`)).includes('failed');
  }

  /** Returns the extents in which the guest reads anything but its last write. */
  async staleInGuest(): Promise<number[]> {
    const stale: number[] = [];
    for (const [extent, byte] of this.content.entries()) {
      const output = await this.io(`read -P ${byte} ${extent * EXTENT_BYTES} ${EXTENT_BYTES}`);
      assert.doesNotMatch(output, /read failed/);
      if (output.includes('Pattern verification failed')) stale.push(extent);
    }
    return stale;
  }

  /** The same for a client of a node, which bypasses all devices. */
  async staleAt(node: string, volume = this.name): Promise<number[]> {
    const client = await NbdClient.connect(this.setting.cluster.uri(volume, node));
    const data = await client.read(0, ALL.length * EXTENT_BYTES).finally(() => client.close());
    const bytesOf = (extent: number) => data.subarray(extent * EXTENT_BYTES, (extent + 1) * EXTENT_BYTES);
    return ALL.filter((extent) => bytesOf(extent).some((byte) => byte !== this.content[extent]));
  }

  private startMachine(definition: DiskOptions, incoming: string | null): Promise<Machine> {
    return Machine.start(this.setting.atEnd, this.directory, String(this.machines++), definition, incoming);
  }

  private async fill(extents: readonly number[], byte: number, options: string): Promise<void> {
    const [block] = await this.machine.execute<{ inserted: { cache: unknown } }[]>('query-block');
    assert.deepEqual(block?.inserted.cache, { writeback: true, direct: false, 'no-flush': false });
    for (const extent of extents) {
      assert.match(await this.io(`write ${options} ${extent * EXTENT_BYTES} ${EXTENT_BYTES}`), /^wrote /);
      this.content[extent] = byte;
    }
  }

  private async io(command: string): Promise<string> {
    const { serial } = this.machine;
    serial.length = 0;
    await this.machine.io(command);
    return eventually(`QEMU prints the result of '${command}'`, () => {
      const output = serial.map(({ text }) => text).join('');
      return /(ops\/sec\)|failed: .*)\n/.test(output) && output;
    });
  }
}
