/**
 * The file driver: a store in a directory. On a single host, writes go to the page cache, so they survive a daemon
 * crash, and `sync` makes them survive a power failure. If several hosts share the directory, writes go through to the
 * server's disk (`shared-files.ts`).
 */
import { readFile } from 'node:fs/promises';
import {
  ArchipelagoError,
  CoalescedRuns,
  type Epoch,
  type Generation,
  isSystemError,
  type PinnedDirectory,
  Semaphore,
  silentLog,
  Turns,
  type VolumeId,
} from '../../base/index.ts';
import { pageMissing, storeClosed } from '../errors.ts';
import type { SpaceMeter } from '../space-meter.ts';
import type {
  BlockObject,
  BlockStore,
  CollectedKind,
  IndexReserve,
  ListingCursor,
  NodeStore,
  ObjectHold,
  ObjectName,
  RemovalResult,
  StoreStatus,
  Takeover,
  VolumeLog,
} from '../store.ts';
import { UploadGate } from '../upload-gate.ts';
import { objectPath, pagePath, VOLUMES, volumePath } from './layout.ts';
import { isDisplaced, listLogNames, listNames, removeNames } from './listing.ts';
import { sealLog } from './log/seal.ts';
import { readLogDurably } from './log/settling.ts';
import { type TakenLog, takeLogOver } from './log/takeover.ts';
import { noSpaceForTakeover } from './log/takeover-space.ts';
import { inlineLogTasks } from './log/tasks.ts';
import { LogThread } from './log/thread.ts';
import { defaultDescriptorLimit, syncfsReportsErrors } from './objects/descriptor-limits.ts';
import { ImmutableObjects } from './objects/immutable-objects.ts';
import { RecordedLengths } from './objects/recorded-lengths.ts';
import { restoreBlock } from './objects/restore-block.ts';
import { WholeBlocks } from './objects/whole-blocks.ts';
import type { FileStoreParts, SpaceParts } from './parts.ts';
import { keepIfOnStore, type StorePlace } from './pin.ts';
import { PageReads } from './reads/page-reads.ts';
import { pooledReads, TimedReads } from './reads/small-reads.ts';
import { filesFor } from './reserve/files.ts';
import type { Reserve, ReserveUse } from './reserve/reserve.ts';
import type { SmallTransfers } from './small-transfers.ts';
import { fileSpaceMeter } from './space-meter.ts';
import { Ext4Warnings } from './sync/ext4-warnings.ts';
import { HeldObjects } from './sync/held-objects.ts';
import { defaultSyncLimits } from './sync/slots.ts';
import { FileSystemSyncs, SYNCS } from './sync/syncfs.ts';
import { UnsyncedFiles } from './sync/unsynced-files.ts';
import { withBriefCalls } from './system/brief-calls.ts';
import { DescriptorCache } from './system/descriptors.ts';
import { syncDirectory } from './system/durability.ts';
import { type FileSystem, systemFiles } from './system/file-system.ts';
import { nfsFiles } from './system/nfs-files.ts';
import { isDead, type OwnerProcess, thisProcess } from './system/owner-process.ts';
import { padsFiles } from './system/padding.ts';
import { completingInPlace, pinnedFiles } from './system/pinned-files.ts';
import { onServer } from './system/shared-files.ts';
import { StallBackoff } from './system/stall-backoff.ts';
import { canSyncfsByDescriptor, requireSyncPrograms } from './system/syncfs-command.ts';
import { FileVolumeStore, type VolumeStoreObserver } from './volume-store.ts';

/** Up to this size, a transfer to or from the page cache is not worth a round trip through libuv's thread pool. */
const SMALL_BYTES = 65_536;
const SLOW_WRITE_MS = 4;
const BACK_OFF_MS = 50;
/** The minimum limit on unsynced objects, however low the descriptor limit is. */
const MIN_UNSYNCED_LIMIT = 4;
/** The limit on unsynced objects if they need no descriptor. It bounds the memory for their state. */
const MAX_UNSYNCED = 262_144;

export interface FileStoreOptions extends StorePlace, SmallTransfers {
  /** The maximum number of idle objects that are kept open. The default follows the open-file limit. */
  readonly maxDescriptors?: number;
  /** The number of unsynced objects at which writes to other objects wait. */
  readonly maxUnsynced?: number;
  /** Whether unsynced objects may be closed. By default only with `takeovers`, where syncfs(2) reports errors. */
  readonly closesUnsynced?: boolean;
  /**
   * A descriptor on the directory's file system that is older than this process. It receives the write-back errors of
   * the data that earlier processes have left. The store closes it.
   */
  readonly errorDescriptor?: number | undefined;
  /** The scheduler of this process's takeovers. */
  readonly takeovers?: Turns;
  /** Starts the thread of `log/thread.ts` even without `takeovers`. With `files` there is never one. */
  readonly usesLogThread?: boolean;
  /** The number of files that a volume syncs concurrently. The default follows the size of libuv's thread pool. */
  readonly syncParallelism?: number;
  /** The same for all volumes together. */
  readonly syncSlots?: number;
  /**
   * Set by nodes. `maintain` creates and restores the reserve (`reserve.ts`); `use` leaves that to other processes.
   * Both refuse uploads early.
   */
  readonly reserve?: 'maintain' | 'use';
  /** False for a process that no guest waits for, and that may therefore block briefly. */
  readonly servesGuests?: boolean;
  /** True if the event loop must not wait for a local disk either. That needs the thread of `log/thread.ts`. */
  readonly neverBlocks?: boolean;
  /** An override for tests. */
  readonly bootId?: string;
}

/** The store's dependencies on the host, which the simulator replaces. */
export interface StoreHost {
  readonly bootId: string;
  readonly files: FileSystem;
  readonly process: OwnerProcess;
  readonly isDead: (owner: OwnerProcess) => boolean;
  readonly pin?: PinnedDirectory | undefined;
  readonly isNfs?: boolean;
  readonly padsFiles?: boolean;
  readonly space?: SpaceParts;
  readonly warnings?: Ext4Warnings | undefined;
}

export async function openFileStore(
  options: FileStoreOptions,
  pin: PinnedDirectory | undefined,
  reserve: Reserve | null,
  isNfs: boolean,
): Promise<BlockStore & Pick<NodeStore, 'checkAccess'>> {
  const { directory, sharedDirectory, localFiles = systemFiles } = options;
  const isShared = sharedDirectory === true;
  const plain = completingInPlace(pinnedFiles(isNfs ? nfsFiles : localFiles, pin), pin);
  const system = options.servesGuests === false && !isShared ? withBriefCalls(plain, options.clock) : plain;
  const viewFor = (use: ReserveUse): FileSystem => {
    const files = filesFor(use, system, reserve, isShared || options.neverBlocks === true);
    return options.files ?? (isShared ? onServer(files) : files);
  };
  const files = viewFor('log');
  const space = { reserve, dataFiles: viewFor('data'), fenceFiles: viewFor('fence'), pageFiles: viewFor('page') };
  if (options.reserve === 'maintain') await reserve?.maintain();
  const bootId = options.bootId ?? (await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim();
  const process = thisProcess(bootId);
  const place = { directory, bootId, process, isShared, isAlone: sharedDirectory === false, isNfs };
  const hasThread = (options.takeovers !== undefined || options.usesLogThread) && pin !== undefined;
  const thread = hasThread ? await LogThread.start({ ...place, pin: { name: pin.name, path: pin.path } }) : null;
  const mount = files.mountOf(directory);
  const closesUnsynced =
    options.closesUnsynced ??
    (options.takeovers !== undefined && syncfsReportsErrors(mount) && (await canSyncfsByDescriptor()));
  const warnings = sharedDirectory ? undefined : new Ext4Warnings(files, `${directory}/${SYNCS}`, bootId, mount);
  const host: StoreHost = {
    bootId,
    files,
    pin,
    isNfs,
    padsFiles: !isShared && (await padsFiles(files, directory)),
    space,
    warnings,
    process,
    isDead: (owner) => isDead(owner, process),
  };
  const errorDescriptor = pin ? keepIfOnStore(options.errorDescriptor, pin) : options.errorDescriptor;
  const parts = assembleParts({ ...options, closesUnsynced, errorDescriptor }, host, thread);
  await parts.fileSystemSyncs.countWarnings().catch((error: unknown) => {
    parts.log.warn({ error }, 'recording earlier write-back errors failed; the next sync of the file system retries');
  });
  return new FileStore(thread, parts, new RecordedLengths(parts));
}

/**
 * Creates the store for a directory that has been prepared.
 * @public Simulated processes open their stores with it.
 */
export function storeIn(options: Omit<FileStoreOptions, 'bootId' | 'files'>, host: StoreHost): BlockStore {
  return new FileStore(null, assembleParts(options, host, null));
}

function assembleParts(
  options: Omit<FileStoreOptions, 'bootId' | 'files'>,
  host: StoreHost,
  thread: LogThread | null,
): FileStoreParts {
  const { perVolume, total } = defaultSyncLimits();
  const { directory, clock, sharedDirectory, syncParallelism = perVolume, syncSlots = total } = options;
  const isShared = sharedDirectory === true;
  const mayBlock = !isShared && options.neverBlocks !== true;
  const closesUnsynced = options.closesUnsynced === true && !isShared;
  const servesVolumes = options.takeovers !== undefined;
  const descriptors = new DescriptorCache(options.maxDescriptors ?? defaultDescriptorLimit(servesVolumes));
  const { maxUnsynced = closesUnsynced ? MAX_UNSYNCED : Math.max(MIN_UNSYNCED_LIMIT, descriptors.limit / 2) } = options;
  const { files, space = { reserve: null, dataFiles: files, fenceFiles: files, pageFiles: files } } = host;
  const { errorDescriptor } = options;
  const logParts = { ...host, directory, isShared, isAlone: sharedDirectory === false };
  return {
    ...logParts,
    ...space,
    clock,
    mayBlock,
    runLogTask: !mayBlock && thread !== null ? thread.run : inlineLogTasks(logParts),
    smallBytes: isShared ? -1 : SMALL_BYTES,
    smallReads: options.smallReads ?? (mayBlock ? new TimedReads(files, clock) : pooledReads(files)),
    writeThread: options.writeThread,
    log: options.log ?? silentLog,
    descriptors,
    unsynced: new UnsyncedFiles({ limit: maxUnsynced, parallelism: syncParallelism, descriptors, closesUnsynced }),
    held: new HeldObjects({ directory, files, descriptors, closesUnsynced }),
    fileSystemSyncs: new FileSystemSyncs({ ...host, directory, clock, errorDescriptor, isShared, mayBlock }),
    syncParallelism,
    syncSlots: new Semaphore(syncSlots),
    backoff: new StallBackoff(SLOW_WRITE_MS, BACK_OFF_MS, host.pin),
    takeovers: options.takeovers ?? new Turns(),
    fencesByLink: isShared && host.isNfs === true,
    padsFiles: host.padsFiles === true,
    features: { sharesExtents: true },
  };
}

class FileStore implements BlockStore, VolumeStoreObserver {
  readonly kind = 'file';
  readonly uploads?: UploadGate;
  readonly indexReserve?: IndexReserve;
  readonly meter: SpaceMeter;
  /** A simulated disk has none. */
  readonly lengths?: RecordedLengths;
  private readonly parts: FileStoreParts;
  private readonly thread: LogThread | null;
  private readonly readers: ImmutableObjects;
  private readonly wholeBlocks: WholeBlocks;
  private readonly pageReads: PageReads;
  private readonly volumes = new Set<FileVolumeStore>();
  private readonly takingOver = new Set<Promise<Takeover>>();
  /** The background settling of takeovers, which continues after the volume store has been closed. */
  private readonly settling = new Set<Promise<unknown>>();
  private readonly removalSyncs = new CoalescedRuns(() =>
    syncDirectory(this.parts.files, `${this.parts.directory}/${VOLUMES}`),
  );
  private isClosing = false;

  constructor(thread: LogThread | null, parts: FileStoreParts, lengths?: RecordedLengths) {
    if (lengths !== undefined) this.lengths = lengths;
    this.thread = thread;
    this.parts = parts;
    this.readers = new ImmutableObjects(parts, lengths);
    this.wholeBlocks = new WholeBlocks(parts);
    this.pageReads = new PageReads(parts);
    this.meter = fileSpaceMeter(parts);
    const { reserve, clock } = parts;
    if (reserve === null) return;
    this.uploads = new UploadGate({ measure: () => reserve.space(), lagMs: 0, clock });
    this.indexReserve = reserve;
  }

  async takeOver(volume: VolumeId, epoch: Epoch, clean: boolean): Promise<Takeover> {
    if (this.isClosing) throw storeClosed(`the store in ${this.parts.directory}`);
    const taking = this.take(volume, epoch, clean);
    this.takingOver.add(taking);
    return taking.finally(() => this.takingOver.delete(taking));
  }

  private async take(volume: VolumeId, epoch: Epoch, clean: boolean): Promise<Takeover> {
    const { parts, thread } = this;
    // A volume store that closes while the thread is reading may have appended beyond what was read.
    const wasOpen = !clean && this.isOpen(volume);
    const taken =
      thread === null
        ? takeLogOver(parts, volume, epoch, clean)
        : await parts.takeovers.offload(thread.run('takeLogOver', volume, epoch, clean));
    const quiet = clean || this.isQuiet(taken.predecessor, wasOpen || this.isOpen(volume));
    const store = new FileVolumeStore(this.parts, volume, epoch, taken, this);
    this.volumes.add(store);
    this.settling.add(store.settled);
    void store.settled.finally(() => this.settling.delete(store.settled));
    const { header, segments, isCacheLost, lost } = taken;
    // If the objects with lost writes are unknown, the takeover is not quiet, so that every candidate gets fenced. The
    // exception is a log that was already under this epoch.
    const from = taken.predecessor?.epoch ?? null;
    const isKnown = lost?.objects !== null || from === epoch;
    return { store, header, segments, from, quiet: quiet && isKnown, isCacheLost, lost };
  }

  sealLog(volume: VolumeId, below: Epoch): Promise<void> {
    return sealLog(this.parts, volume, below);
  }

  async expectTakeoverSpace(volume: VolumeId): Promise<void> {
    const { reserve } = this.parts;
    if (!reserve?.isTight) return;
    const neededBytes = await this.parts.runLogTask('takeoverBytes', volume);
    if (!(await reserve.fitsTakeover(neededBytes))) throw noSpaceForTakeover(neededBytes);
  }

  /** This store tracks the operations of its own owners, but not those of another store in the same process. */
  private isQuiet(predecessor: TakenLog['predecessor'], isOpenHere: boolean): boolean {
    if (predecessor === null || predecessor.isDead) return true;
    return predecessor.process?.store === this.parts.process.store && !isOpenHere;
  }

  private isOpen(volume: VolumeId): boolean {
    for (const store of this.volumes) if (store.volume === volume) return true;
    return false;
  }

  immutableObject(generation: Generation, index: number): BlockObject {
    return this.readers.handle(generation, index);
  }

  evict(name: ObjectName): void {
    this.readers.forget(name);
  }

  evictAll(): void {
    this.readers.forgetAll();
  }

  async restoreBlock(name: ObjectName, bytes: Uint8Array): Promise<void> {
    // The caller may have left out trailing zeros, without which the file would count as truncated.
    const length = this.lengths === undefined ? 0 : await this.lengths.lengthOf(name);
    const padded = length > bytes.byteLength ? Buffer.concat([bytes], length) : bytes;
    await restoreBlock(this.parts.dataFiles, this.parts.directory, name, padded);
    this.evict(name);
  }

  writeBlock(generation: Generation, index: number, bytes: Uint8Array): Promise<void> {
    const write = () => this.wholeBlocks.write(generation, index, bytes);
    const undo = () =>
      this.parts.files.promises.rm(objectPath(this.parts.directory, generation, index), { force: true });
    return this.uploads?.write(bytes.byteLength, write, undo) ?? write();
  }

  async readPage(generation: Generation, sequence: number): Promise<Uint8Array> {
    const path = pagePath(this.parts.directory, generation, sequence);
    try {
      return await this.pageReads.read(path);
    } catch (error) {
      if (isSystemError(error, 'ENOENT')) throw pageMissing(generation, sequence);
      throw ArchipelagoError.from(error, `reading ${path}`);
    }
  }

  readHeader(volume: VolumeId): Promise<Uint8Array | null> {
    return this.parts.runLogTask('readNewestHeader', volume);
  }

  readLog(volume: VolumeId): Promise<VolumeLog | null> {
    return readLogDurably(this.parts, volume);
  }

  list(
    kind: CollectedKind,
    wanted: (generation: Generation) => boolean,
    cursor?: ListingCursor,
  ): AsyncIterable<readonly ObjectName[]> {
    return listNames(this.parts.files, this.parts.directory, kind, wanted, cursor);
  }

  listLogs(): AsyncIterable<readonly VolumeId[]> {
    return listLogNames(this.parts.files, this.parts.directory);
  }

  async remove(kind: CollectedKind, names: readonly ObjectName[]): Promise<RemovalResult> {
    const removed = await removeNames(this.parts.files, this.parts.directory, kind, names);
    if (kind === 'object') for (const name of names) this.readers.forget(name);
    if (kind === 'object' && this.lengths !== undefined)
      for (const generation of new Set(names.map((name) => name.generation)))
        await this.lengths.removeIfUnused(generation);
    // Restore the reserve before another program takes the space.
    if (this.parts.reserve?.isTight) await this.parts.reserve.restore(removed.bytes);
    return removed;
  }

  hold(names: Iterable<ObjectName>): ObjectHold {
    return this.parts.held.hold(this.parts.isShared ? [] : names);
  }

  closeIdle(): void {
    this.parts.descriptors.closeIdle();
  }

  async removeLog(volume: VolumeId): Promise<void> {
    const { directory, files, isShared, runLogTask } = this.parts;
    const path = volumePath(directory, volume);
    // A takeover that has not settled would put a file into the directory that is being emptied, and that cannot be
    // removed then.
    await Promise.allSettled(this.takingOver);
    await Promise.all(this.settling);
    try {
      // Through libuv's thread pool, this takes thirty calls for a log.
      if (this.thread === null && !isShared) await files.promises.rm(path, { recursive: true, force: true });
      else await (this.thread?.run ?? runLogTask)('removeLogs', path);
      await this.removalSyncs.run();
    } catch (error) {
      throw ArchipelagoError.from(error, `removing ${path}`);
    }
  }

  async objectExists(name: ObjectName): Promise<boolean> {
    const path = objectPath(this.parts.directory, name.generation, name.index);
    try {
      await this.parts.files.promises.stat(path);
      return true;
    } catch (error) {
      if (isSystemError(error, 'ENOENT')) return false;
      throw ArchipelagoError.from(error, `looking up ${path}`);
    }
  }

  isDisplaced(name: ObjectName, volume: VolumeId): Promise<boolean> {
    return isDisplaced(this.parts.files, this.parts.directory, name, volume);
  }

  async status(): Promise<StoreStatus> {
    const { directory, files, reserve } = this.parts;
    try {
      if (reserve !== null) {
        const { usedBytes, availableBytes } = await reserve.space();
        return { kind: this.kind, location: directory, usedBytes, availableBytes };
      }
      const { bsize, blocks, bfree, bavail } = await files.promises.statfs(directory);
      return {
        kind: this.kind,
        location: directory,
        usedBytes: (blocks - bfree) * bsize,
        availableBytes: bavail * bsize,
      };
    } catch (error) {
      throw ArchipelagoError.from(error, `reading the free space of ${directory}`);
    }
  }

  async reserveBytes(): Promise<number> {
    const { directory, reserve } = this.parts;
    try {
      return (await reserve?.allocatedBytes()) ?? 0;
    } catch (error) {
      throw ArchipelagoError.from(error, `measuring the reserve of ${directory}`);
    }
  }

  /** See `NodeStore.checkAccess`. */
  async checkAccess(): Promise<void> {
    const { isShared, fileSystemSyncs } = this.parts;
    if (!isShared) await requireSyncPrograms();
    if (fileSystemSyncs.obstacle !== null) throw fileSystemSyncs.obstacle;
  }

  async close(): Promise<void> {
    this.isClosing = true;
    this.parts.pin?.release();
    await Promise.allSettled(this.takingOver);
    await Promise.all(Array.from(this.volumes, (volume) => volume.close()));
    await Promise.all(this.settling);
    if (this.lengths !== undefined) await this.lengths.close();
    await this.thread?.end();
    await this.readers.close();
    this.parts.fileSystemSyncs.close();
    await this.parts.reserve?.close();
    await this.parts.pin?.close();
  }

  objectRemoved(name: ObjectName): void {
    this.readers.forget(name);
  }

  closed(volume: FileVolumeStore): void {
    this.volumes.delete(volume);
  }
}
