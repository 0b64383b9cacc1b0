/**
 * The RADOS driver. Block objects are in the pool of their class, and map pages and logs in another. All use a
 * namespace, so that clusters can share pools. Every mutable object carries its owner's epoch as an attribute, and
 * every mutation checks atomically that the stored epoch does not exceed its own.
 */
import {
  BoundedMap,
  type Clock,
  DEFAULT_CLASS,
  type Epoch,
  type Generation,
  type Log,
  type VolumeId,
} from '../../base/index.ts';
import type { BackupParts } from '../backup-parts.ts';
import { PlacedObjects } from '../classes/placed-object.ts';
import type { ClassPlacement } from '../classes/placement.ts';
import { restoreCopies } from '../classes/restore.ts';
import type { DiskCache } from '../disk-cache/cache.ts';
import type { UserKey } from '../encryption/unlock.ts';
import { withEncryption } from '../encryption/with-encryption.ts';
import { pageMissing } from '../errors.ts';
import { ObjectCache } from '../object-cache.ts';
import type { SpaceMeter } from '../space-meter.ts';
import type {
  BlockObject,
  ClassOf,
  CollectedKind,
  ListingCursor,
  LogSpace,
  NodeStore,
  ObjectName,
  RemovalResult,
  StoreStatus,
  Takeover,
  VolumeLog,
} from '../store.ts';
import type { UploadGate } from '../upload-gate.ts';
import { AccessCheck } from './access.ts';
import { backupPartsIn } from './backup-parts.ts';
import { BLOCK, PAGE } from './binding.ts';
import type { ClassPool } from './class-pool.ts';
import { RadosClasses } from './classes.ts';
import { RadosClient, type RadosConnection } from './client.ts';
import { listBlocks, listLogs, listPages, removeNames } from './listing.ts';
import { countOsds } from './monitors.ts';
import { RadosObject, writeBlock } from './objects.ts';
import { findDownOsds } from './osds.ts';
import { logSpace } from './pool-space.ts';
import { requireOverwrites } from './pools.ts';
import { readSlots } from './slots.ts';
import { type KindOf, radosSpaceMeter } from './space-meter.ts';
import { readStatusRecord, removeStatusRecord, writeStatusRecord } from './status-records.ts';
import { Superblocks } from './superblock.ts';
import { readHeader, readLog, readObject, removeLog, sealAndReadLog, sealLog } from './volume-log.ts';
import { RadosVolumeStore } from './volume-store.ts';

export interface RadosStoreOptions extends RadosConnection {
  /** Pools and a namespace that hold the store of another cluster are refused. */
  readonly clusterId: string;
  /** True if the store was created earlier. Pools that do not contain it are then refused as the wrong ones. */
  readonly mustExist: boolean;
  /** With a key the store must be encrypted, and without one it must be plain. */
  readonly key?: UserKey | undefined;
  /** The size of the cache for immutable objects; 0 disables it. */
  readonly cacheBytes: number;
  /** The store closes it. */
  readonly diskCache?: DiskCache | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

export async function openRadosStore(options: RadosStoreOptions): Promise<NodeStore> {
  const { clock, log } = options;
  const client = await RadosClient.connect(options, clock, log);
  const superblocks = new Superblocks(client, options);
  try {
    await requireOverwrites(client, [options.mapsPool, options.blocksPool], log);
    await countOsds(client).then(
      (count) => client.setOsdCount(count),
      (error: unknown) => log.warn({ error: String(error) }, "cannot count Ceph's OSDs: assuming a large cluster"),
    );
    const keys = await superblocks.open(options.mustExist, options.key);
    const store = new RadosStore(client, superblocks, keys?.master.id, options);
    await store.classes.followSuperblock();
    return withEncryption(store, keys);
  } catch (error) {
    await client.close();
    throw error;
  }
}

const MAX_CLOSED_VOLUMES = 10_000;

class RadosStore implements NodeStore {
  readonly kind = 'rados';
  readonly backups: BackupParts;
  readonly uploads: UploadGate;
  readonly meter: SpaceMeter;
  readonly diskCache: DiskCache | undefined;
  readonly classes: RadosClasses;
  private readonly placement: ClassPlacement<ClassPool>;
  private readonly kinds: Record<CollectedKind, KindOf>;
  private readonly mapsPool: string;
  private readonly client: RadosClient;
  private readonly superblocks: Superblocks;
  private readonly keyId: string | undefined;
  private readonly access: AccessCheck;
  private readonly location: string;
  private readonly cache: ObjectCache | null;
  private readonly volumes = new Set<RadosVolumeStore>();
  /** The latest open store of each volume. */
  private readonly owners = new Map<VolumeId, RadosVolumeStore>();
  /**
   * The last epoch under which this store owned each volume and closed it, leaving no operation in flight. Another
   * process removes volumes, so their entries stay until they are evicted. A lost entry only causes fencing.
   */
  private readonly lastClosed = new BoundedMap<VolumeId, Epoch>(MAX_CLOSED_VOLUMES);

  constructor(client: RadosClient, superblocks: Superblocks, keyId: string | undefined, options: RadosStoreOptions) {
    const { mapsPool, blocksPool, namespace, cacheBytes, diskCache, clock } = options;
    this.client = client;
    this.superblocks = superblocks;
    this.keyId = keyId;
    this.access = new AccessCheck(client, options, superblocks, clock);
    this.classes = new RadosClasses(client, superblocks, options);
    this.placement = this.classes.placement;
    this.kinds = { object: (name) => this.kindOfBlock(name), page: async () => PAGE };
    this.mapsPool = mapsPool;
    this.backups = backupPartsIn(client);
    this.meter = radosSpaceMeter(client, this.kinds, (volume) => this.readLog(volume));
    this.location = `${mapsPool} and ${blocksPool}, namespace '${namespace}'`;
    this.uploads = this.classes.gateOf(DEFAULT_CLASS);
    this.diskCache = diskCache;
    this.cache = cacheBytes > 0 ? new ObjectCache(cacheBytes, this.openBelowMemory.bind(this)) : null;
  }

  readStatusRecord(node: string): Promise<Uint8Array | null> {
    return readStatusRecord(this.client, node);
  }

  writeStatusRecord(node: string, record: Uint8Array): Promise<void> {
    return writeStatusRecord(this.client, node, record);
  }

  removeStatusRecord(node: string): Promise<void> {
    return removeStatusRecord(this.client, node);
  }

  async checkAccess(): Promise<void> {
    await this.access.run();
    await this.classes.followSuperblock();
  }

  incarnation(): Promise<number> {
    return this.superblocks.incarnation();
  }

  beginIncarnation(incarnation: number): Promise<void> {
    return this.superblocks.beginIncarnation(incarnation, this.keyId);
  }

  async takeOver(
    volume: VolumeId,
    epoch: Epoch,
    clean: boolean,
    classOf: ClassOf = () => DEFAULT_CLASS,
  ): Promise<Takeover> {
    const log = await sealAndReadLog(this.client, volume, epoch);
    const quiet = clean || log.epoch === null || this.lastClosed.get(volume) === log.epoch;
    this.lastClosed.delete(volume);
    const objects = { placement: this.placement, classOf, cache: this.diskCache?.forOwner() ?? null };
    const store = new RadosVolumeStore(this.client, volume, epoch, log, objects, (ended) => this.closed(ended));
    this.volumes.add(store);
    this.owners.set(volume, store);
    return { store, header: log.header, segments: log.segments, from: log.epoch, quiet };
  }

  sealLog(volume: VolumeId, below: Epoch): Promise<void> {
    return sealLog(this.client, volume, below);
  }

  private closed(store: RadosVolumeStore): void {
    this.volumes.delete(store);
    if (this.owners.get(store.volume) === store) this.owners.delete(store.volume);
    this.lastClosed.set(store.volume, store.epoch);
  }

  immutableObject(generation: Generation, index: number, reader?: VolumeId): BlockObject {
    return this.cache?.object(generation, index, reader) ?? this.openBelowMemory(generation, index, reader);
  }

  private openBelowMemory(generation: Generation, index: number, reader?: VolumeId): BlockObject {
    const classOf = (reader === undefined ? undefined : this.owners.get(reader)?.classOf) ?? null;
    const handleIn = ({ kind }: ClassPool, name: ObjectName) => new RadosObject(this.client, null, kind, name, reader);
    const stored = new PlacedObjects(this.placement, classOf, handleIn).object(generation, index);
    return this.diskCache?.immutableObject(stored, reader !== undefined) ?? stored;
  }

  evict(name: ObjectName): void {
    this.cache?.forget(name.generation, name.index);
    this.diskCache?.evict(name);
  }

  evictAll(): void {
    this.cache?.forgetAll();
    this.diskCache?.evictAll();
  }

  async restoreBlock(name: ObjectName, bytes: Uint8Array): Promise<void> {
    await restoreCopies(this.placement, name, bytes);
    this.evict(name);
  }

  async writeBlock(generation: Generation, index: number, bytes: Uint8Array, className = DEFAULT_CLASS): Promise<void> {
    const name = { generation, index };
    const pool = await this.placement.poolOf(className);
    const write = () => pool.use(() => writeBlock(this.client, pool.kind, name, bytes));
    const undo = () => removeNames(this.client, async () => pool.kind, [name]);
    await this.classes.gateOf(className).write(bytes.byteLength, write, undo);
    await this.classes.confirmUpload(pool, undo);
  }

  async readPage(generation: Generation, sequence: number): Promise<Uint8Array> {
    const page = await readObject(this.client, PAGE, generation, sequence);
    if (page === null) throw pageMissing(generation, sequence);
    return page;
  }

  readHeader(volume: VolumeId): Promise<Uint8Array | null> {
    return readHeader(this.client, volume);
  }

  async readLog(volume: VolumeId): Promise<VolumeLog | null> {
    const log = await readLog(this.client, volume);
    return log?.epoch == null ? null : { epoch: log.epoch, header: log.header, segments: log.segments };
  }

  readSlots(volume: VolumeId): Promise<(Uint8Array | null)[]> {
    return readSlots(this.client, volume);
  }

  list(
    kind: CollectedKind,
    wanted: (generation: Generation) => boolean,
    cursor?: ListingCursor,
  ): AsyncIterable<readonly ObjectName[]> {
    return kind === 'page'
      ? listPages(this.client, wanted, cursor)
      : listBlocks(this.client, this.placement, wanted, cursor);
  }

  listLogs(): AsyncIterable<readonly VolumeId[]> {
    return listLogs(this.client);
  }

  remove(kind: CollectedKind, names: readonly ObjectName[]): Promise<RemovalResult> {
    if (kind === 'object') for (const name of names) this.evict(name);
    return removeNames(this.client, this.kinds[kind], names);
  }

  /** Of several copies, it selects one. A later listing finds the others. */
  private async kindOfBlock(name: ObjectName): Promise<number | null> {
    return this.placement.hasClasses ? ((await this.placement.findIfAny(name))?.pool.kind ?? null) : BLOCK;
  }

  closeIdle(): void {
    // Nothing is kept open.
  }

  removeLog(volume: VolumeId): Promise<void> {
    this.lastClosed.delete(volume);
    return removeLog(this.client, volume);
  }

  objectExists(name: ObjectName): Promise<boolean> {
    return this.placement.exists(name);
  }

  async measureLogSpace(className = DEFAULT_CLASS): Promise<LogSpace> {
    return logSpace(this.client, this.mapsPool, (await this.placement.poolOf(className)).name);
  }

  async status(className = DEFAULT_CLASS): Promise<StoreStatus> {
    const [{ usedBytes, availableBytes, quotas, pool }, downOsds] = await Promise.all([
      this.classes.spaceOf(className),
      // The start of a data process, merges and the finding of a full store need only the space.
      findDownOsds(this.client).catch(() => []),
    ]);
    const { kind, location } = this;
    return {
      kind,
      location,
      usedBytes,
      availableBytes,
      ...(downOsds.length > 0 && { downOsds }),
      ...(quotas.length > 0 && { quotas }),
      ...(pool && this.classes.isInUse && { pool }),
    };
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.volumes, (volume) => volume.close()));
    await Promise.all([this.classes.stop(), this.diskCache?.close()]);
    await this.client.close();
  }
}
