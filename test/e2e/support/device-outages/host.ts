/** A host with mapped devices at node n1, whose cluster has a short `ioTimeoutMs` and a store that can fill up. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Cluster, prepareCluster } from '../../../../chaos/process/cluster.ts';
import type { AtEnd } from '../../../../chaos/process/ending.ts';
import { type Ended, LAUNCHER, run, runToEnd } from '../../../../chaos/process/programs.ts';
import { eventually } from '../../../../chaos/process/wait.ts';
import type { HealthFinding } from '../../../../src/api/health/health.ts';
import { nodePaths } from '../../../../src/daemon/layout.ts';
import type { HostDeviceDriver } from '../../../../src/integrations/host-device/record.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { fillUp } from '../../../support/small-disk.ts';

export const IO_TIMEOUT_MS = 3_000;
const MIB = 2 ** 20;
const STORE_MIB = 128;

export interface Setting {
  readonly atEnd: AtEnd;
  readonly driver: HostDeviceDriver;
}

export interface Writer {
  readonly ended: Promise<Ended>;
  hasEnded: boolean;
}

export class OutageHost {
  readonly cluster: Cluster;
  readonly home: string;
  /** The mount point of the store's file system. */
  readonly disk: string;
  /** What each writer writes. */
  readonly content = randomBytes(24 * MIB);
  private readonly setting: Setting;

  private constructor(setting: Setting, cluster: Cluster, disk: string) {
    this.setting = setting;
    this.cluster = cluster;
    this.home = dirname(cluster.directory);
    this.disk = disk;
  }

  static async start(setting: Setting, nodes = 1, launcher = LAUNCHER): Promise<OutageHost> {
    const disk = (await run('mktemp', ['--directory'])).trim();
    await run('mount', ['-t', 'tmpfs', '-o', `size=${STORE_MIB}M`, 'store', disk]);
    setting.atEnd(() => run('sh', ['-c', 'umount --lazy "$0" && rmdir "$0"', disk]));
    const cluster = await prepareCluster(setting.atEnd);
    cluster.launcher = launcher;
    await cluster.up('--nodes', String(nodes), '--store-directory', join(disk, 'store'));
    const { names } = cluster;
    await cluster.down();
    for (const name of names) {
      const { config } = nodePaths(cluster.directory, name);
      writeFileSync(config, `ioTimeoutMs = ${IO_TIMEOUT_MS}\n${readFileSync(config, 'utf8')}`);
    }
    await cluster.up();
    const { reconnectSeconds } = await cluster.admin('n1').request('volumeUri', { name: 'first' });
    assert.equal(reconnectSeconds * 1000, IO_TIMEOUT_MS, 'the node has the short timeout');
    const host = new OutageHost(setting, cluster, disk);
    writeFileSync(join(host.home, 'content'), host.content);
    return host;
  }

  /** Runs a command with `--json` at n1. `value` is its result whatever the exit status. */
  async cli<Value>(args: readonly string[], launcher = LAUNCHER): Promise<Ended & { value: Value }> {
    const environment = {
      ARCHIPELAGO_MAPPED: join(this.home, 'mapped'),
      ARCHIPELAGO_SOCKET: this.cluster.node('n1').adminSocket,
    };
    const ended = await runToEnd(process.execPath, [launcher, ...args, '--json'], { environment });
    return { ...ended, value: JSON.parse(ended.stdout || 'null') as Value };
  }

  /** Maps a volume until the end of the scenario, and returns its device. */
  async map(name: string, options: readonly string[] = [], launcher = LAUNCHER): Promise<string> {
    const args = ['volume', 'map', name, '--driver', this.setting.driver, ...options];
    const { status, stderr, value } = await this.cli<{ device: string; id: string }>(args, launcher);
    assert.equal(status, 0, stderr);
    this.setting.atEnd(() => this.cli(['volume', 'unmap', '--force', `id:${value.id}`]));
    return value.device;
  }

  async createAndMap(name: string, owner = 'n1', launcher = LAUNCHER): Promise<string> {
    await this.cluster.createVolume(name, '64M', owner);
    return this.map(name, [], launcher);
  }

  /** Returns the mount point. */
  async mount(name: string): Promise<string> {
    const path = join(this.home, name);
    mkdirSync(path, { recursive: true });
    await this.map(name, ['--mount', path]);
    return path;
  }

  /** Starts to copy `content` through the page cache. Without further operands for `dd`, it never syncs. */
  write(path: string, ...operands: readonly string[]): Writer {
    const ended = runToEnd('dd', [`if=${join(this.home, 'content')}`, `of=${path}`, 'bs=1M', ...operands]);
    const writer = { ended, hasEnded: false };
    void ended.then(() => Object.assign(writer, { hasEnded: true }));
    return writer;
  }

  /** Leaves less space than a writer needs. */
  fillStore(): void {
    const ballast = join(this.disk, 'ballast');
    fillUp(ballast);
    truncateSync(ballast, statSync(ballast).size - 4 * MIB);
  }

  freeStore(): void {
    rmSync(join(this.disk, 'ballast'));
  }

  async restart(...names: readonly string[]): Promise<void> {
    for (const name of names) await this.cluster.start(name);
    await this.cluster.ready();
  }

  /** Waits until `volume mapped` shows the state. */
  async untilIo(device: string, state: 'waiting' | 'failed' | undefined): Promise<void> {
    await eventually(`the I/O of ${device} is ${state ?? 'ok'}`, async () => {
      const { value } = await this.cli<{ device: string; io?: string }[]>(['volume', 'mapped']);
      return value.some((each) => each.device === device && each.io === state);
    });
  }

  async finding(code: string): Promise<HealthFinding | undefined> {
    const { value } = await this.cli<{ findings: HealthFinding[] }>(['health']);
    return value.findings.find((finding) => finding.code === code);
  }

  /** The findings of `doctor` about devices, as one text. */
  async diagnosis(): Promise<string> {
    const { stdout } = await this.cli(['doctor', '--config', nodePaths(this.cluster.directory, 'n1').config]);
    const { findings } = JSON.parse(stdout) as { findings: { check: string }[] };
    return JSON.stringify(findings.filter(({ check }) => check === 'devices'));
  }

  /** Reads the volume past the device and its page cache. */
  async expectContentIn(name: string): Promise<void> {
    const client = await NbdClient.connect(this.cluster.uri(name, 'n1'));
    const found = await client.read(0, this.content.length).finally(() => client.close());
    assert(this.content.equals(found), `every byte of '${name}' is intact`);
  }
}
