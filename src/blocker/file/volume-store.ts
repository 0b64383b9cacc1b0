/** The `VolumeStore` of the file driver: an owner's objects, pages and log under one epoch. */
import { constants } from 'node:fs';
import { dirname } from 'node:path';
import {
  ArchipelagoError,
  assert,
  CoalescedRuns,
  type Epoch,
  forEachBounded,
  type Generation,
  hex16,
  SerialQueue,
  type VolumeId,
} from '../../base/index.ts';
import { storeClosed, volumeText } from '../errors.ts';
import { ObjectNames } from '../object-names.ts';
import type { ObjectName, StoreWaiter, UnsyncedWatch, VolumeStore, WritableBlockObject } from '../store.ts';
import { storeCall } from '../store-call.ts';
import { storeFull } from '../upload-gate.ts';
import { closeFile, openFile, syncData, syncDirectory, writeDurably } from './durability.ts';
import type { FileSystem } from './file-system.ts';
import { Journal, type JournalOwner } from './journal.ts';
import { BLOCKS, HEADER, NEW_HEADER, PAGES, pagePath, UNSYNCED, volumePath } from './layout.ts';
import { encodeLostWrites, LOST, type LostWrites } from './lost-writes.ts';
import type { ObjectFile, ObjectOwner } from './object-file.ts';
import { ObjectTable } from './object-table.ts';
import type { FileStoreParts } from './parts.ts';
import { closeKept, PendingSync, syncAndClose, syncPending } from './pending-sync.ts';
import { RecentFailedSyncs } from './recent-failed-syncs.ts';
import { discardCopy, settle } from './settling.ts';
import { checkFenceOnServer } from './shared-fence.ts';
import { recordCache, recordFailures, recordOwner, successor, type TakenLog } from './takeover.ts';
import { writeAll, writeWholeSync } from './transfer.ts';

/**
 * A log is settled as soon as an operation needs it to be durable. Otherwise settling starts this long after the
 * takeover, and yields to the takeovers of other volumes: the first guest I/O follows immediately, and a syncing file
 * system stalls writers.
 */
const SETTLE_AFTER_MS = 50;
/** The number of pages per sync that are written synchronously. */
const PAGES_AT_ONCE = 8;
/** The number of pages that stay open until the next sync. Further pages are synced immediately. */
const PAGES_OPEN = 64;
const NEW_PAGE = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC;

/** The callbacks of the store that a volume store belongs to. */
export interface VolumeStoreObserver {
  /** Invalidates readers of an object that was removed or replaced by another file. */
  objectRemoved(name: ObjectName): void;
  closed(volume: FileVolumeStore): void;
}

export class FileVolumeStore implements VolumeStore, ObjectOwner, JournalOwner {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly parts: FileStoreParts;
  readonly openFlags = constants.O_RDWR;
  readonly logDirectory: string;
  failure: ArchipelagoError | null = null;
  syncFailure: ArchipelagoError | null = null;
  keepsUnsyncedOpen = false;
  private readonly objects: ObjectTable;
  private readonly journal: Journal;
  private readonly rounds: CoalescedRuns;
  private readonly failedSyncs: RecentFailedSyncs;
  private readonly observer: VolumeStoreObserver;
  private pending = new PendingSync();
  /** True if a caller of the next sync needs the journal to be durable too. */
  private isJournalDue = false;
  /** The batch of the running sync, which counts as unsynced until that sync completes. */
  private syncing: PendingSync | null = null;
  /** Resolves to null once this epoch's log is durable, or to the error that prevented that. */
  readonly settled: Promise<ArchipelagoError | null>;
  /**
   * The logs that settling removes. Null once their removal has started; until then `abandon` can undo the takeover.
   */
  private leftovers: readonly string[] | null;
  private readonly isCopy: boolean;
  private settleNow: () => void = () => undefined;
  /** Resolves when the data that a dead owner left unsynced is durable. Null if there is no such data. */
  private inherited: Promise<unknown> | null;
  /** The number of failed syncfs calls at the time when this log and its objects were last fully durable. */
  private knownFailures: number;
  private readonly adoptedFailures: number;
  /** The lost writes that a previous owner recorded, until they have been copied. */
  private lost: LostWrites | null;
  /** True while the log has the `unsynced` marker, which makes the next owner sync the whole file system. */
  private hasUnsyncedMarker: boolean;
  /** The objects that became unsynced since the watch last took them. */
  private unsyncedWatch: Set<ObjectName> | null = null;
  private pageWrites = 0;
  private newMount: string | null;
  /** The generation whose page directory is known to exist. */
  private pagesOf: Generation | null = null;
  /** Header writes are serialized, because they share a temporary name. */
  private readonly headerWrites = new SerialQueue();
  private closing: Promise<void> | null = null;
  private inFlight = 0;
  private whenIdle: (() => void) | null = null;
  /**
   * The objects that were unsynced at any failure. A later failure rewrites the `lost` file, and by then the batch of
   * the failed sync is gone.
   */
  private readonly lostObjects = new ObjectNames();

  constructor(parts: FileStoreParts, volume: VolumeId, epoch: Epoch, log: TakenLog, observer: VolumeStoreObserver) {
    this.parts = parts;
    this.volume = volume;
    this.epoch = epoch;
    this.logDirectory = log.logDirectory;
    this.observer = observer;
    this.objects = new ObjectTable(this);
    this.journal = new Journal(
      this,
      log.segments.map(({ number, bytes }) => [number, bytes.byteLength]),
    );
    this.rounds = new CoalescedRuns(() => this.syncRound());
    this.failedSyncs = new RecentFailedSyncs(parts);
    this.hasUnsyncedMarker = log.unsynced;
    this.knownFailures = log.knownFailures;
    this.adoptedFailures = log.adoptedFailures;
    this.lost = log.lost;
    this.newMount = log.newMount;
    const due = new Promise<void>((resolve) => {
      const timer = parts.clock.setTimer(SETTLE_AFTER_MS, () => void parts.takeovers.whenIdle().then(resolve));
      this.settleNow = () => {
        timer.cancel();
        resolve();
      };
    });
    // Do not capture the whole log: its journal would stay in memory as long as the volume is open.
    const { logDirectory, copies } = log;
    this.leftovers = log.leftovers;
    this.isCopy = log.isCopy;
    const settling = due.then(() => {
      const leftovers = this.leftovers ?? [];
      if (leftovers.length > 0) this.leftovers = null;
      return settle(parts, { logDirectory, leftovers, copies });
    });
    this.settled = settling.then(
      () => null,
      (error: unknown) => {
        const failure = this.logError(error, 'settling');
        // The kernel has reported the error to us, and will not report it to any other process.
        if (failure.code !== 'stale-epoch') this.recordLostWrites();
        return failure;
      },
    );
    // Start early, so that the first flush waits less, but not while a guest waits for the takeover: spawning a process
    // takes milliseconds. Any error is kept for that flush.
    const syncAll = () => parts.fileSystemSyncs.cover(this.knownFailures).catch((error: unknown) => error);
    this.inherited = log.unsynced ? this.settled.then(syncAll) : null;
  }

  object(generation: Generation, index: number): WritableBlockObject {
    return this.objects.handle(generation, index);
  }

  appendJournal(segment: number, position: number, bytes: Uint8Array, waiter: StoreWaiter): boolean {
    return this.journal.append(segment, position, bytes, waiter);
  }

  dropSegments(segment: number): Promise<void> {
    return this.during(() => this.journal.drop(segment));
  }

  writeHeader(bytes: Uint8Array, after?: Promise<void>): Promise<void> {
    return this.headerWrites.run(() => this.during(() => this.replaceHeader(bytes, after)));
  }

  private async replaceHeader(bytes: Uint8Array, after: Promise<void> | undefined): Promise<void> {
    const { files } = this.parts;
    const temporary = `${this.logDirectory}/${NEW_HEADER}`;
    await this.logSettled();
    try {
      await writeDurably(files, temporary, bytes, (fd) => this.orFail(syncData(files, fd), `syncing ${temporary}`));
    } catch (error) {
      throw this.logError(error, 'writing the header');
    }
    await after;
    try {
      await files.promises.rename(temporary, `${this.logDirectory}/${HEADER}`);
    } catch (error) {
      const refusal = this.logError(error, 'replacing the header');
      // The rename may have succeeded anyway. The header would then refer to pages that a retry would overwrite.
      throw refusal.code === 'io-error' ? this.fail(error, 'replacing the header') : refusal;
    }
    await this.orFail(syncDirectory(files, this.logDirectory), `syncing ${this.logDirectory}`);
  }

  async expectFreeSpace(): Promise<void> {
    if ((await this.parts.reserve?.space())?.availableBytes === 0) throw storeFull();
  }

  writePage(generation: Generation, sequence: number, bytes: Uint8Array): Promise<void> {
    return this.during(async () => {
      this.pageWrites++;
      try {
        this.markUnsynced();
        const path = pagePath(this.parts.directory, generation, sequence);
        const fd =
          this.writePageNow(generation, path, bytes) ?? (await writePageFile(this.parts.pageFiles, path, bytes));
        this.pending.addGeneration(`${this.parts.directory}/${PAGES}`, generation);
        if (this.pending.pages.length < PAGES_OPEN) this.pending.pages.push(fd);
        else await this.orFail(syncAndClose(this.parts.files, fd), `syncing ${path}`);
      } finally {
        this.pageWrites--;
      }
    });
  }

  /**
   * Writes a page synchronously, or returns null. A snapshot point has few pages and a guest's next write may wait for
   * it, so they bypass libuv's thread pool. A large checkpoint is not urgent.
   */
  private writePageNow(generation: Generation, path: string, bytes: Uint8Array): number | null {
    const { clock, pageFiles: files, isShared, backoff: pace } = this.parts;
    const startedMs = clock.nowMs();
    if (isShared || this.pending.pages.length >= PAGES_AT_ONCE || pace.isSlow(startedMs)) return null;
    let fd: number | null = null;
    try {
      if (this.pagesOf !== generation) files.mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      this.pagesOf = generation;
      fd = files.openSync(path, NEW_PAGE, 0o600);
      writeWholeSync(files, fd, bytes, bytes.byteLength, 0);
    } catch {
      // The asynchronous path retries and reports the error.
      if (fd !== null) void closeFile(files, fd);
      return null;
    }
    pace.took(startedMs, clock.nowMs());
    return fd;
  }

  /**
   * Costs one fdatasync per object and page written since the last sync, one fsync per directory with new entries, and
   * one for the journal, with up to `syncParallelism` in flight. Calls during a sync share the next one.
   */
  sync(): Promise<void> {
    this.isJournalDue = true;
    return this.syncObjects();
  }

  syncObjects(): Promise<void> {
    return this.during(() => this.rounds.run());
  }

  syncJournal(): Promise<void> {
    return this.during(async () => {
      await this.logSettled();
      try {
        await this.journal.sync();
      } catch (error) {
        throw this.fail(error, 'syncing the journal');
      }
    });
  }

  private async syncRound(): Promise<void> {
    await this.logSettled();
    if (this.failure !== null) throw this.failure;
    const failures = this.failedSyncs.read();
    // The markers describe the whole log, so they may change only after a sync that includes the journal.
    const changesMarkers = failures > this.knownFailures || this.lost !== null || this.hasUnsyncedMarker;
    const includesJournal = this.isJournalDue || changesMarkers;
    this.isJournalDue = false;
    const batch = this.pending;
    const objects = [...batch.objects];
    this.pending = new PendingSync();
    this.syncing = batch;
    for (const file of objects) file.beginSync();
    try {
      if (this.inherited !== null) await this.syncInherited();
      if (this.lost !== null) await this.copyLost();
      const syncBatch = () => syncPending(this.parts, batch, this.knownFailures);
      if (!includesJournal || this.journal.isDurable) await syncBatch();
      // Sync both concurrently: a record is not valid before its sync marker, which is appended once both are durable.
      else await forEachBounded([syncBatch, () => this.journal.sync()], 2, (sync) => sync());
      if (includesJournal) this.updateMarkers(failures);
    } catch (error) {
      throw this.fail(error, 'syncing');
    } finally {
      this.syncing = null;
      closeKept(this.parts.files, batch);
      for (const file of objects) file.endSync();
    }
  }

  /** Waits until the log has settled. Nothing in a log is durable while a power failure could lose the log itself. */
  async logSettled(): Promise<void> {
    this.settleNow();
    const error = await this.settled;
    if (error === null) return;
    throw error.code === 'stale-epoch' ? error : this.fail(error, 'settling');
  }

  private async syncInherited(): Promise<void> {
    const error = await this.inherited;
    if (error !== undefined) throw error;
    this.inherited = null;
  }

  /**
   * Fences the objects whose write-back failed under a previous owner, which copies their readable data to new files.
   */
  private async copyLost(): Promise<void> {
    for (const { generation, index } of this.lost?.objects ?? []) {
      const object = this.objects.handle(generation, index);
      try {
        await storeCall((waiter) => object.fence(waiter));
      } catch (error) {
        // The object has been removed since.
        if (!(error instanceof ArchipelagoError && error.code === 'not-found')) throw error;
      } finally {
        object.release();
      }
    }
  }

  /** Marks the log for an owner that takes over before the next sync: `unsynced` does not list all unsynced data. */
  private markUnsynced(): void {
    if (this.hasUnsyncedMarker) return;
    try {
      this.parts.files.writeFileSync(`${this.logDirectory}/${UNSYNCED}`, '', { mode: 0o600 });
    } catch (error) {
      throw this.logError(error, 'writing the unsynced marker');
    }
    this.hasUnsyncedMarker = true;
  }

  /**
   * Updates the markers after a successful sync, which covers everything that existed at `failures` failed syncfs
   * calls.
   */
  private updateMarkers(failures: number): void {
    const { files } = this.parts;
    if (failures > this.knownFailures) recordFailures(files, this.logDirectory, failures);
    this.knownFailures = Math.max(this.knownFailures, failures);
    if (this.lost !== null) files.rmSync(`${this.logDirectory}/${LOST}`, { force: true });
    this.lost = null;
    if (!this.hasUnsyncedMarker || this.pageWrites > 0 || this.pending.pages.length > 0) return;
    files.rmSync(`${this.logDirectory}/${UNSYNCED}`, { force: true });
    this.hasUnsyncedMarker = false;
  }

  unsynced(): ObjectName[] {
    const names = new ObjectNames();
    for (const name of this.namesOfUnsynced()) names.add(name);
    return Array.from(names, ({ generation, index }) => ({ generation, index }));
  }

  /**
   * The result may contain duplicates. A generation that only has new directory entries is represented by its first
   * object, which need not exist: only its directory matters.
   */
  private namesOfUnsynced(): ObjectName[] {
    const { syncing, pending } = this;
    const names: ObjectName[] = [
      ...(syncing?.adopted ?? []),
      ...(syncing?.objects ?? []),
      ...pending.adopted,
      ...pending.objects,
    ];
    const named = new Set(names.map(({ generation }) => generation));
    for (const generation of new Set([...(syncing?.generations ?? []), ...pending.generations])) {
      if (!named.has(generation)) names.push({ generation, index: 0 });
    }
    return names;
  }

  async prepareHandOver(): Promise<void> {
    if (this.namesOfUnsynced().length > this.parts.held.smallHoldSize) await this.sync();
  }

  watchUnsynced(): UnsyncedWatch {
    assert(this.unsyncedWatch === null, 'at most one watch of unsynced objects is open');
    let names = this.namesOfUnsynced();
    const come = new Set<ObjectName>();
    this.unsyncedWatch = come;
    return {
      take: () => {
        const taken = [...names, ...come];
        names = [];
        come.clear();
        return taken;
      },
      // The next owner cannot receive the write-back error of a closed object by opening it.
      seal: async () => {
        this.keepsUnsyncedOpen = true;
        if (this.pending.hasClosedObjects || this.syncing?.hasClosedObjects) await this.sync();
      },
      close: () => {
        this.unsyncedWatch = null;
        this.keepsUnsyncedOpen = false;
      },
    };
  }

  adoptUnsynced(names: Iterable<ObjectName>, release?: () => void): void {
    const { pending } = this;
    if (release !== undefined) pending.held.push(release);
    if (names instanceof ObjectNames && pending.adopted.isEmpty) pending.adopted = names;
    else for (const name of names) pending.adopted.add(name);
    // Sync the directory entries too: the previous owner may have created the objects and their directories.
    for (const generation of pending.adopted.generations()) this.addEntry(pending, generation);
    if (pending.adopted.isEmpty || this.adoptedFailures >= this.knownFailures) return;
    // A sync that failed before the handover may have hit these objects. If this owner dies, only the count shows that.
    this.knownFailures = this.adoptedFailures;
    try {
      recordFailures(this.parts.files, this.logDirectory, this.knownFailures);
    } catch (error) {
      this.fail(error, 'recording unsynced objects');
    }
  }

  async abandon(): Promise<void> {
    const keepsSource = this.isCopy && this.leftovers !== null;
    if (keepsSource) this.leftovers = [];
    try {
      // This sync detects a failed write-back and records it in the copy, which is then kept.
      await this.sync();
    } finally {
      await this.close();
    }
    if (!keepsSource) return;
    await discardCopy(this.parts, this.logDirectory).catch((error: unknown) => {
      throw ArchipelagoError.from(error, `removing ${this.logDirectory}`);
    });
  }

  /** Both the volume's user and the store may call this, even concurrently. */
  close(): Promise<void> {
    this.closing ??= this.closeOnce();
    return this.closing;
  }

  private async closeOnce(): Promise<void> {
    this.failure ??= storeClosed(volumeText(this.volume));
    this.settleNow();
    if (this.inFlight > 0) await new Promise<void>((resolve) => (this.whenIdle = resolve));
    this.journal.close();
    this.giveUpUnsynced();
    closeKept(this.parts.files, this.pending);
    await this.objects.close();
    this.observer.closed(this);
  }

  // The callbacks of `ObjectOwner` and `JournalOwner`.

  prepareGeneration(generation: Generation): void {
    this.parts.dataFiles.mkdirSync(`${this.parts.directory}/${BLOCKS}/${hex16(generation)}`, {
      recursive: true,
      mode: 0o700,
    });
  }

  /**
   * Checks for a later owner's log. It must be called after every open by path: a file that a later owner has fenced
   * must not be modified, and that owner's log existed before its fence. Only opens pay for this check, not every
   * operation.
   */
  supersededNow(): ArchipelagoError | null {
    let refusal: ArchipelagoError | null;
    try {
      if (this.parts.isShared) checkFenceOnServer(this.parts.files, this.logDirectory);
      refusal = successor(
        this.parts.files.readdirSync(volumePath(this.parts.directory, this.volume)),
        this.volume,
        this.epoch,
      );
    } catch (error) {
      refusal = this.logError(error, 'checking for a later owner');
    }
    if (refusal?.code === 'stale-epoch') this.failure ??= refusal;
    return refusal;
  }

  /** The path now refers to another file. That file is durable, but its directory entry is not. */
  fenced(file: ObjectFile): void {
    this.created(file);
    // A running sync may sync the new file instead of the old one, so it must cover the directory entry too.
    if (this.syncing !== null) this.addEntry(this.syncing, file.generation);
    // Include the object in a handover: until the entry is durable, a power failure may bring back the old file.
    if (!file.dirty) this.changed(file);
    this.observer.objectRemoved(file);
  }

  created(file: ObjectFile): void {
    this.addEntry(this.pending, file.generation);
  }

  private addEntry(batch: PendingSync, generation: Generation): void {
    batch.addGeneration(`${this.parts.directory}/${BLOCKS}`, generation);
    batch.generations.add(generation);
  }

  hasAdopted(file: ObjectFile): boolean {
    return this.pending.adopted.has(file) || this.syncing?.adopted.has(file) === true;
  }

  changed(file: ObjectFile): void {
    file.dirty = true;
    this.pending.objects.add(file);
    this.parts.unsynced.add(file);
    this.pending.adopted.delete(file);
    this.unsyncedWatch?.add(file);
    // Without the marker, a crash before the next sync would make the next owner take the earlier lost writes for all
    // unsynced data.
    if (this.lost !== null) this.markUnsyncedOrFail();
  }

  closingUnsynced(file: ObjectFile): void {
    for (const batch of [this.pending, this.syncing]) if (batch?.objects.has(file)) batch.hasClosedObjects = true;
  }

  private markUnsyncedOrFail(): void {
    try {
      this.markUnsynced();
    } catch (error) {
      this.fail(error, 'recording unsynced objects');
    }
  }

  synced(file: ObjectFile): void {
    this.pending.objects.delete(file);
    this.parts.unsynced.delete(file);
    this.unused(file);
  }

  syncFailed(error: unknown): void {
    this.fail(error, 'syncing');
  }

  removed(file: ObjectFile): void {
    file.dirty = false;
    this.parts.unsynced.delete(file);
    for (const batch of [this.pending, this.syncing]) {
      batch?.objects.delete(file);
      batch?.adopted.delete(file);
    }
    this.observer.objectRemoved(file);
  }

  unused(file: ObjectFile): void {
    if (file.isUnused && !file.isUnsynced) this.objects.delete(file);
  }

  changesCopy(): void {
    recordOwner(this.parts, this.logDirectory, null);
  }

  recorded(): void {
    if (this.newMount !== null) recordCache(this.parts, this.logDirectory, this.newMount);
    this.newMount = null;
  }

  operationStarted(): void {
    this.inFlight++;
  }

  operationEnded(): void {
    this.inFlight--;
    if (this.inFlight === 0) this.whenIdle?.();
  }

  /** Translates a system error. A missing log means that a later owner has taken over and removed it. */
  logError(error: unknown, what: string): ArchipelagoError {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
      return ArchipelagoError.from(error, `${what} in ${this.logDirectory}`);
    return new ArchipelagoError(
      'stale-epoch',
      `${volumeText(this.volume)} was taken over from epoch ${this.epoch}: ${this.logDirectory} is gone`,
    );
  }

  /** A failed sync is fatal: durability is unknown, and a retry would not report the error again. */
  private orFail(sync: Promise<void>, what: string): Promise<void> {
    return sync.catch((error: unknown) => {
      throw this.fail(error, what);
    });
  }

  private fail(error: unknown, what: string): ArchipelagoError {
    // All other syncs tolerate missing files, so ENOENT means that the log is gone. No data is lost, and the next owner
    // serves the flush.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') this.failure ??= this.logError(error, what);
    if (this.failure?.code === 'stale-epoch') return this.failure;
    this.recordLostWrites();
    if (this.failure === null) {
      const reason = error instanceof Error ? error.message : String(error);
      this.failure = new ArchipelagoError(
        'io-error',
        `${volumeText(this.volume)}: ${what} failed, durability is unknown: ${reason}`,
        {
          cause: error,
          hint: "the volume must be taken over under a new epoch; check the store's disk",
        },
      );
      this.syncFailure = this.failure;
      this.parts.log.error({ error: this.failure, volume: this.volume, epoch: this.epoch }, 'a volume store failed');
      this.giveUpUnsynced();
    }
    return this.failure;
  }

  /**
   * Records for the next owner which objects may have lost writes. A shared directory needs no record, because the
   * server has every acknowledged write.
   */
  private recordLostWrites(): void {
    if (this.parts.isShared) return;
    const isKnown = this.inherited === null && this.lost?.objects !== null;
    for (const name of this.unsynced()) this.lostObjects.add(name);
    const objects = isKnown ? [...(this.lost?.objects ?? []), ...this.lostObjects] : null;
    try {
      this.parts.files.writeFileSync(`${this.logDirectory}/${LOST}`, encodeLostWrites({ epoch: this.epoch, objects }), {
        mode: 0o600,
      });
    } catch (error) {
      // The next owner has already copied the log, or will detect the failure as we did.
      this.parts.log.warn({ error, volume: this.volume, epoch: this.epoch }, 'recording lost writes failed');
    }
  }

  /** Frees this volume's slots in the process's set of unsynced files. */
  private giveUpUnsynced(): void {
    for (const batch of [this.syncing, this.pending])
      for (const file of batch?.objects ?? []) this.parts.unsynced.delete(file);
  }

  private async during(work: () => Promise<void>): Promise<void> {
    if (this.failure !== null) throw this.failure;
    this.operationStarted();
    try {
      await work();
    } finally {
      this.operationEnded();
    }
  }
}

/** Returns the open descriptor: the next sync receives all write-back errors only if the file stays open. */
async function writePageFile(files: FileSystem, path: string, bytes: Uint8Array): Promise<number> {
  let fd: number | null = null;
  try {
    fd = await openFile(files, path, NEW_PAGE).catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
      await files.promises.mkdir(dirname(path), { recursive: true, mode: 0o700 });
      return openFile(files, path, NEW_PAGE);
    });
    await writeAll(files, fd, bytes, 0);
    return fd;
  } catch (error) {
    if (fd !== null) await closeFile(files, fd);
    throw ArchipelagoError.from(error, `writing ${path}`);
  }
}
