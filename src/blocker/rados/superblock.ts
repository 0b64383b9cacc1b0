/** Each pool has an object `superblock`, so that a recreated pool is not mistaken for the one that held the data. */
import { ArchipelagoError, DEFAULT_CLASS } from '../../base/index.ts';
import type { StoreKeys } from '../encryption/store-keys.ts';
import { createStore, type UserKey, unlockStore } from '../encryption/unlock.ts';
import { decodeSuperblock, encodeSuperblock, type Superblock } from '../superblock.ts';
import { BLOCKS_POOL, CREATE_EXCLUSIVE, EVEN_WHEN_FULL, MAPS_POOL, SUPERBLOCK, WRITE_FULL } from './binding.ts';
import type { PoolIdentity } from './class-pool.ts';
import type { RadosClient } from './client.ts';
import { EXISTS, radosError } from './errors.ts';
import { slotFilesIn } from './key-slots.ts';
import { readObject, removeObject } from './volume-log.ts';

const FORMAT = 'archipelago-rados-store';

export interface RadosPlace {
  readonly mapsPool: string;
  readonly blocksPool: string;
  readonly namespace: string;
  readonly clusterId: string;
}

export class Superblocks {
  /** True if the superblock of the maps pool, as it was last read, announces a list of classes. */
  hasClasses = false;
  private readonly client: RadosClient;
  private readonly place: RadosPlace;

  constructor(client: RadosClient, place: RadosPlace) {
    this.client = client;
    this.place = place;
  }

  /**
   * Validates the superblocks, and returns that of the maps pool. With classes, the blocks pool is only one of them,
   * and is validated when it is used.
   */
  async check(): Promise<Superblock> {
    const maps = await this.readMaps();
    if (!this.hasClasses) this.requireSameKey(maps, await this.read(BLOCKS_POOL), BLOCKS_POOL);
    return maps;
  }

  /** Rejects unless the open pool is that of its class. */
  async checkClass(pool: PoolIdentity): Promise<void> {
    const found = await this.read(pool.number);
    this.refuseOtherClass(found, pool);
    this.requireSameKey(await this.readMaps(), found, pool.number);
  }

  /** Rejects if the open pool belongs to another cluster or class. */
  async checkUnclaimed(pool: PoolIdentity): Promise<void> {
    const found = await this.find(pool.number, this.place.clusterId);
    if (found !== null) this.refuseOtherClass(found, pool);
  }

  async announceClasses(): Promise<void> {
    const maps = await this.readMaps();
    if (!this.hasClasses) await this.write(MAPS_POOL, { ...maps, class: DEFAULT_CLASS }, WRITE_FULL | EVEN_WHEN_FULL);
    this.hasClasses = true;
  }

  /** Of two classes that claim a pool at once, the first wins. */
  async createClass(pool: PoolIdentity): Promise<void> {
    await this.write(pool.number, { ...(await this.readMaps()), class: pool.className }, CREATE_EXCLUSIVE | WRITE_FULL);
    await this.checkClass(pool);
  }

  async removeClass({ number }: PoolIdentity): Promise<void> {
    await removeObject(this.client, SUPERBLOCK, number, 0);
  }

  private refuseOtherClass({ class: owner = DEFAULT_CLASS }: Superblock, { className, number }: PoolIdentity): void {
    if (owner === className) return;
    throw new ArchipelagoError('conflict', `${this.nameOf(number)}, belongs to the class '${owner}'`, {
      hint: `each class needs a pool of its own; if '${owner}' is not listed, create it with this pool and remove it`,
    });
  }

  async readMaps(): Promise<Superblock> {
    const maps = await this.read(MAPS_POOL);
    this.hasClasses = maps.class !== undefined;
    return maps;
  }

  private requireSameKey(maps: Superblock, other: Superblock, pool: number): void {
    if (maps.keyId === other.keyId) return;
    const pools = `${this.nameOf(MAPS_POOL)} and in ${this.nameOf(pool)}`;
    throw new ArchipelagoError('corrupt', `the superblocks in ${pools} name different store keys`, {
      hint: 'restore the damaged one from another copy of the store',
    });
  }

  /**
   * Validates both superblocks and the key. With a key the store must be encrypted, and without one it must be plain.
   * Missing superblocks are created unless `mustExist` is set; the first creator in the maps pool wins.
   */
  async open(mustExist: boolean, key: UserKey | undefined): Promise<StoreKeys | undefined> {
    const { clusterId, mapsPool, blocksPool, namespace } = this.place;
    const location = `pools '${mapsPool}' and '${blocksPool}', namespace '${namespace}'`;
    const slots = slotFilesIn(this.client, location, () => this.hasClasses);
    if (mustExist) return unlockStore(slots, key, await this.check());
    const found = await this.findEither(clusterId);
    const keys = await (found === null
      ? createStore(slots, key, (keyId) => this.create(MAPS_POOL, keyId))
      : unlockStore(slots, key, found));
    if (found?.class === undefined)
      for (const pool of [MAPS_POOL, BLOCKS_POOL]) await this.create(pool, keys?.master.id);
    await this.check();
    return keys;
  }

  async incarnation(): Promise<number> {
    return (await this.read(MAPS_POOL)).incarnation;
  }

  async beginIncarnation(incarnation: number, keyId: string | undefined): Promise<void> {
    const { clusterId } = this.place;
    const superblock = { clusterId, incarnation, keyId, class: this.hasClasses ? DEFAULT_CLASS : undefined };
    for (const pool of this.hasClasses ? [MAPS_POOL] : [MAPS_POOL, BLOCKS_POOL])
      await this.write(pool, superblock, WRITE_FULL | EVEN_WHEN_FULL);
  }

  /** Returns the id of the cluster that uses either pool, or null if neither has a superblock. */
  async findCluster(): Promise<string | null> {
    return (await this.findEither(null))?.clusterId ?? null;
  }

  private async findEither(clusterId: string | null): Promise<Superblock | null> {
    return (await this.find(MAPS_POOL, clusterId)) ?? this.find(BLOCKS_POOL, clusterId);
  }

  /** Returns the pool's superblock, which may be that of an earlier creator. */
  private async create(pool: number, keyId: string | undefined): Promise<Superblock> {
    await this.write(pool, { clusterId: this.place.clusterId, incarnation: 0, keyId }, CREATE_EXCLUSIVE | WRITE_FULL);
    return this.read(pool);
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
      throw ArchipelagoError.fromBody({ ...error.toResponse(), message: `in ${where}, ${error.message}` });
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
    return `pool '${this.client.nameOf(pool)}', namespace '${this.place.namespace}'`;
  }
}
