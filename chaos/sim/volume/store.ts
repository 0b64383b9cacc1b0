/**
 * A store that completes operations late and in any order, fails with injected errors, and dies with its process.
 * In-flight operations then land completely, partly or not at all. The disk survives.
 */
import { ArchipelagoError, type Epoch, type Generation, Prng, type VolumeId } from '../../../src/base/index.ts';
import { overriding } from '../../../src/blocker/encryption/overriding.ts';
import { objectExists, pageMissing, superseded } from '../../../src/blocker/errors.ts';
import { ObjectCache } from '../../../src/blocker/object-cache.ts';
import type {
  BlockObject,
  CollectedKind,
  ObjectName,
  RemovalResult,
  StoreStatus,
  Takeover,
  VolumeLog,
} from '../../../src/blocker/store.ts';
import { encryptInPlace } from '../encryption.ts';
import { type Fence, SimDisk, type SimLog, settleLog } from './disk.ts';
import { SECTOR, SimFile } from './file.ts';
import { SimObject } from './object.ts';
import { NOTHING, type Operation, type OperationKind } from './operation.ts';
import type { SteppedStore, StorageBackend } from './setting.ts';
import { SimVolumeStore } from './volume-store.ts';

/** Small, so that reads also miss, and see what has happened to the disk. */
const CACHE_BYTES = 32 << 10;

export interface SimFaults {
  /** The failure probability of creations, writes, appends, pages and headers. */
  noSpace: number;
  /** The failure probability of those operations and of reads. */
  ioError: number;
  /** The failure probability of syncs. */
  syncError: number;
  /** The probability that a journal append takes effect, and fails nevertheless. */
  ambiguousAppend?: number;
  /** A further failure probability of reads alone, which unlike other errors do not stop the volume. */
  readError?: number;
}

export class SimStore implements SteppedStore {
  readonly kind = 'file';
  readonly disk: SimDisk;
  readonly prng: Prng;
  readonly faults: SimFaults = { noSpace: 0, ioError: 0, syncError: 0 };
  /** The probability that an operation completes synchronously. */
  atOnce = 0.3;
  /** The probability that an owner has closed an object's descriptor before it uses the object again. */
  reopens = 0.1;
  dead = false;
  tearableSyncs = 0;
  private readonly inFlightOperations: Operation[] = [];
  private cache: ObjectCache | null = null;

  constructor(disk: SimDisk, seed: number) {
    this.disk = disk;
    this.prng = new Prng(seed);
  }

  get busy(): boolean {
    return this.inFlightOperations.length > 0;
  }

  /** Completes a random in-flight operation. */
  step(): boolean {
    const { inFlightOperations } = this;
    if (inFlightOperations.length === 0) return false;
    const at = this.prng.below(inFlightOperations.length);
    const operation = inFlightOperations[at] as Operation;
    inFlightOperations[at] = inFlightOperations.at(-1) as Operation;
    inFlightOperations.pop();
    operation.run();
    return true;
  }

  /** Kills the process. No further operation completes. */
  die(): void {
    this.dead = true;
    for (const { die } of this.inFlightOperations) die();
    this.inFlightOperations.length = 0;
  }

  start(operation: Operation): void {
    if (!this.dead) this.inFlightOperations.push(operation);
  }

  promise<Result>(operation: () => Result, die: () => void = NOTHING): Promise<Result> {
    return new Promise((resolve, reject) => {
      const run = () => {
        try {
          this.disk.operations++;
          resolve(operation());
        } catch (error) {
          reject(error);
        }
      };
      if (!this.dead && this.prng.chance(this.atOnce)) run();
      else this.start({ run, die });
    });
  }

  fault(kind: OperationKind): ArchipelagoError | null {
    if ((kind === 'change' || kind === 'write') && this.prng.chance(this.faults.noSpace))
      return new ArchipelagoError('no-space', 'simulated: no space');
    const ioError = this.faults.ioError + (kind === 'read' ? (this.faults.readError ?? 0) : 0);
    if (this.prng.chance(ioError)) return new ArchipelagoError('io-error', 'simulated: I/O error');
    return null;
  }

  /** Writes some of the sectors. */
  landPartly(file: SimFile, offset: number, data: Uint8Array): void {
    for (let at = 0; at < data.byteLength; ) {
      const to = Math.min(data.byteLength, at + SECTOR - ((offset + at) % SECTOR));
      if (this.prng.chance(0.5)) file.write(offset + at, data.subarray(at, to));
      at = to;
    }
  }

  takeOver(volume: VolumeId, epoch: Epoch, clean: boolean): Promise<Takeover> {
    return this.promise(() => {
      let logs = this.disk.logs.get(volume);
      if (logs === undefined) {
        logs = new Map();
        this.disk.logs.set(volume, logs);
      }
      const newest = Math.max(0, ...logs.keys());
      if (newest > epoch) throw superseded(volume, epoch, newest);
      const { boot } = this.disk;
      const source = this.trusted(volume);
      const unsynced = source !== undefined && source[1].boot === boot && (source[1].unsynced || !clean);
      const before = source?.[1].owner ?? null;
      const quiet = clean || source === undefined || source[1].boot !== boot || before === null || before.isOver;
      let log = source?.[0] === epoch ? source[1] : null;
      if (log === null) {
        const segments = new Map(Array.from(source?.[1].segments ?? [], ([number, file]) => [number, file.copy()]));
        log = {
          boot,
          settled: false,
          header: source?.[1].header ?? null,
          segments,
          removed: new Map(),
          unsynced,
          owner: null,
        };
        logs.set(epoch, log);
      } else log.unsynced ||= unsynced;
      const segments = Array.from(log.segments, ([number, file]) => ({ number, bytes: file.bytes() })).sort(
        (a, b) => a.number - b.number,
      );
      const store = new SimVolumeStore(this, volume, epoch, log, logs);
      log.owner = store;
      return {
        store,
        header: log.header?.slice() ?? null,
        segments,
        from: (source?.[0] as Epoch | undefined) ?? null,
        quiet,
      };
    });
  }

  sealLog(volume: VolumeId, below: Epoch): Promise<void> {
    return this.promise(() => {
      for (const [epoch, log] of this.disk.logs.get(volume) ?? []) if (epoch < below) log.isSealed = true;
    });
  }

  immutableObject(generation: Generation, index: number): BlockObject {
    // A cached copy would hide that GC has deleted a block that is in use.
    if (!this.disk.objects.has(`${generation}/${index}`)) this.evict({ generation, index });
    this.cache ??= new ObjectCache(CACHE_BYTES, (opened, at) => new SimObject(this, null, opened, at));
    return this.cache.object(generation, index);
  }

  evict({ generation, index }: ObjectName): void {
    this.cache?.forget(generation, index);
  }

  dropCache(): void {
    this.cache = null;
  }

  writeBlock(generation: Generation, index: number, bytes: Uint8Array): Promise<void> {
    const name = `${generation}/${index}`;
    return this.promise(() => {
      const error = this.fault('write');
      if (error) throw error;
      if (this.disk.objects.has(name)) throw objectExists(generation, index);
      const file = new SimFile();
      file.write(0, bytes);
      // The block is durable when it is acknowledged.
      file.capture()();
      this.disk.objects.set(name, file);
    });
  }

  restoreBlock(name: ObjectName, bytes: Uint8Array): Promise<void> {
    return this.promise(() => {
      const file = new SimFile();
      file.write(0, bytes);
      file.capture()();
      this.disk.objects.set(`${name.generation}/${name.index}`, file);
      this.evict(name);
    });
  }

  readPage(generation: Generation, sequence: number): Promise<Uint8Array> {
    return this.promise(() => {
      const error = this.fault('read');
      if (error) throw error;
      const page = this.disk.pages.get(`${generation}/${sequence}`);
      if (page === undefined) throw pageMissing(generation, sequence);
      return page.bytes();
    });
  }

  readHeader(volume: VolumeId): Promise<Uint8Array | null> {
    return this.promise(() => this.trusted(volume)?.[1].header?.slice() ?? null);
  }

  readLog(volume: VolumeId): Promise<VolumeLog | null> {
    return this.promise(() => {
      const [epoch, log] = this.trusted(volume) ?? [0, null];
      if (log === null) return null;
      settleLog(log);
      const segments = Array.from(log.segments, ([number, file]) => ({ number, bytes: file.bytes() }));
      return { epoch: epoch as Epoch, header: log.header?.slice() ?? null, segments };
    });
  }

  async *list(kind: CollectedKind, wanted: (generation: Generation) => boolean): AsyncIterable<readonly ObjectName[]> {
    const names = [...this.named(kind).keys()].map(nameOf).filter(({ generation }) => wanted(generation));
    // Small batches, so that other operations interleave.
    for (let at = 0; at < names.length; at += 3) yield await this.promise(() => names.slice(at, at + 3));
  }

  async *listLogs(): AsyncIterable<readonly VolumeId[]> {
    yield await this.promise(() => [...this.disk.logs.keys()]);
  }

  remove(kind: CollectedKind, names: readonly ObjectName[]): Promise<RemovalResult> {
    return this.promise(() => {
      let count = 0;
      for (const { generation, index } of names) if (this.named(kind).delete(`${generation}/${index}`)) count++;
      return { count, bytes: count * SECTOR };
    });
  }

  closeIdle(): void {
    // Nothing is kept open.
  }

  private named(kind: CollectedKind): Map<string, SimFile> {
    return kind === 'object' ? this.disk.objects : this.disk.pages;
  }

  /** Returns the log that the next owner continues from. */
  private trusted(volume: VolumeId): [number, SimLog] | undefined {
    return [...(this.disk.logs.get(volume) ?? [])]
      .sort(([a], [b]) => b - a)
      .find(([, log]) => log.settled || log.boot === this.disk.boot);
  }

  removeLog(volume: VolumeId): Promise<void> {
    const { logs, slots } = this.disk;
    return this.promise(() => {
      logs.delete(volume);
      slots?.get(volume)?.objects.clear();
      slots?.delete(volume);
    });
  }

  objectExists({ generation, index }: ObjectName): Promise<boolean> {
    return this.promise(() => this.disk.objects.has(`${generation}/${index}`));
  }

  status(): Promise<StoreStatus> {
    return Promise.resolve({ kind: 'file', location: 'simulated', usedBytes: 0, availableBytes: null });
  }

  async close(): Promise<void> {}
}

function nameOf(text: string): ObjectName {
  const [generation, index] = text.split('/').map(Number) as [Generation, number];
  return { generation, index };
}

/** Returns the same storage, whose stores are encrypted. */
export function encryptedBackend(backend: StorageBackend): StorageBackend {
  return overriding(backend, { open: (seed) => encryptInPlace(backend.open(seed)) });
}

export function simulatedBackend(fence: Fence, hasSlots = false): StorageBackend {
  const disk = hasSlots ? new SimDisk('guard', true, true) : new SimDisk(fence);
  return {
    get boot() {
      return disk.boot;
    },
    get operations() {
      return disk.operations;
    },
    open: (seed) => new SimStore(disk, seed),
    hasHeader: (volume) => disk.hasHeader(volume),
    counts: disk.counts,
    losesWrites: false,
    writeBack(prng) {
      disk.writeBack(prng);
      return false;
    },
    losePower: (prng) => disk.losePower(prng),
  };
}
