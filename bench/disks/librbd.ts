/** RBD images, under fio's librbd engine or exported over NBD by qemu-storage-daemon. */
import type { ChildProcess } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { run } from '../../chaos/process/programs.ts';
import { unixNbdUri } from '../../src/nbd/uri.ts';
import { RBD_POOL } from '../support/ceph.ts';
import type { Undoing } from '../support/interruptible.ts';
import { startServer, stopServer } from '../support/processes.ts';
import { type Access, type Backend, type Disk, nbdTarget } from './backend.ts';
import { MIB } from './loads.ts';
import { EXPORT, storageDaemonCommand } from './storage-daemon.ts';

type CachePolicy = 'none' | 'writearound' | 'writeback';

interface NbdExport {
  readonly server: ChildProcess;
  readonly uri: string;
}

/** With fast-diff, which the object map implies, qemu-storage-daemon serializes reads behind block status queries. */
const WITHOUT_FAST_DIFF = ['--image-feature', 'layering,exclusive-lock,deep-flatten'];

/** Numbers the images and snapshots of all backends, which share a pool. */
let count = 0;

/** Images with the default features, which include layering. */
export class RbdImages implements Backend {
  readonly directory = null;
  private readonly confFile: string;
  private readonly undoing: Undoing;
  private readonly dataPool: string | undefined;

  constructor(confFile: string, undoing: Undoing, dataPool?: string) {
    this.dataPool = dataPool;
    this.confFile = confFile;
    this.undoing = undoing;
  }

  access(cache: CachePolicy): Access {
    const environment = { CEPH_CONF: this.writeConfiguration(cache) };
    return {
      backend: this,
      isInClient: true,
      target: ({ name }) => ({
        name,
        engine: ['--ioengine=rbd', '--clientname=admin', `--pool=${RBD_POOL}`, `--rbdname=${name}`],
        environment,
      }),
      pids: () => [],
    };
  }

  create(sizeBytes: number): Promise<Disk> {
    return this.add('create', '--size', `${sizeBytes / MIB}M`);
  }

  async withExport<Result>(disk: Disk, body: (uri: string) => Promise<Result>): Promise<Result> {
    const { server, uri } = await this.startExport(disk, 'none');
    try {
      return await body(uri);
    } finally {
      await stopServer(server);
    }
  }

  protected async startExport({ name }: Disk, cache: CachePolicy): Promise<NbdExport> {
    const socket = join(dirname(this.confFile), `${count++}.sock`);
    const image = `driver=rbd,pool=${RBD_POOL},image=${name},user=admin,conf=${this.writeConfiguration(cache)}`;
    // QEMU overrides `rbd cache` according to its own cache mode.
    const [program, ...args] = storageDaemonCommand(`${image},cache.direct=${cache === 'none' ? 'on' : 'off'}`, socket);
    const server = await startServer(program, args, socket);
    this.undoing.atEnd(() => stopServer(server));
    return { server, uri: unixNbdUri(socket, EXPORT) };
  }

  protected async add(...command: readonly string[]): Promise<Disk> {
    const name = `image-${count++}`;
    await this.rbd(...command, ...(this.dataPool === undefined ? [] : ['--data-pool', this.dataPool]), name);
    return {
      name,
      snapshot: async () => {
        const snapshot = `${name}@${count++}`;
        await this.rbd('snap', 'create', '--no-progress', snapshot);
        return {
          clone: () => this.add('clone', '--rbd-default-clone-format', '2', snapshot),
          remove: () => this.rbd('snap', 'rm', '--no-progress', snapshot),
        };
      },
    };
  }

  /** By default the cache is write-through until the first flush, which a guest sends while it boots. */
  private writeConfiguration(cache: CachePolicy): string {
    const settings =
      cache === 'none'
        ? 'rbd cache = false'
        : `rbd cache = true\nrbd cache policy = ${cache}\nrbd cache writethrough until flush = false`;
    const confFile = `${this.confFile}.${cache}`;
    writeFileSync(confFile, `${readFileSync(this.confFile, 'utf8')}[client]\n${settings}\n`);
    return confFile;
  }

  private async rbd(...args: readonly string[]): Promise<void> {
    await run('rbd', ['--conf', this.confFile, '--pool', RBD_POOL, ...args], { signal: this.undoing.signal });
  }
}

/** Images with one qemu-storage-daemon each, which gives librbd the same NBD hop as Archipelago has. */
export class ExportedRbdImages extends RbdImages implements Access {
  readonly backend = this;
  private readonly cache: CachePolicy;
  private readonly exports = new Map<Disk, NbdExport>();

  constructor(confFile: string, undoing: Undoing, cache: CachePolicy, dataPool?: string) {
    super(confFile, undoing, dataPool);
    this.cache = cache;
  }

  uri(disk: Disk): string {
    return this.exports.get(disk)?.uri as string;
  }

  target(disk: Disk) {
    return nbdTarget(this.uri(disk));
  }

  pids(disk: Disk): number[] {
    return [this.exports.get(disk)?.server.pid as number];
  }

  override withExport<Result>(disk: Disk, body: (uri: string) => Promise<Result>): Promise<Result> {
    return body(this.uri(disk));
  }

  protected override async add(...command: readonly string[]): Promise<Disk> {
    const disk = await super.add(...command, ...WITHOUT_FAST_DIFF);
    this.exports.set(disk, await this.startExport(disk, this.cache));
    return disk;
  }
}
