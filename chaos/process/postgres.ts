/** PostgreSQL on ext4 on a loop device, whose file is an image or, through nbdfuse, an NBD export. It needs root. */
import { appendFileSync, chownSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AtEnd } from './ending.ts';
import { type Ended, run, runBeside } from './programs.ts';
import { eventually } from './wait.ts';

/** The programs from conda-forge, among them PostgreSQL. */
export const S3_APPLICATIONS = '/var/cache/archipelago-hosts/s3-applications';
/** PostgreSQL refuses to run as root. */
const NOBODY = 65_534;

export class Postgres {
  /** Holds the socket, the logs and the mount points. */
  readonly directory = mkdtempSync(join(tmpdir(), 'postgres-'));
  readonly dataDirectory = join(this.directory, 'disk/data');
  private readonly atEnd: AtEnd;

  constructor(atEnd: AtEnd) {
    this.atEnd = atEnd;
    atEnd(() => rmSync(this.directory, { recursive: true, force: true }));
    chownSync(this.directory, NOBODY, NOBODY);
  }

  /** Creates an image with an empty database, and mounts it. */
  async create(image: string, sizeBytes: number, settings: string, initdbOptions: string[] = []): Promise<void> {
    await this.format(image, sizeBytes);
    await this.execute(['initdb', '--no-sync', ...initdbOptions]);
    appendFileSync(join(this.dataDirectory, 'postgresql.conf'), `listen_addresses = ''\n${settings}`);
  }

  /** Creates a file system, and mounts it at `name` in `directory`. */
  async format(image: string, sizeBytes: number, name = 'disk'): Promise<void> {
    const options = `lazy_itable_init=0,lazy_journal_init=0,root_owner=${NOBODY}:${NOBODY}`;
    await run('mkfs.ext4', ['-q', '-b', '4096', '-E', options, image, `${sizeBytes / 1024}k`]);
    await this.mount(image, name);
  }

  async mountExport(uri: string, name = 'disk'): Promise<void> {
    await this.mount(await this.attachExport(uri, name), name);
  }

  /** Returns the file through which nbdfuse provides the export. */
  async attachExport(uri: string, name = 'disk'): Promise<string> {
    const [mountPoint, pidFile] = [join(this.directory, `${name}.fuse`), join(this.directory, `${name}.pid`)];
    mkdirSync(mountPoint);
    let ended: Ended | undefined;
    // In its own session, nbdfuse survives Ctrl-C until the file system above it is unmounted.
    void runBeside(this.atEnd, 'setsid', ['nbdfuse', '-C', '1', '-P', pidFile, mountPoint, uri]).then((result) => {
      ended = result;
    });
    await eventually('nbdfuse has started', () => ended ?? existsSync(pidFile));
    if (ended) throw new Error(`nbdfuse has ended: ${ended.stderr}`);
    this.atEnd(() => run('umount', ['--lazy', mountPoint]));
    return join(mountPoint, 'nbd');
  }

  async start(): Promise<void> {
    await this.execute(['pg_ctl', 'start', '--log=server.log', `--options=-k ${this.directory}`]);
    // After an interruption, the server exits with I/O errors. One that keeps running fails the unmount.
    this.atEnd(() => this.execute(['pg_ctl', 'stop']).catch(() => undefined));
  }

  /** Also commits the file system's journal, so that the disk is idle afterwards. */
  async checkpoint(signal: AbortSignal): Promise<void> {
    await this.execute(['psql', '--command=CHECKPOINT'], signal);
    await run('sync', ['--file-system', this.dataDirectory], { signal });
  }

  /** Runs a program as the user of the database, in `directory`. */
  execute(command: readonly string[], signal?: AbortSignal): Promise<string> {
    const { directory, dataDirectory } = this;
    const user = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'];
    const database = [`PGDATA=${dataDirectory}`, `PGHOST=${directory}`, 'PGDATABASE=postgres'];
    const environment = ['env', '-i', `PATH=${S3_APPLICATIONS}/bin:/usr/bin`, ...database];
    return run('setpriv', [...user, ...environment, ...command], { directory, ...(signal && { signal }) });
  }

  private async mount(image: string, name: string): Promise<void> {
    const mountPoint = join(this.directory, name);
    mkdirSync(mountPoint);
    const device = (await run('losetup', ['--find', '--show', '--direct-io=on', image])).trim();
    this.atEnd(() => run('losetup', ['--detach', device]));
    await run('mount', ['-o', 'noatime', device, mountPoint]);
    this.atEnd(() => run('umount', [mountPoint]));
  }
}
