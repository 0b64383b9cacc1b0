/**
 * PostgreSQL on ext4 on a disk, through nbdfuse and a loop device.
 *
 * For steady results, all disks start as copies of one image and receive the same transactions. The tables are in
 * memory, the WAL segments are recycled, and neither a vacuum nor a checkpoint runs during a turn.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Postgres } from '../../chaos/process/postgres.ts';
import { run } from '../../chaos/process/programs.ts';
import { filesBelow } from '../../chaos/process/store-files.ts';
import { percentile } from '../support/figures.ts';
import { createDirectory, type Undoing, withScope } from '../support/interruptible.ts';
import type { Access, Disk } from './backend.ts';
import { setPageCache } from './supply.ts';

const DISK_BYTES = 2 ** 30;
const SCALE = 10;
const CLIENTS = 4;
const SETTINGS = `
shared_buffers = 256MB
autovacuum = off
bgwriter_lru_maxpages = 0
checkpoint_timeout = 1d
min_wal_size = 512MB
`;

/** Starts one database for each side, on first use. */
export class Databases {
  private readonly undoing: Undoing;
  private readonly running = new Map<Access, { disk: Disk; server: MeasuredPostgres }>();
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
    const server = new MeasuredPostgres(atEnd);
    await server.mountExport(access.uri(disk));
    await setPageCache(filesBelow(join(server.dataDirectory, 'base')), 'warm');
    await server.start();
    return { disk, server };
  }

  private async createImage(): Promise<string> {
    const image = join(createDirectory(this.undoing.atEnd), 'image');
    await withScope(this.undoing.signal, async ({ atEnd, signal }) => {
      const server = new Postgres(atEnd);
      await server.create(image, DISK_BYTES, SETTINGS);
      await server.start();
      await server.execute(['pgbench', '--initialize', '--quiet', `--scale=${SCALE}`], signal);
    });
    return image;
  }
}

class MeasuredPostgres extends Postgres {
  private runs = 0;

  /** Runs pgbench's default script, which resembles TPC-B. */
  async runTransactions(count: number, signal: AbortSignal) {
    const logs = join(this.directory, 'latencies');
    await this.execute(['mkdir', '-p', logs]);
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
}
