/** The `VolumeStore` of the file driver: an owner's objects, pages and log under one epoch. */
import { constants } from 'node:fs';
import {
  ArchipelagoError,
  CoalescedRuns,
  type Epoch,
  forEachBounded,
  type Generation,
  isSystemError,
  SerialQueue,
  type VolumeId,
} from '../../base/index.ts';
import { storeClosed, volumeText } from '../errors.ts';
import { ObjectNames } from '../object-names.ts';
import type { ObjectName, StoreWaiter, UnsyncedWatch, VolumeStore, WritableBlockObject } from '../store.ts';
import { storeCall } from '../store-call.ts';
import { storeFull } from '../upload-gate.ts';
import { HEADER, NEW_HEADER, PAGES, pagePath, volumePath } from './layout.ts';
import { Journal, type JournalOwner } from './log/journal.ts';
import { LogSettling } from './log/log-settling.ts';
import { LogMarkers } from './log/markers.ts';
import { isUnsealed } from './log/seal.ts';
import { discardCopy } from './log/settling.ts';
import { fenceChecks } from './log/shared-fence.ts';
import { recordCache, refuseStale, type TakenLog } from './log/takeover.ts';
import type { ObjectFile } from './objects/object-file.ts';
import type { ObjectOwner } from './objects/object-owner.ts';
import { ObjectTable } from './objects/object-table.ts';
import { PageWrites } from './page-writes.ts';
import type { FileStoreParts } from './parts.ts';
import { SyncBatches } from './sync/batches.ts';
import { closeKept, syncAndClose, syncPending } from './sync/pending-sync.ts';
import { RecentFailedSyncs } from './sync/recent-failed-syncs.ts';
import { syncData, syncDirectory, writeDurably } from './system/durability.ts';

/** The number of pages that stay open until the next sync. Further pages are synced immediately. */
const PAGES_OPEN = 64;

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
  /** Null in a process that may block. */
  private readonly fenceChecks: CoalescedRuns | null;
  private readonly failedSyncs: RecentFailedSyncs;
  private readonly observer: VolumeStoreObserver;
  private readonly batches: SyncBatches;
  private readonly markers: LogMarkers;
  private readonly settling: LogSettling;
  private readonly pages: PageWrites;
  /** True if a caller of the next sync needs the journal to be durable too. */
  private isJournalDue = false;
  /** Resolves to null once this epoch's log is durable, or to the error that prevented that. */
  readonly settled: Promise<ArchipelagoError | null>;
  /** Resolves when the data that a dead owner left unsynced is durable. Null if there is no such data. */
  private inherited: Promise<unknown> | null;
  private pageWrites = 0;
  private newMount: string | null;
  /** Header writes are serialized, because they share a temporary name. */
  private readonly headerWrites = new SerialQueue();
  private closing: Promise<void> | null = null;
  private inFlight = 0;
  private whenIdle: (() => void) | null = null;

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
    this.fenceChecks = parts.mayBlock ? null : fenceChecks(parts, log.logDirectory, volume, epoch);
    this.failedSyncs = new RecentFailedSyncs(parts);
    this.batches = new SyncBatches(parts);
    this.markers = new LogMarkers(parts, log);
    this.pages = new PageWrites(parts);
    this.newMount = log.newMount;
    this.settling = new LogSettling(parts, log, (error) => {
      const failure = this.logError(error, 'settling');
      // The kernel has reported the error to us, and will not report it to any other process.
      if (failure.code !== 'stale-epoch') this.recordLostWrites();
      return failure;
    });
    this.settled = this.settling.ended;
    // Start early, so that the first flush waits less, but not while a guest waits for the takeover: spawning a process
    // takes milliseconds. Any error is kept for that flush.
    const syncAll = () =>
      parts.fileSystemSyncs.coverPatiently(this.markers.knownFailures).catch((error: unknown) => error);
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
      // In a shared directory it includes a sync, so that holds for every error, also if the log is gone.
      const isUnknown = this.parts.isShared || refusal.code === 'io-error';
      throw isUnknown ? this.fail(error, 'replacing the header') : refusal;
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
        if (this.parts.mayBlock) this.markUnsynced();
        else await this.markUnsyncedLater();
        const path = pagePath(this.parts.directory, generation, sequence);
        const { batches, pages } = this;
        const fd =
          pages.writeNow(generation, path, bytes, batches.pending.pages.length) ?? (await pages.write(path, bytes));
        batches.pending.addGeneration(`${this.parts.directory}/${PAGES}`, generation);
        if (batches.pending.pages.length < PAGES_OPEN) batches.pending.pages.push(fd);
        else await this.orFail(syncAndClose(this.parts.files, fd), `syncing ${path}`);
      } finally {
        this.pageWrites--;
      }
    });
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
    const failures = this.parts.isShared ? this.markers.knownFailures : await this.failedSyncs.read();
    if (this.failure !== null) throw this.failure;
    // The markers describe the whole log, so they may change only after a sync that includes the journal.
    const { batches, markers } = this;
    const includesJournal = this.isJournalDue || markers.areOutdatedAt(failures);
    this.isJournalDue = false;
    const batch = batches.pending;
    const endSync = batches.beginSync();
    try {
      if (this.inherited !== null) await this.syncInherited();
      if (markers.lost !== null) await this.copyLost();
      const syncBatch = () => syncPending(this.parts, batch, markers.knownFailures);
      if (!includesJournal || this.journal.isDurable) await syncBatch();
      // Sync both concurrently: a record is not valid before its sync marker, which is appended once both are durable.
      else await forEachBounded([syncBatch, () => this.journal.sync()], 2, (sync) => sync());
      if (this.parts.isShared) await markers.syncedOnServer();
      else if (includesJournal)
        await markers.synced(failures, () => this.pageWrites > 0 || batches.pending.pages.length > 0);
    } catch (error) {
      throw this.fail(error, 'syncing');
    } finally {
      endSync();
    }
  }

  /** Waits until the log has settled. Nothing in a log is durable while a power failure could lose the log itself. */
  async logSettled(): Promise<void> {
    this.settling.hurry();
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
    for (const { generation, index } of this.markers.lost?.objects ?? []) {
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

  private markUnsynced(): void {
    try {
      this.markers.markUnsynced();
    } catch (error) {
      throw this.logError(error, 'writing the unsynced marker');
    }
  }

  private markUnsyncedLater(): Promise<void> {
    return this.markers.markUnsyncedLater().catch((error: unknown) => {
      throw this.logError(error, 'writing the unsynced marker');
    });
  }

  isUnsealed(): Promise<boolean> {
    return isUnsealed(this.parts, this.volume, this.epoch, this.logDirectory);
  }

  unsynced(): ObjectName[] {
    const names = new ObjectNames();
    for (const name of this.batches.names()) names.add(name);
    return Array.from(names, ({ generation, index }) => ({ generation, index }));
  }

  async prepareHandOver(): Promise<void> {
    if (this.batches.names().length > this.parts.held.smallHoldSize) await this.sync();
  }

  watchUnsynced(): UnsyncedWatch {
    return {
      take: this.batches.watch(),
      // The next owner cannot receive the write-back error of a closed object by opening it.
      seal: async () => {
        this.keepsUnsyncedOpen = true;
        if (this.batches.hasClosedObjects) await this.sync();
      },
      close: () => {
        this.batches.endWatch();
        this.keepsUnsyncedOpen = false;
      },
    };
  }

  adoptUnsynced(names: Iterable<ObjectName>, release?: () => void): void {
    this.batches.adopt(names, release);
    try {
      if (!this.batches.pending.adopted.isEmpty) this.markers.adopted();
    } catch (error) {
      this.fail(error, 'recording unsynced objects');
    }
  }

  async abandon(): Promise<void> {
    const keepsSource = this.settling.keepSource();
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
    this.settling.hurry();
    if (this.inFlight > 0) await new Promise<void>((resolve) => (this.whenIdle = resolve));
    this.journal.close();
    this.batches.giveUp();
    closeKept(this.parts.files, this.batches.pending);
    await this.objects.close();
    this.observer.closed(this);
  }

  // The callbacks of `ObjectOwner` and `JournalOwner`.

  /**
   * Checks for a later owner's log. It must be called after every open by path: a file that a later owner has fenced
   * must not be modified, and that owner's log existed before its fence. Only opens pay for this check, not every
   * operation.
   */
  async superseded(): Promise<ArchipelagoError | null> {
    if (this.fenceChecks === null) return this.supersededNow();
    try {
      await this.fenceChecks.run();
      return null;
    } catch (error) {
      return this.checkFailed(error);
    }
  }

  supersededNow(): ArchipelagoError | null {
    try {
      refuseStale(this.parts.files.readdirSync(volumePath(this.parts.directory, this.volume)), this.volume, this.epoch);
      return null;
    } catch (error) {
      return this.checkFailed(error);
    }
  }

  private checkFailed(error: unknown): ArchipelagoError {
    const refusal = this.logError(error, 'checking for a later owner');
    if (refusal.code === 'stale-epoch') this.failure ??= refusal;
    return refusal;
  }

  /** The path now refers to another file. That file is durable, but its directory entry is not. */
  fenced(file: ObjectFile): void {
    this.batches.replaced(file);
    // Include the object in a handover: until the entry is durable, a power failure may bring back the old file.
    if (!file.dirty) this.changed(file);
    this.observer.objectRemoved(file);
  }

  creatingDirectory(): void {
    this.batches.creatingDirectory();
  }

  created(file: ObjectFile): void {
    this.batches.created(file);
  }

  hasAdopted(file: ObjectFile): boolean {
    return this.batches.hasAdopted(file);
  }

  changed(file: ObjectFile): void {
    this.batches.changed(file);
    // Without the marker, a crash before the next sync would make the next owner take the earlier lost writes for all
    // unsynced data.
    if (this.markers.lost !== null) this.markUnsyncedOrFail();
  }

  closingUnsynced(file: ObjectFile): void {
    this.batches.closing(file);
  }

  private markUnsyncedOrFail(): void {
    try {
      this.markUnsynced();
    } catch (error) {
      this.fail(error, 'recording unsynced objects');
    }
  }

  synced(file: ObjectFile): void {
    this.batches.synced(file);
    this.unused(file);
  }

  syncFailed(error: unknown): void {
    this.fail(error, 'syncing');
  }

  removed(file: ObjectFile): void {
    this.batches.removed(file);
    this.observer.objectRemoved(file);
  }

  unused(file: ObjectFile): void {
    if (file.isUnused && !file.isUnsynced) this.objects.delete(file);
  }

  recorded(): void {
    if (this.newMount !== null) recordCache(this.parts, this.logDirectory, this.newMount);
    this.newMount = null;
  }

  async recordedLater(): Promise<void> {
    if (this.newMount !== null) await this.parts.runLogTask('recordCache', this.logDirectory, this.newMount);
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
    if (!isSystemError(error, 'ENOENT', 'ESTALE'))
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
    // serves the flush. NFS returns ESTALE for an open file that the next owner has replaced or removed.
    if (isSystemError(error, 'ENOENT', 'ESTALE')) this.failure ??= this.logError(error, what);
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
      this.batches.giveUp();
    }
    return this.failure;
  }

  /**
   * Records for the next owner which objects may have lost writes. A shared directory needs no record, because the
   * server has every acknowledged write.
   */
  private recordLostWrites(): void {
    if (this.parts.isShared) return;
    try {
      this.markers.recordLoss(this.epoch, this.unsynced(), this.inherited === null);
    } catch (error) {
      // The next owner has already copied the log, or will detect the failure as we did.
      this.parts.log.warn({ error, volume: this.volume, epoch: this.epoch }, 'recording lost writes failed');
    }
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
