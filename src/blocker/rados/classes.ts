/** Storage classes in RADOS. The object `classes` in the maps pool lists them, with its revision as its epoch. */
import { ArchipelagoError, type Clock, DEFAULT_CLASS, type Generation, type Timer } from '../../base/index.ts';
import {
  type ClassDefinition,
  type ClassEntry,
  type ClassList,
  decodeClassList,
  encodeClassList,
  withClass,
} from '../classes/class-list.ts';
import { ClassPlacement } from '../classes/placement.ts';
import type { PoolDriver } from '../classes/pool.ts';
import { PooledClasses } from '../classes/pooled-classes.ts';
import type { StoreClasses } from '../classes/store-classes.ts';
import { UploadGate } from '../upload-gate.ts';
import { requireClassAccess } from './access.ts';
import {
  BLOCKS_POOL,
  CLASSES,
  CREATE_EXCLUSIVE,
  EVEN_WHEN_FULL,
  MAPS_POOL,
  STAMP,
  SUCCEED,
  WRITE_FULL,
} from './binding.ts';
import { ClassPool, type PoolIdentity } from './class-pool.ts';
import type { RadosClient, RadosConnection } from './client.ts';
import { EXISTS, MISSING, radosError, STALE } from './errors.ts';
import { countBlocks } from './listing.ts';
import { type PoolSpace, poolSpace, STATISTICS_LAG_MS } from './pool-space.ts';
import { lacksOverwrites, overwritesMissing, poolDetails } from './pools.ts';
import type { Superblocks } from './superblock.ts';
import { readObject } from './volume-log.ts';

/** How soon a process drops the hints that a move has outdated. */
const REFRESH_MS = 5000;

type Options = RadosConnection & { readonly clock: Clock };

export class RadosClasses extends PooledClasses<ClassPool> implements StoreClasses, PoolDriver<ClassPool> {
  readonly defaultPool: ClassPool;
  readonly placement: ClassPlacement<ClassPool>;
  private readonly client: RadosClient;
  private readonly superblocks: Superblocks;
  private readonly options: Options;
  /** By class. The key null has the gate of the maps pool alone. */
  private readonly gates = new Map<string | null, UploadGate>();
  /** The client's number for the pool of each check, by the pool's name. */
  private readonly checked = new Map<string, number>();
  private timer: Timer | null = null;
  private isStopped = false;

  /** Without classes, `superblocks` must have verified the blocks pool. */
  constructor(client: RadosClient, superblocks: Superblocks, options: Options) {
    super();
    this.client = client;
    this.superblocks = superblocks;
    this.options = options;
    const identity = { className: DEFAULT_CLASS, name: options.blocksPool, number: BLOCKS_POOL };
    this.defaultPool = new ClassPool(client, superblocks, identity);
    this.defaultPool.isOpen = !superblocks.hasClasses;
    this.placement = new ClassPlacement(this, () => {
      client.separateBlocksPool();
      this.refreshLater();
    });
  }

  /** Reads the list if the superblock, as it was last read, announces one. */
  async followSuperblock(): Promise<void> {
    if (!this.superblocks.hasClasses || this.isInUse) return;
    this.placement.expectClasses();
    // The default class works without the list, and each use of another class reports the error.
    await this.placement.refresh().catch(() => undefined);
  }

  poolOf({ name, pool }: ClassEntry): ClassPool {
    return new ClassPool(this.client, this.superblocks, { className: name, name: pool, number: this.client.addPool() });
  }

  async readList(): Promise<ClassList | null> {
    const bytes = await readObject(this.client, CLASSES, 0, 0);
    return bytes && decodeClassList(bytes);
  }

  async replaceList(next: ClassList): Promise<boolean> {
    const result = await this.client.run((operation) => {
      operation.kind = CLASSES;
      operation.steps = (next.revision === 1 ? CREATE_EXCLUSIVE : SUCCEED) | STAMP | WRITE_FULL | EVEN_WHEN_FULL;
      operation.epoch = next.revision;
      operation.length = next.revision - 1;
      operation.bytes = encodeClassList(next);
    });
    if (result >= 0 || result === STALE || result === EXISTS || result === MISSING) return result >= 0;
    throw radosError(result, 'writing the list of classes');
  }

  async checkPool(definition: ClassDefinition): Promise<void> {
    await this.openCandidate(definition);
  }

  async checkAccess(className: string): Promise<void> {
    const pool = await this.placement.poolOf(className);
    await pool.use(() => requireClassAccess(this.client, pool, this.options));
  }

  async add(definition: ClassDefinition): Promise<void> {
    const { placement, superblocks } = this;
    const candidate = await this.openCandidate(definition);
    // A superblock must not announce a list that does not exist, and no data may precede the announcement.
    await placement.change((list) => {
      withClass(list, definition);
      return list.classes;
    });
    await superblocks.announceClasses();
    await superblocks.createClass(candidate);
    await placement.change((list) => withClass(list, definition));
    // A concurrent removal may have released the pool since; see `releasePool`.
    await superblocks.createClass(candidate);
  }

  async countObjects(className: string, limit: number): Promise<number> {
    await this.placement.refresh();
    const pool = await this.placement.poolOf(className);
    // A listing of a deleted pool is empty, so the pool must still exist afterwards.
    const count = await pool.use(() => countBlocks(this.client, pool.number, limit));
    await this.checkAccess(className);
    return count;
  }

  /**
   * A creation lists its class and then claims the pool, and this releases the pool and then reads the list. One of
   * them thus gives a class that is created meanwhile its superblock, without which no process could open it.
   */
  protected releasePool(pool: ClassPool): Promise<void> {
    return pool.use(async () => {
      await this.superblocks.removeClass(pool);
      const successor = (await this.readList())?.classes.find((entry) => entry.pool === pool.name);
      if (successor === undefined) return;
      await this.superblocks.createClass({ className: successor.name, name: pool.name, number: pool.number });
    });
  }

  async spaceOf(className: string): Promise<PoolSpace> {
    return poolSpace(this.client, this.options.mapsPool, (await this.placement.poolOf(className)).name);
  }

  gateOf(className: string): UploadGate {
    return this.gate(className, () => this.spaceOf(className));
  }

  get recordGate(): UploadGate {
    const { mapsPool } = this.options;
    return this.isInUse
      ? this.gate(null, () => poolSpace(this.client, mapsPool, mapsPool))
      : this.gateOf(DEFAULT_CLASS);
  }

  override async beginMove(className: string, run: Generation) {
    await this.placement.refresh();
    const target = await this.placement.poolOf(className);
    if (target !== this.defaultPool) await target.use(() => this.refuseShared(target));
    return super.beginMove(className, run, this.client.streamBytes);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.timer?.cancel();
    await Promise.all(Array.from(this.gates.values(), (gate) => gate.idle()));
  }

  private gate(key: string | null, measure: () => Promise<PoolSpace>): UploadGate {
    const gate =
      this.gates.get(key) ?? new UploadGate({ measure, lagMs: STATISTICS_LAG_MS, clock: this.options.clock });
    this.gates.set(key, gate);
    return gate;
  }

  private refreshLater(): void {
    if (this.isStopped) return;
    this.timer = this.options.clock.setTimer(REFRESH_MS, () => {
      // A search that needs the list reports its error.
      void Promise.allSettled([this.placement.refresh()]).then(() => this.refreshLater());
    });
  }

  /** Opens a pool that is to become that of a class, and rejects unless it is suitable. */
  private async openCandidate({ name: className, pool: name }: ClassDefinition): Promise<PoolIdentity> {
    const { client } = this;
    const candidate = { className, name, number: this.checked.get(name) ?? client.addPool() };
    this.checked.set(name, candidate.number);
    const detail = (await poolDetails(client)).find(({ pool_name }) => pool_name === name);
    if (detail === undefined)
      throw new ArchipelagoError('not-found', `Ceph has no pool '${name}'`, {
        hint: 'list them with `ceph osd pool ls`; docs/guides/classes.md shows how to create one',
      });
    await client.openPool(candidate.number, name);
    await this.refuseShared(candidate);
    if (lacksOverwrites(detail)) throw overwritesMissing(name);
    await requireClassAccess(client, candidate, this.options);
    await this.superblocks.checkUnclaimed(candidate);
    return candidate;
  }

  /**
   * Throws if the maps or another class have the same pool, where a move would delete the only copy. A renamed pool
   * keeps its id. A process that has not opened a pool has only its name, and `checkUnclaimed` covers that case.
   */
  private async refuseShared({ className, name, number }: PoolIdentity): Promise<void> {
    const { client, options } = this;
    const maps = { className: null, name: options.mapsPool, number: MAPS_POOL };
    const rival = [maps, ...this.placement.pools].find(
      (other) =>
        other.className !== className && (other.name === name || client.idOf(other.number) === client.idOf(number)),
    );
    if (rival === undefined) return;
    const user = rival.className === null ? "the cluster's maps" : `the data of the class '${rival.className}'`;
    throw new ArchipelagoError('conflict', `Ceph's pool '${name}' holds ${user}`, {
      hint: 'each class needs a pool of its own',
    });
  }
}
