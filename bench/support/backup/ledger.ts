/** PostgreSQL with its data and its WAL on two volumes. It commits numbered transactions, which also update indexes. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import { Postgres } from '../../../chaos/process/postgres.ts';
import type { Undoing } from '../interruptible.ts';

export const DATABASE_VOLUMES = { 'db-data': 256 * 1024 ** 2, 'db-wal': 256 * 1024 ** 2 };
const SETTINGS = 'max_wal_size = 64MB\ncheckpoint_timeout = 30s\n';
const PAUSE_MS = 200;

export class Ledger {
  /** When each transaction was acknowledged. */
  readonly committedMs: number[] = [];
  private readonly postgres: Postgres;
  private isStopped = false;
  private load: Promise<void> = Promise.resolve();

  private constructor(postgres: Postgres) {
    this.postgres = postgres;
  }

  static async create(cluster: Cluster, { atEnd }: Undoing): Promise<Ledger> {
    const postgres = new Postgres(atEnd);
    const attach = (volume: string, name: string) => postgres.attachExport(cluster.uri(volume, 'n1'), name);
    await postgres.format(await attach('db-wal', 'wal'), DATABASE_VOLUMES['db-wal'], 'wal');
    const options = ['--data-checksums', `--waldir=${join(postgres.directory, 'wal/log')}`];
    await postgres.create(await attach('db-data', 'disk'), DATABASE_VOLUMES['db-data'], SETTINGS, options);
    await postgres.execute(['ln', '--symbolic', '--force', '--no-dereference', '../../wal/log', 'disk/data/pg_wal']);
    await postgres.start();
    await postgres.execute(['pgbench', '--initialize', '--scale=2', '--quiet']);
    const ledger = new Ledger(postgres);
    await ledger.sql('CREATE TABLE ledger (number int PRIMARY KEY)');
    await postgres.execute(['sync', '--file-system', 'disk', 'wal']);
    return ledger.startLoad(0);
  }

  static async open(cluster: Cluster, { atEnd }: Undoing): Promise<Ledger> {
    const postgres = new Postgres(atEnd);
    await postgres.mountExport(cluster.uri('db-wal', 'n1'), 'wal');
    await postgres.mountExport(cluster.uri('db-data', 'n1'));
    // The old server may still be exiting, on this same host.
    await postgres.execute(['rm', 'disk/data/postmaster.pid']);
    await postgres.start();
    return new Ledger(postgres);
  }

  /** Returns the number of transactions, which must be whole and without a gap. Then it commits further ones. */
  async check(): Promise<number> {
    await this.postgres.execute(['pg_amcheck', '--install-missing', '--heapallindexed', '--parent-check']);
    const row = await this.sql(
      'SELECT count(*), max(number), (SELECT sum(abalance) FROM pgbench_accounts) FROM ledger',
    );
    const [count, last, balance] = row.trim().split('|').map(Number) as [number, number, number];
    assert.deepEqual([last, balance], [count, 10 * count]);
    this.startLoad(count);
    return count;
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.load;
  }

  private startLoad(count: number): this {
    const commit = async () => {
      for (let number = count + 1; !this.isStopped; await sleep(PAUSE_MS), number++) {
        const accounts = Array.from({ length: 10 }, (_, place) => 1 + (((number * 10 + place) * 7919) % 200_000));
        await this.sql(
          `INSERT INTO ledger VALUES (${number}); UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid IN (${accounts})`,
        );
        this.committedMs.push(Date.now());
      }
    };
    // The loss of the site ends it.
    this.load = commit().catch(() => undefined);
    return this;
  }

  private sql(statement: string): Promise<string> {
    return this.postgres.execute(['psql', '--no-align', '--tuples-only', `--command=${statement}`]);
  }
}
