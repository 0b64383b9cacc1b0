/** The fixture of `bench/rados.ts`: a real Ceph cluster with one OSD, Archipelago nodes on it, and RBD images. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import { type Cluster, prepareCluster } from '../../chaos/process/cluster.ts';
import { run } from '../../chaos/process/programs.ts';
import { unixNbdUri } from '../../src/nbd/uri.ts';
import { buildBinding, RBD_POOL, startBenchCeph } from '../support/ceph.ts';
import { runFio, type Target } from '../support/fio.ts';
import type { Undoing } from '../support/interruptible.ts';
import { startServer } from '../support/processes.ts';

/** The node that owns and serves the volumes, unless a case chooses another. */
export const HOME = 'n1';

/** An RBD image under qemu-nbd, without a cache. */
export interface QemuNbd {
  readonly uri: string;
  kill(): Promise<void>;
}

export class World {
  readonly signal: AbortSignal;
  readonly cluster: Cluster;
  private readonly atEnd: Undoing['atEnd'];
  readonly confFile: string;
  private servers = 0;

  private constructor({ atEnd, signal }: Undoing, confFile: string, cluster: Cluster) {
    this.atEnd = atEnd;
    this.signal = signal;
    this.confFile = confFile;
    this.cluster = cluster;
  }

  static async start(undoing: Undoing): Promise<World> {
    const { atEnd, signal } = undoing;
    await buildBinding();
    const confFile = await startBenchCeph(undoing);
    const cluster = await prepareCluster(atEnd);
    await cluster.up('--store', 'rados', '--ceph-conf', confFile);
    signal.throwIfAborted();
    return new World(undoing, confFile, cluster);
  }

  /** Creates a volume that `HOME` owns, and returns it as a target at that node. */
  async volume(name: string, size: string): Promise<Target> {
    await this.cluster.createVolume(name, size, HOME);
    return this.ours(name);
  }

  private ours(volume: string): Target {
    return { name: 'ours', engine: ['--ioengine=nbd', `--uri=${this.cluster.uri(volume, HOME)}`] };
  }

  /** Like `volume`, but fills the volume. */
  async filledVolume(name: string, size: string): Promise<Target> {
    return this.fill(await this.volume(name, size), size);
  }

  /** Creates and fills an RBD image. */
  async filledImage(name: string, size: string): Promise<void> {
    await this.rbd('create', '--size', size, name);
    await this.fill(this.librbd(name), size);
  }

  private async fill(target: Target, size: string): Promise<Target> {
    await runFio(this.signal, [target], ['--rw=write', '--bs=1m', '--iodepth=8', `--size=${size}`]);
    return target;
  }

  private librbd(image: string): Target {
    const engine = ['--ioengine=rbd', '--clientname=admin', `--pool=${RBD_POOL}`, `--rbdname=${image}`];
    return { name: 'librbd', engine, environment: { CEPH_CONF: this.confFile } };
  }

  async qemuNbd(image: string): Promise<QemuNbd> {
    const socket = join(dirname(this.confFile), `qemu-${this.servers++}.sock`);
    const source = `rbd:${RBD_POOL}/${image}:id=admin:conf=${this.confFile}`;
    const server = await startServer(
      'qemu-nbd',
      ['-f', 'raw', '-k', socket, '-t', '-e', '8', '--cache=none', source],
      socket,
    );
    const kill = () => killed(server);
    this.atEnd(kill);
    return { uri: unixNbdUri(socket), kill };
  }

  rbd(...args: readonly string[]): Promise<string> {
    return run('rbd', ['--conf', this.confFile, '--pool', RBD_POOL, ...args], { signal: this.signal });
  }
}

async function killed(server: ChildProcess): Promise<void> {
  if (server.exitCode !== null || server.signalCode !== null) return;
  const exit = once(server, 'exit');
  server.kill('SIGKILL');
  await exit;
}
