/** Tests whether Ceph still accepts a client's requests, and names the cause if it does not. */
import { ArchipelagoError, type Clock, silentLog, withTimeout } from '../../base/index.ts';
import { BLOCK, GUARD, PAGE, STAMP } from './binding.ts';
import { RadosClient, type RadosConnection } from './client.ts';
import { MISSING, radosError } from './errors.ts';
import { poolDetails } from './pools.ts';
import { type RadosPlace, Superblocks } from './superblock.ts';

/** No generation gets this number. */
const UNUSED_GENERATION = Number.MAX_SAFE_INTEGER;
/** A check that takes longer may be waiting for a session that the monitors refuse to renew. */
const SUSPECT_KEY_MS = 10_000;

/**
 * Rejects unless the user can read and write both pools and they hold this cluster's store. It has no timeout: it waits
 * for the OSDs.
 */
export async function requireAccess(client: RadosClient, place: RadosPlace): Promise<void> {
  const { mapsPool, blocksPool, namespace } = place;
  for (const [pool, kind] of [
    [mapsPool, PAGE],
    [blocksPool, BLOCK],
  ] as const) {
    // The OSD checks the capabilities first. The guard then fails on the missing object, so nothing is written.
    const result = await client.run((operation) => {
      operation.kind = kind;
      operation.first = UNUSED_GENERATION;
      operation.second = 0;
      operation.steps = GUARD | STAMP;
    });
    if (result < 0 && result !== MISSING)
      throw radosError(result, `reading and writing in pool '${pool}', namespace '${namespace}',`);
  }
  await new Superblocks(client, place).check();
}

/** The repeated check of an open store. */
export class AccessCheck {
  private readonly client: RadosClient;
  private readonly options: RadosConnection & RadosPlace;
  private readonly clock: Clock;
  /** Outlasts a call of `run` while Ceph does not respond. */
  private inFlight: Promise<void> | null = null;

  constructor(client: RadosClient, options: RadosConnection & RadosPlace, clock: Clock) {
    this.client = client;
    this.options = options;
    this.clock = clock;
  }

  /** See `NodeStore.checkAccess`. */
  async run(): Promise<void> {
    this.inFlight ??= requireAccess(this.client, this.options).finally(() => {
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
