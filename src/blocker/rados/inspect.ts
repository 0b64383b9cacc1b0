/** Read-only inspection of a store's pools, for checks of a node's setup. */
import { ArchipelagoError, type Clock, DEFAULT_CLASS, silentLog } from '../../base/index.ts';
import { decodeClassList, listDamaged } from '../classes/class-list.ts';
import type { StoreKeys } from '../encryption/store-keys.ts';
import type { UserKey } from '../encryption/unlock.ts';
import { requireAccess, requireClassAccess } from './access.ts';
import { CLASSES, loadBinding } from './binding.ts';
import { ClassPool } from './class-pool.ts';
import { RadosClient, type RadosConnection } from './client.ts';
import { countOsds, monitorCommand } from './monitors.ts';
import { hasFlag, isErasureCoded, lacksOverwrites, poolDetails } from './pools.ts';
import { type RadosPlace, Superblocks } from './superblock.ts';
import { readObject } from './volume-log.ts';

export interface PoolReport {
  readonly name: string;
  /** The number of replicas, or of chunks in an erasure-coded pool. */
  readonly size: number;
  readonly isErasureCoded: boolean;
  readonly lacksOverwrites: boolean;
  readonly isFull: boolean;
  readonly quotas: readonly {
    readonly setting: 'max_bytes' | 'max_objects';
    readonly limit: number;
    readonly used: number;
  }[];
}

export interface CephVersions {
  /** Empty if the library does not report it. */
  readonly librados: string;
  /** Several during an upgrade of Ceph. */
  readonly daemons: readonly string[];
}

export class RadosInspector {
  private readonly client: RadosClient;
  private readonly place: RadosConnection & RadosPlace;
  private readonly superblocks: Superblocks;

  private constructor(client: RadosClient, place: RadosConnection & RadosPlace) {
    this.client = client;
    this.place = place;
    this.superblocks = new Superblocks(client, place);
  }

  /** Rejects with the same errors as opening the store. */
  static async connect(options: RadosConnection & RadosPlace, clock: Clock): Promise<RadosInspector> {
    return new RadosInspector(await RadosClient.connect(options, clock, silentLog), options);
  }

  async versions(): Promise<CephVersions> {
    const { overall } = await monitorCommand<{ overall: Record<string, number> }>(this.client, { prefix: 'versions' });
    // Each key is a text such as "ceph version 20.2.4 (COMMIT) tentacle (stable)".
    const daemons = Object.keys(overall).map((text) => text.split(' ')[2] ?? text);
    return { librados: loadBinding().libradosVersion(), daemons: [...new Set(daemons)] };
  }

  osdCount(): Promise<number> {
    return countOsds(this.client);
  }

  /** Returns the value for all OSDs in the monitors' database, or null if the user may not read that. */
  async clientMessageCap(): Promise<number | null> {
    try {
      const request = { prefix: 'config get', who: 'osd', key: 'osd_client_message_cap' };
      return Number(await monitorCommand(this.client, request));
    } catch (error) {
      if (error instanceof ArchipelagoError && error.code === 'forbidden') return null;
      throw error;
    }
  }

  async pools(names = [this.place.mapsPool, this.place.blocksPool]): Promise<PoolReport[]> {
    const details = (await poolDetails(this.client)).filter(({ pool_name }) => names.includes(pool_name));
    return Promise.all(
      details.map(async (pool) => {
        const usage = await this.quotaUsage(pool.pool_name);
        const quotas = [
          { setting: 'max_bytes', limit: pool.quota_max_bytes, used: usage.current_num_bytes ?? 0 },
          { setting: 'max_objects', limit: pool.quota_max_objects, used: usage.current_num_objects ?? 0 },
        ] as const;
        return {
          name: pool.pool_name,
          size: pool.size,
          isErasureCoded: isErasureCoded(pool),
          lacksOverwrites: lacksOverwrites(pool),
          isFull: hasFlag(pool, 'full'),
          quotas: quotas.filter(({ limit }) => limit > 0),
        };
      }),
    );
  }

  /** Returns those of the store's pools that have `allow_ec_optimizations`. */
  async optimizedPools(): Promise<string[]> {
    const optimized = (await poolDetails(this.client)).filter((pool) => hasFlag(pool, 'ec_optimizations'));
    const own = [this.place.mapsPool, this.place.blocksPool];
    return optimized.map(({ pool_name }) => pool_name).filter((name) => own.includes(name));
  }

  /** The result is empty if no Ceph manager runs, in which case Ceph enforces no quota. */
  private async quotaUsage(pool: string): Promise<{ current_num_bytes?: number; current_num_objects?: number }> {
    try {
      return await monitorCommand(this.client, { prefix: 'osd pool get-quota', pool });
    } catch (error) {
      if (error instanceof ArchipelagoError && error.code === 'not-found') return {};
      throw error;
    }
  }

  /** With classes, it checks only the maps pool. */
  async checkAccess(): Promise<void> {
    // The check reports each error of this read.
    await this.superblocks.readMaps().catch(() => undefined);
    await requireAccess(this.client, this.place, this.superblocks);
  }

  /** Must follow `checkAccess`. The result is empty without classes, and otherwise starts with the default one. */
  async classes(): Promise<{ name: string; pool: string }[]> {
    if (!this.superblocks.hasClasses) return [];
    const bytes = await readObject(this.client, CLASSES, 0, 0);
    if (bytes === null) throw listDamaged('is missing');
    return [{ name: DEFAULT_CLASS, pool: this.place.blocksPool }, ...decodeClassList(bytes).classes];
  }

  /** Rejects unless the pool is that of the class, and the user can write to it. It waits while the pool stalls. */
  checkClass(className: string, name: string): Promise<void> {
    const { client } = this;
    const pool = new ClassPool(client, this.superblocks, { className, name, number: client.addPool() });
    return pool.use(() => requireClassAccess(client, pool, this.place));
  }

  /** Checks the key, or that the store needs none. */
  unlock(key: UserKey | undefined): Promise<StoreKeys | undefined> {
    return this.superblocks.open(true, key);
  }

  /** Returns the id of the cluster whose store is in the namespace, or null. */
  findCluster(): Promise<string | null> {
    return this.superblocks.findCluster();
  }

  close(): Promise<void> {
    return this.client.close();
  }
}
