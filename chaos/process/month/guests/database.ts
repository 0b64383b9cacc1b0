/** PostgreSQL with pgbench's tables, on a disk of its own. */
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { type AtEnd, Ending } from '../../ending.ts';
import { Postgres } from '../../postgres.ts';
import { run } from '../../programs.ts';
import { sleepUntilAborted } from '../../wait.ts';
import { STEADY_NODE } from '../commands.ts';
import { Drive } from './drive.ts';
import { type FleetContext, WITH_BACKUPS, WITH_SNAPSHOTS } from './fleet.ts';
import { startRelay } from './relay.ts';

export const DATABASE = { name: 'postgres', size: 96 << 20 };
const CLIENTS = 2;
const TRANSACTIONS_A_BATCH = 40;
const BATCH_PAUSE_MS = 1000;
/** The WAL is small and recycled, so that the used part of the disk stops growing within days. */
const SETTINGS = `
shared_buffers = 4MB
min_wal_size = 8MB
max_wal_size = 8MB
checkpoint_completion_target = 0
autovacuum = off
`;
/** Each transaction adds one row to the history, and its delta to one balance of each other table. */
const TOTALS = `SELECT count(*), sum(delta), (SELECT sum(abalance) FROM pgbench_accounts),
  (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(bbalance) FROM pgbench_branches) FROM pgbench_history`;

export class Database {
  /** Counts of transactions. */
  readonly transactions = { acknowledged: 0, started: 0 };
  /** In its file system, as of the last `maintain`. */
  usedBytes = 0;
  readonly drive: Drive;
  private readonly month: FleetContext;
  private readonly relayUri: string;
  private readonly shutdown = new Ending();
  private server!: Postgres;

  private constructor(month: FleetContext, drive: Drive, relayUri: string) {
    this.month = month;
    this.drive = drive;
    this.relayUri = relayUri;
  }

  static async create(month: FleetContext, atEnd: AtEnd): Promise<Database> {
    const { cluster, directory, request } = month;
    const { name, size } = DATABASE;
    const image = join(directory, 'postgres.img');
    const shutdown = new Ending();
    await initializeDatabase(image, shutdown.add).finally(() => shutdown.run());
    await request('createVolume', { body: { name, size, labels: { ...WITH_SNAPSHOTS, ...WITH_BACKUPS } } });
    await run('nbdcopy', ['--destination-is-zero', '--flush', image, cluster.uri(name, STEADY_NODE)]);
    const drive = new Drive(month, name, STEADY_NODE);
    const database = new Database(month, drive, await startRelay(drive, size, join(directory, 'relay.sock'), atEnd));
    atEnd(() => database.shutdown.run());
    await database.start();
    return database;
  }

  async start(): Promise<void> {
    this.server = new Postgres(this.shutdown.add);
    await this.server.mountExport(this.relayUri);
    await this.server.start();
  }

  /** Shuts the guest down. */
  async stop(): Promise<void> {
    await this.shutdown.run();
    await this.drive.detach();
  }

  /** No work may be in flight. Returns the number of transactions. */
  verify(): Promise<number> {
    return verifyDatabase(this.server, this.transactions);
  }

  /** Runs this many batches of transactions, unless `until` aborts first. */
  async work(batches: number, until = this.month.signal): Promise<void> {
    const { seed, signal, count } = this.month;
    const { transactions } = this;
    const load = ['--no-vacuum', `--client=${CLIENTS}`, `--transactions=${TRANSACTIONS_A_BATCH / CLIENTS}`];
    for (let batch = 0; batch < batches && !until.aborted; batch++) {
      if (batch > 0) await sleepUntilAborted(BATCH_PAUSE_MS, until);
      transactions.started += TRANSACTIONS_A_BATCH;
      await this.server.execute(['pgbench', ...load, `--random-seed=${seed + transactions.started}`], signal);
      transactions.acknowledged = count('transactions', TRANSACTIONS_A_BATCH);
    }
  }

  /** Afterwards the disk is idle. */
  async maintain(): Promise<void> {
    await this.server.execute(['psql', '--command=VACUUM pgbench_branches, pgbench_tellers']);
    await this.server.checkpoint(this.month.signal);
    const { blocks, bfree, bsize } = await statfs(this.server.dataDirectory);
    this.usedBytes = (blocks - bfree) * bsize;
  }
}

/** Starts the database of a restored disk, which first recovers as after a power failure. */
export async function recoverDatabase(uri: string, atEnd: AtEnd): Promise<Postgres> {
  const server = new Postgres(atEnd);
  await server.mountExport(uri);
  // Another process of this machine may have the recorded pid by now.
  await server.execute(['rm', '-f', join(server.dataDirectory, 'postmaster.pid')]);
  await server.start();
  return server;
}

/** Returns the number of transactions. Throws if the database is damaged, or lacks an acknowledged one. */
export async function verifyDatabase(server: Postgres, expected: Database['transactions']): Promise<number> {
  await server.execute(['pg_amcheck', '--install-missing', '--heapallindexed', '--parent-check']);
  const totals = await server.execute(['psql', '--no-align', '--tuples-only', '--command', TOTALS]);
  const [rows = 0, ...sums] = totals.split('|').map(Number);
  if (new Set(sums).size !== 1) throw new Error(`the balances of the database differ: ${sums.join(', ')}`);
  if (rows < expected.acknowledged || rows > expected.started)
    throw new Error(`the database has ${rows} transactions instead of ${expected.acknowledged} to ${expected.started}`);
  return rows;
}

/** Creates an image with pgbench's tables, and returns its running server. */
export async function initializeDatabase(image: string, atEnd: AtEnd): Promise<Postgres> {
  const server = new Postgres(atEnd);
  await server.create(image, DATABASE.size, SETTINGS, ['--data-checksums', '--wal-segsize=1']);
  await server.start();
  await server.execute(['pgbench', '--initialize', '--quiet', '--fillfactor=90']);
  return server;
}
