/** Tests whether Ceph still accepts a client's requests, and names the cause if it does not. */
import { ArchipelagoError, type Clock, silentLog, withTimeout } from '../../base/index.ts';
import { BLOCK, GUARD, inPool, PAGE, STAMP } from './binding.ts';
import type { PoolIdentity } from './class-pool.ts';
import { RadosClient, type RadosConnection } from './client.ts';
import { MISSING, radosError } from './errors.ts';
import { poolDetails } from './pools.ts';
import type { RadosPlace, Superblocks } from './superblock.ts';

/** No generation gets this number. */
const UNUSED_GENERATION = Number.MAX_SAFE_INTEGER;
/** A check that takes longer may be waiting for a session that the monitors refuse to renew. */
const SUSPECT_KEY_MS = 10_000;

/**
 * Rejects unless the user can read and write both pools and they hold this cluster's store. With classes, the blocks
 * pool is checked as one of them. It has no timeout: it waits for the OSDs.
 */
export async function requireAccess(client: RadosClient, place: RadosPlace, superblocks: Superblocks): Promise<void> {
  const { mapsPool, blocksPool, namespace } = place;
  await requireWritable(client, PAGE, mapsPool, namespace);
  if (!superblocks.hasClasses) await requireWritable(client, BLOCK, blocksPool, namespace);
  await superblocks.check();
}

/** Rejects unless the user can read and write an open pool. The hint has the capability that is missing. */
export async function requireClassAccess(client: RadosClient, pool: PoolIdentity, connection: RadosConnection) {
  const { user, namespace } = connection;
  await requireWritable(client, inPool(BLOCK, pool.number), pool.name, namespace).catch((error: ArchipelagoError) => {
    if (error.code !== 'forbidden') throw error;
    const capability = `allow rw pool=${pool.name} namespace=${namespace}`;
    throw new ArchipelagoError('forbidden', `the key of client.${user} lacks the OSD capability '${capability}'`, {
      cause: error,
      hint: 'add it with `ceph auth caps`, and restart the node: its open sessions keep the old capabilities',
    });
  });
}

async function requireWritable(client: RadosClient, kind: number, pool: string, namespace: string): Promise<void> {
  // The OSD checks the capabilities first. The guard then fails on the missing object, so nothing is written.
  const result = await client.run((operation) => {
    operation.kind = kind;
    operation.first = UNUSED_GENERATION;
    operation.steps = GUARD | STAMP;
  });
  if (result < 0 && result !== MISSING)
    throw radosError(result, `reading and writing in pool '${pool}', namespace '${namespace}',`);
}

/** The repeated check of an open store. */
export class AccessCheck {
  private readonly client: RadosClient;
  private readonly options: RadosConnection & RadosPlace;
  private readonly superblocks: Superblocks;
  private readonly clock: Clock;
  /** Outlasts a call of `run` while Ceph does not respond. */
  private inFlight: Promise<void> | null = null;

  constructor(client: RadosClient, options: RadosConnection & RadosPlace, superblocks: Superblocks, clock: Clock) {
    this.superblocks = superblocks;
    this.client = client;
    this.options = options;
    this.clock = clock;
  }

  /** See `NodeStore.checkAccess`. */
  async run(): Promise<void> {
    this.inFlight ??= requireAccess(this.client, this.options, this.superblocks).finally(() => {
      this.inFlight = null;
    });
    try {
      await withTimeout(this.inFlight, SUSPECT_KEY_MS, this.clock);
    } catch (error) {
      const { code } = ArchipelagoError.from(error, 'checking the pools');
      if (code === 'timeout') await this.requireKey();
      // The error number for a deleted pool depends on the release of Ceph.
      if (code === 'not-found' || code === 'io-error') await this.requirePools();
      throw error;
    }
  }

  /** librados retries a refused renewal of its session forever. Only a new client receives the refusal. */
  private async requireKey(): Promise<void> {
    const connection = { ...this.options, isolatesStreams: false, onBlocklisted: () => undefined };
    await (await RadosClient.connect(connection, this.clock, silentLog)).close();
  }

  private async requirePools(): Promise<void> {
    // Without the list, the caller's error stands.
    const details = await poolDetails(this.client).catch(() => null);
    const { mapsPool, blocksPool } = this.options;
    const missing = [mapsPool, blocksPool].find((pool) => details?.every(({ pool_name }) => pool_name !== pool));
    if (missing === undefined) return;
    throw new ArchipelagoError('not-found', `Ceph's pool '${missing}' does not exist`, {
      hint: 'see `ceph osd pool ls`; a deleted pool must be restored from backups (docs/guides/disaster-recovery.md)',
    });
  }
}
