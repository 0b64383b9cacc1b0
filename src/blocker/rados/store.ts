/**
 * The RADOS driver. Block objects are in one pool, and map pages and logs in another. Both use a namespace, so that
 * clusters can share pools. Every mutable object carries its owner's epoch as an attribute, and every mutation checks
 * atomically that the stored epoch does not exceed its own.
 */
import { BoundedMap, type Clock, type Epoch, type Generation, type Log, type VolumeId } from '../../base/index.ts';
import type { BackupParts } from '../backup-parts.ts';
import type { DiskCache } from '../disk-cache/cache.ts';
import type { UserKey } from '../encryption/unlock.ts';
import { withEncryption } from '../encryption/with-encryption.ts';
import { pageMissing } from '../errors.ts';
import { ObjectCache } from '../object-cache.ts';
import type { SpaceMeter } from '../space-meter.ts';
import type {
  BlockObject,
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
import { UploadGate } from '../upload-gate.ts';
import { AccessCheck } from './access.ts';
import { backupPartsIn } from './backup-parts.ts';
import { BLOCK, PAGE } from './binding.ts';
import { RadosClient, type RadosConnection } from './client.ts';
import { MISSING, radosError } from './errors.ts';
import { listLogs, listNames, removeNames } from './listing.ts';
import { countOsds } from './monitors.ts';
import { immutableObject, restoreBlock, writeBlock } from './objects.ts';
import { findDownOsds } from './osds.ts';
import { logSpace, type PoolSpace, poolSpace, STATISTICS_LAG_MS } from './pool-space.ts';
import { requireOverwrites } from './pools.ts';
import { readSlots } from './slots.ts';
import { radosSpaceMeter } from './space-meter.ts';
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
    return withEncryption(new RadosStore(client, superblocks, keys?.master.id, options), keys);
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
  readonly measureLogSpace: () => Promise<LogSpace>;
  private readonly space: () => Promise<PoolSpace>;
  private readonly client: RadosClient;
  private readonly superblocks: Superblocks;
  private readonly keyId: string | undefined;
  private readonly access: AccessCheck;
  private readonly location: string;
  private readonly cache: ObjectCache | null;
  private readonly volumes = new Set<RadosVolumeStore>();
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
    this.access = new AccessCheck(client, options, clock);
    this.backups = backupPartsIn(client);
    this.meter = radosSpaceMeter(client, (volume) => this.readLog(volume));
    this.location = `${mapsPool} and ${blocksPool}, namespace '${namespace}'`;
    this.space = () => poolSpace(client, mapsPool, blocksPool);
    this.measureLogSpace = () => logSpace(client, mapsPool, blocksPool);
    this.uploads = new UploadGate({ measure: this.space, lagMs: STATISTICS_LAG_MS, clock });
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

  checkAccess(): Promise<void> {
    return this.access.run();
  }

  incarnation(): Promise<number> {
    return this.superblocks.incarnation();
  }

  beginIncarnation(incarnation: number): Promise<void> {
    return this.superblocks.beginIncarnation(incarnation, this.keyId);
  }

  async takeOver(volume: VolumeId, epoch: Epoch, clean: boolean): Promise<Takeover> {
    const log = await sealAndReadLog(this.client, volume, epoch);
    const quiet = clean || log.epoch === null || this.lastClosed.get(volume) === log.epoch;
    this.lastClosed.delete(volume);
    const cache = this.diskCache?.forOwner() ?? null;
    const store = new RadosVolumeStore(this.client, volume, epoch, log, cache, (ended) => this.closed(ended));
    this.volumes.add(store);
    return { store, header: log.header, segments: log.segments, from: log.epoch, quiet };
  }

  sealLog(volume: VolumeId, below: Epoch): Promise<void> {
    return sealLog(this.client, volume, below);
  }

  private closed(store: RadosVolumeStore): void {
    this.volumes.delete(store);
    this.lastClosed.set(store.volume, store.epoch);
  }

  immutableObject(generation: Generation, index: number, reader?: VolumeId): BlockObject {
    return this.cache?.object(generation, index, reader) ?? this.openBelowMemory(generation, index, reader);
  }

  private openBelowMemory(generation: Generation, index: number, reader?: VolumeId): BlockObject {
    const stored = immutableObject(this.client, generation, index, reader);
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
    await restoreBlock(this.client, name, bytes);
    this.evict(name);
  }

  writeBlock(generation: Generation, index: number, bytes: Uint8Array): Promise<void> {
    const write = () => writeBlock(this.client, generation, index, bytes);
    return this.uploads.write(bytes.byteLength, write, () => this.remove('object', [{ generation, index }]));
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
    return listNames(this.client, kind, wanted, cursor);
  }

  listLogs(): AsyncIterable<readonly VolumeId[]> {
    return listLogs(this.client);
  }

  remove(kind: CollectedKind, names: readonly ObjectName[]): Promise<RemovalResult> {
    if (kind === 'object') for (const name of names) this.evict(name);
    return removeNames(this.client, kind, names);
  }

  closeIdle(): void {
    // Nothing is kept open.
  }

  removeLog(volume: VolumeId): Promise<void> {
    this.lastClosed.delete(volume);
    return removeLog(this.client, volume);
  }

  async objectExists({ generation, index }: ObjectName): Promise<boolean> {
    const { result } = await this.client.call('read', (cluster, slot, binding) =>
      binding.stat(cluster, slot, BLOCK, generation, index),
    );
    if (result < 0 && result !== MISSING) throw radosError(result, `looking up object ${generation}/${index}`);
    return result >= 0;
  }

  async status(): Promise<StoreStatus> {
    const [{ usedBytes, availableBytes, quotas }, downOsds] = await Promise.all([
      this.space(),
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
    };
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.volumes, (volume) => volume.close()));
    await Promise.all([this.uploads.idle(), this.diskCache?.close()]);
    await this.client.close();
  }
}
