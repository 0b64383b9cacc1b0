/** Each pool has an object `superblock`, so that a recreated pool is not mistaken for the one that held the data. */
import { ArchipelagoError } from '../../base/index.ts';
import { decodeSuperblock, encodeSuperblock, type Superblock } from '../superblock.ts';
import { BLOCKS_POOL, CREATE_EXCLUSIVE, EVEN_WHEN_FULL, MAPS_POOL, SUPERBLOCK, WRITE_FULL } from './binding.ts';
import type { RadosClient } from './client.ts';
import { EXISTS, radosError } from './errors.ts';
import { readObject } from './volume-log.ts';

const FORMAT = 'archipelago-rados-store';

export interface RadosPlace {
  readonly mapsPool: string;
  readonly blocksPool: string;
  readonly namespace: string;
  readonly clusterId: string;
}

export class Superblocks {
  private readonly client: RadosClient;
  private readonly place: RadosPlace;

  constructor(client: RadosClient, place: RadosPlace) {
    this.client = client;
    this.place = place;
  }

  /** Validates both superblocks. Missing ones are created unless `mustExist` is set; the first creator wins. */
  async check(mustExist: boolean): Promise<void> {
    const fresh = { clusterId: this.place.clusterId, incarnation: 0 };
    for (const pool of [MAPS_POOL, BLOCKS_POOL]) {
      if (!mustExist) await this.write(pool, fresh, CREATE_EXCLUSIVE | WRITE_FULL);
      await this.read(pool);
    }
  }

  async incarnation(): Promise<number> {
    return (await this.read(MAPS_POOL)).incarnation;
  }

  async beginIncarnation(incarnation: number): Promise<void> {
    const { clusterId } = this.place;
    for (const pool of [MAPS_POOL, BLOCKS_POOL])
      await this.write(pool, { clusterId, incarnation }, WRITE_FULL | EVEN_WHEN_FULL);
  }

  /** Returns the id of the cluster that uses either pool, or null if neither has a superblock. */
  async findCluster(): Promise<string | null> {
    return ((await this.find(MAPS_POOL, null)) ?? (await this.find(BLOCKS_POOL, null)))?.clusterId ?? null;
  }

  private async read(pool: number): Promise<Superblock> {
    const found = await this.find(pool, this.place.clusterId);
    if (found !== null) return found;
    throw new ArchipelagoError('not-found', `there is no store in ${this.nameOf(pool)}`, {
      hint: 'configure the pools and the namespace that hold the store; see docs/guides/stores.md',
    });
  }

  private async find(pool: number, clusterId: string | null): Promise<Superblock | null> {
    const where = this.nameOf(pool);
    const bytes = await readObject(this.client, SUPERBLOCK, pool, 0).catch((error: ArchipelagoError) => {
      throw ArchipelagoError.fromBody({ ...error.toBody(), message: `in ${where}, ${error.message}` });
    });
    return bytes && decodeSuperblock(bytes, FORMAT, `the object 'superblock' in ${where}`, clusterId);
  }

  private async write(pool: number, superblock: Superblock, steps: number): Promise<void> {
    const result = await this.client.run((operation) => {
      operation.kind = SUPERBLOCK;
      operation.first = pool;
      operation.steps = steps;
      operation.bytes = encodeSuperblock(FORMAT, superblock);
    });
    if (result < 0 && result !== EXISTS) throw radosError(result, `writing the superblock in ${this.nameOf(pool)}`);
  }

  private nameOf(pool: number): string {
    const { mapsPool, blocksPool, namespace } = this.place;
    return `pool '${pool === MAPS_POOL ? mapsPool : blocksPool}', namespace '${namespace}'`;
  }
}
