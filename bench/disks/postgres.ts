/**
 * PostgreSQL on ext4 on a disk, through nbdfuse and a loop device.
 *
 * For steady results, all disks start as copies of one image and receive the same transactions. The tables are in
 * memory, the WAL segments are recycled, and neither a vacuum nor a checkpoint runs during a turn.
 */
import { appendFileSync, chownSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { AtEnd } from '../../chaos/process/ending.ts';
import { run } from '../../chaos/process/programs.ts';
import { filesBelow } from '../../chaos/process/store-files.ts';
import { S3_APPLICATIONS } from '../../test/support/tools.ts';
import { percentile } from '../support/figures.ts';
import { createDirectory, type Undoing, withScope } from '../support/interruptible.ts';
import { startServer, stopServer } from '../support/processes.ts';
import type { Access, Disk } from './backend.ts';
import { setPageCache } from './supply.ts';

/** PostgreSQL refuses to run as root. */
const NOBODY = 65_534;
const DISK_BYTES = 2 ** 30;
const SCALE = 10;
const CLIENTS = 4;
const SETTINGS = `
listen_addresses = ''
shared_buffers = 256MB
autovacuum = off
bgwriter_lru_maxpages = 0
checkpoint_timeout = 1d
min_wal_size = 512MB
`;

/** Starts one database for each side, on first use. */
export class Databases {
  private readonly undoing: Undoing;
  private readonly running = new Map<Access, { disk: Disk; server: Postgres }>();
  private image: string | null = null;

  constructor(undoing: Undoing) {
    this.undoing = undoing;
  }

  async provide(access: Access) {
    const database = this.running.get(access) ?? (await this.start(access));
    this.running.set(access, database);
    return database;
  }

  private async start(access: Access) {
    const { atEnd, signal } = this.undoing;
    if (access.uri === undefined) throw new Error('a peer of pgbench must have an NBD export');
    this.image ??= await this.createImage();
    const disk = await access.backend.create(DISK_BYTES);
    await run('nbdcopy', ['--destination-is-zero', '--flush', this.image, access.uri(disk)], { signal });
    const server = new Postgres(this.undoing);
    await server.mount(await attach(atEnd, access.uri(disk)));
    await server.cacheTables();
    await server.start();
    return { disk, server };
  }

  private async createImage(): Promise<string> {
    const image = join(createDirectory(this.undoing.atEnd), 'image');
    const options = `lazy_itable_init=0,lazy_journal_init=0,root_owner=${NOBODY}:${NOBODY}`;
    await run('mkfs.ext4', ['-q', '-b', '4096', '-E', options, image, `${DISK_BYTES / 1024}k`]);
    await withScope(this.undoing.signal, async (undoing) => {
      const server = new Postgres(undoing);
      await server.mount(image);
      await server.initialize();
    });
    return image;
  }
}

/** Returns the path of a file with the export's content. */
async function attach(atEnd: AtEnd, uri: string): Promise<string> {
  const directory = createDirectory(atEnd);
  const [mountPoint, pidFile] = [join(directory, 'fuse'), join(directory, 'pid')];
  mkdirSync(mountPoint);
  // In its own session, nbdfuse survives Ctrl-C until the file system above it is unmounted.
  const nbdfuse = await startServer('setsid', ['nbdfuse', '-C', '1', '-P', pidFile, mountPoint, uri], pidFile);
  atEnd(() => stopServer(nbdfuse));
  atEnd(() => run('umount', ['--lazy', mountPoint]));
  return join(mountPoint, 'nbd');
}

class Postgres {
  private readonly undoing: Undoing;
  /** Holds the socket, the logs and the mount point. */
  private readonly directory: string;
  private readonly dataDirectory: string;
  private runs = 0;

  constructor(undoing: Undoing) {
    this.undoing = undoing;
    this.directory = createDirectory(undoing.atEnd);
    this.dataDirectory = join(this.directory, 'disk/data');
    chownSync(this.directory, NOBODY, NOBODY);
  }

  async mount(image: string): Promise<void> {
    const mountPoint = join(this.directory, 'disk');
    mkdirSync(mountPoint);
    const device = (await run('losetup', ['--find', '--show', '--direct-io=on', image])).trim();
    this.undoing.atEnd(() => run('losetup', ['--detach', device]));
    await run('mount', ['-o', 'noatime', device, mountPoint]);
    this.undoing.atEnd(() => run('umount', [mountPoint]));
  }

  async initialize(): Promise<void> {
    await this.execute(['initdb', '--no-sync']);
    appendFileSync(join(this.dataDirectory, 'postgresql.conf'), SETTINGS);
    await this.start();
    await this.execute(['pgbench', '--initialize', '--quiet', `--scale=${SCALE}`], this.undoing.signal);
  }

  cacheTables(): Promise<void> {
    return setPageCache(filesBelow(join(this.dataDirectory, 'base')), 'warm');
  }

  async start(): Promise<void> {
    await this.execute(['pg_ctl', 'start', '--log=server.log', `--options=-k ${this.directory}`]);
    this.undoing.atEnd(() => this.execute(['pg_ctl', 'stop']));
  }

  /** Also commits the file system's journal, so that the disk is idle afterwards. */
  async checkpoint(signal: AbortSignal): Promise<void> {
    await this.execute(['psql', '--command=CHECKPOINT'], signal);
    await run('sync', ['--file-system', this.dataDirectory], { signal });
  }

  /** Runs pgbench's default script, which resembles TPC-B. */
  async runTransactions(count: number, signal: AbortSignal) {
    const logs = join(this.directory, 'latencies');
    mkdirSync(logs, { recursive: true });
    chownSync(logs, NOBODY, NOBODY);
    const load = [
      `--client=${CLIENTS}`,
      `--transactions=${Math.ceil(count / CLIENTS)}`,
      `--random-seed=${++this.runs}`,
    ];
    const options = ['--no-vacuum', '--protocol=prepared', '--log', `--log-prefix=${logs}/log`];
    const output = await this.execute(['pgbench', ...load, ...options], signal);
    const latenciesUs = filesBelow(logs)
      .flatMap((log) => readFileSync(log, 'latin1').trim().split('\n'))
      .map((line) => Number(line.split(' ')[2]));
    rmSync(logs, { recursive: true });
    return {
      rate: Number(/^tps = ([\d.]+)/m.exec(output)?.[1]),
      requests: latenciesUs.length,
      p99Ms: percentile(latenciesUs, 99) / 1000,
    };
  }

  private execute(command: readonly string[], signal?: AbortSignal): Promise<string> {
    const { directory, dataDirectory } = this;
    const user = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'];
    const database = [`PGDATA=${dataDirectory}`, `PGHOST=${directory}`, 'PGDATABASE=postgres'];
    const environment = ['env', '-i', `PATH=${S3_APPLICATIONS}/bin:/usr/bin`, ...database];
    return run('setpriv', [...user, ...environment, ...command], { directory, ...(signal && { signal }) });
  }
}
