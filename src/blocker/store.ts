/**
 * The contract between the store drivers (memory, file, RADOS) and the layers above. A store holds three kinds of data:
 *
 * - **Block objects**, named (generation, block index), hold the data of one block of one volume. The volume's owner
 *   may write one in place while its generation is in the owner's live set. It is immutable once no later owner can
 *   find that generation live.
 * - **Map pages**, named (generation, sequence), are immutable once written.
 * - The **volume log** of each volume consists of a small header, which is replaced atomically, and a journal of
 *   numbered segments. On some drivers it can also have the slots of a write log.
 *
 * A store also holds one small status record per node, which lets a node detect that its local state has been lost or
 * rolled back, and the registry backup.
 *
 * Fencing: a node that becomes the owner of a volume gets a `VolumeStore` for that (volume, epoch). All of the owner's
 * mutations go through it, and each driver implements its fence there. Reading immutable data needs no `VolumeStore`.
 *
 * Calling convention: data-path calls allocate no promise and no closure. They return true if the operation has
 * succeeded synchronously. Otherwise they return false and report the result through the caller's `StoreWaiter`, never
 * before the call has returned. Operations that are in flight together may take effect in any order.
 *
 * Every driver must pass the suites in `test/contract`.
 */
import type { ArchipelagoError, Epoch, Generation, PinnedDirectory, VolumeId } from '../base/index.ts';
import type { BackupParts } from './backup-parts.ts';
import type { StoreClasses } from './classes/store-classes.ts';
import type { StoreKeys } from './encryption/store-keys.ts';
import type { SpaceMeter } from './space-meter.ts';
import type { UploadGate } from './upload-gate.ts';

/**
 * The completion callback of an operation that returned false. The store calls it exactly once, and never from within
 * the call that started the operation.
 */
export interface StoreWaiter {
  /** A hint for caches: the operation is part of a large request, a sequential stream or background work. */
  readonly isScan?: boolean | undefined;
  storeDone(error: ArchipelagoError | null): void;
}

/** A request of this size counts as a scan, whose data caches do not keep at first. */
export const SCAN_BYTES = 256 << 10;

/**
 * The progress of a listing, in terms that only the driver knows; 0 is the start. A listing begins at `position` and
 * advances it. Another listing from that position, also in another process, includes every name that the caller had not
 * received before it asked for a further batch. It may repeat names: a driver that is not persistent repeats all.
 */
export interface ListingCursor {
  position: number;
}

export interface ObjectName {
  readonly generation: Generation;
  /** The index of the block for which the object was created. */
  readonly index: number;
}

/** Returns the storage class in which a generation of a volume creates its objects. The result must never change. */
export type ClassOf = (generation: Generation) => string;

/** A part of a block object. The ranges of one call must ascend, and must neither be empty nor overlap. */
export interface ObjectRange {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/**
 * A handle to a block object, which need not exist yet. Creating a handle does no I/O. The holder must call `release`
 * exactly once, with no operation of the handle in flight. A driver may back the handle with a file descriptor or a
 * similar resource, and may close that between operations.
 */
export interface BlockObject extends ObjectName {
  release(): void;
  /**
   * Fills `into` with the bytes from `offset` on. Holes and bytes beyond the end of the object read as zeros. A missing
   * object fails with `not-found`; it never reads as zeros. The store owns `into` until the operation completes.
   */
  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean;
  /** Like `read`, for one or more ranges, in as few requests as the store allows: one on RADOS. */
  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean;
}

/**
 * A block object that the volume's owner may modify. The store owns `data` until the operation completes, and does not
 * modify it.
 */
export interface WritableBlockObject extends BlockObject {
  /**
   * Creates the object with its first data; unwritten ranges read as zeros. Fails with `exists` if the object already
   * exists. After an error the object may or may not exist, so the caller must `remove` it before reusing the name.
   */
  create(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean;
  /** Like `create`, with any number of ranges. The gaps between them take no space. */
  createRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean;
  /**
   * Writes in place. Fails with `not-found` if the object does not exist. After an error each 512-byte sector holds
   * either the old or the new data.
   */
  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean;
  /**
   * Makes a range read as zeros, and deallocates it where the store can. It never allocates space. It is a mutation
   * like a write, not a removal.
   */
  zero(offset: number, length: number, waiter: StoreWaiter): boolean;
  /**
   * Removes the object; a missing object is not an error. The caller must first make the journal record that drops the
   * object durable.
   */
  remove(waiter: StoreWaiter): boolean;
  /**
   * Fences the object against all previous owners. Once this has succeeded, no mutation submitted under a lower epoch,
   * not even one in flight, changes what this owner's handles read. Each sector of such an unacknowledged mutation is
   * either applied or not, permanently, and the next `sync` covers it.
   *
   * Fails with `not-found` if the object does not exist, and with `stale-epoch` if it was fenced under a higher epoch.
   * It is idempotent, and may cost as much as copying the object.
   */
  fence(waiter: StoreWaiter): boolean;
}

/** The raw content of one journal segment, including any torn tail. */
export interface JournalSegment {
  readonly number: number;
  readonly bytes: Uint8Array;
}

/**
 * The slots of one write log (ADR 79), for one epoch. The store neither interprets nor encrypts their content.
 *
 * Each operation is atomic, and fails with `stale-epoch` on an object that a later epoch has sealed. After `no-space`
 * it has had no effect. After any other error it may have one, even later. Only `write` can fail with `no-space`.
 */
export interface SlotStore {
  /** Seals the header, and resolves to its count of slots. It may be repeated. */
  sealHeader(): Promise<number>;
  /** Seals a slot and then reads it. Resolves to null if it is missing, and must not create it. */
  sealAndRead(slot: number): Promise<Uint8Array | null>;
  /** Creates the first uncounted slot, empty, or seals it if an earlier owner has created it. */
  create(slot: number): Promise<void>;
  setCount(count: number): Promise<void>;
  /**
   * At position 0 it replaces the slot's content. Any other position is the slot's length. A missing slot fails with
   * `stale-epoch`, as a removed log does. The store owns `bytes` until the promise settles.
   */
  write(slot: number, position: number, bytes: Uint8Array, evenWhenFull: boolean): Promise<void>;
}

/** What a store has left for write logs, in all nodes together. A value that the store cannot determine is 0. */
export interface LogSpace {
  /** The bytes and the objects that slots may still take. */
  readonly slotBytes: number;
  readonly slots: number;
  /** The bytes that block objects may still take. */
  readonly blockBytes: number;
  /** What the quotas of block objects have left, if there are any. They charge an object's holes too. */
  readonly blockQuota?: { readonly bytes: number; readonly objects: number };
  /** True if an overwrite in a block object must read first. */
  readonly isErasureCoded: boolean;
}

/**
 * The operations of a volume's owner under one epoch. An error in `sync` or `writeHeader` that leaves durability
 * unknown is fatal for the `VolumeStore`: all later calls fail with `io-error`, and the volume must be taken over under
 * a new epoch.
 */
export interface VolumeStore {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  /**
   * True if every acknowledged operation is durable, and an operation that fails for lack of space has no effect, not
   * even a partial one.
   */
  readonly isExact?: boolean;
  /** True if a fence is one small operation, and copies no data. */
  readonly hasCheapFence?: boolean;
  /** Absent in a directory store. A volume must use `OpenLog.openSlots`, which also records them in the header. */
  readonly slots?: SlotStore;
  object(generation: Generation, index: number): WritableBlockObject;
  /**
   * Runs `work`. Meanwhile a full store accepts, if it can, the changes of the objects with this block index. It is for
   * data that a write log has acknowledged. Absent if the store has no slots, or is never full.
   */
  forceChanges?(index: number, work: () => Promise<void>): Promise<void>;
  /**
   * Declares that no owner will ever change an object of a lower generation, so that what this owner has cached of them
   * may outlive the ownership. Absent if the store caches nothing for owners.
   */
  shareBelow?(generation: number): void;
  /**
   * Writes `bytes` at `position` of a journal segment, and creates the segment if it is missing. Any bytes that a
   * failed or short append has left from `position` on are truncated first. The caller must keep at most one append per
   * volume in flight. The store owns `bytes` until the operation completes.
   * @param evenWhenFull marks a small record that is required to serve the volume or to free space. A full store
   * accepts it if it can.
   */
  appendJournal(
    segment: number,
    position: number,
    bytes: Uint8Array,
    waiter: StoreWaiter,
    evenWhenFull?: boolean,
  ): boolean;
  /** Removes the segments below `segment`. The caller must first make a header durable that no longer needs them. */
  dropSegments(segment: number): Promise<void>;
  /**
   * Replaces the header atomically and durably. The replacement waits until `after` has resolved, but the store may
   * prepare it meanwhile. If `after` rejects, the header stays unchanged and this call rejects with the same error.
   */
  writeHeader(bytes: Uint8Array, after?: Promise<void>): Promise<void>;
  /**
   * Rejects with `no-space` if a write of new data would, in the class of the volume's future generations. Any probe
   * object that the store creates is named by `generation`. Absent if the driver cannot determine this.
   */
  expectFreeSpace?(generation: Generation): Promise<void>;
  /**
   * Writes a page, which is durable after the next `sync`. Each name is written once, except that a retry after an
   * error may write the same bytes again.
   */
  writePage(generation: Generation, sequence: number, bytes: Uint8Array): Promise<void>;
  /**
   * Makes durable everything that completed before the call: objects, their directory entries, pages and the journal,
   * and also any data that a dead previous owner left unsynced. Concurrent calls share work, and the guarantee holds
   * for each of them.
   */
  sync(): Promise<void>;
  /** Like `sync`, but for the journal segments only. It is the cheap way to make an appended sync marker durable. */
  syncJournal(): Promise<void>;
  /** Like `sync`, but may leave out the journal segments. A store that gains nothing from that omits it. */
  syncObjects?(): Promise<void>;
  /**
   * Resolves to true if, at some instant after the call, neither `sealLog` nor a takeover had sealed this owner's log.
   * Every takeover that starts after this owner's had returned then finds all changes that completed before the call.
   * A missing or unreadable log counts as sealed, so this never rejects.
   */
  isUnsealed(): Promise<boolean>;
  /** Returns the objects that have completed writes which are not yet synced. */
  unsynced(): ObjectName[];
  /**
   * Syncs if there are more unsynced objects than the next owner is certain to `hold`. The owner must call it once the
   * next owner's process has responded, and directly before `watchUnsynced`. Absent if the driver has no `hold`.
   */
  prepareHandOver?(): Promise<void>;
  /**
   * Reports the unsynced objects incrementally, so that a handover can send most of them to the next owner while this
   * one still serves I/O. At most one watch may be open.
   */
  watchUnsynced(): UnsyncedWatch;
  /**
   * Adds the previous owner's unsynced objects, so that `sync` covers them. An `ObjectNames` set may be adopted without
   * a copy, so the caller must not modify it afterwards.
   * @param release ends the `BlockStore.hold` on these objects. It is called once they are synced, or on `close`.
   */
  adoptUnsynced(names: Iterable<ObjectName>, release?: () => void): void;
  /**
   * Replaces `sync` and `close` for a log that the new owner has rejected as damaged and has never appended to. The log
   * stays where the takeover found it, so that an operator can restore a file there. Absent if a takeover does not move
   * the log.
   */
  abandon?(): Promise<void>;
  /** Waits for the operations in flight and releases all resources. It does not sync. */
  close(): Promise<void>;
}

export interface UnsyncedWatch {
  /**
   * The first call returns all unsynced objects; each later call returns those that became unsynced since the previous
   * one. Results may contain extra names and duplicates. Every object that is unsynced at the time of a call is in that
   * call's result or in an earlier one.
   */
  take(): readonly ObjectName[];
  /**
   * Syncs the objects that cannot be passed to another owner, and lets no further ones arise until `close`. The owner
   * must call it after its last write and before the last `take`. Absent if all objects can be passed.
   */
  seal?(): Promise<void>;
  /** Ends the watch. Must be called exactly once. */
  close(): void;
}

export interface ObjectHold {
  /** False if some objects could not be opened. The previous owner must then `sync` after its last write. */
  readonly isComplete: boolean;
  /** May be called more than once. */
  release(): void;
}

/** The result of a takeover: the new owner's `VolumeStore` and the content of the volume log. */
export interface Takeover {
  readonly store: VolumeStore;
  /** Null if the volume has never had an owner. */
  readonly header: Uint8Array | null;
  /** All existing segments, in ascending order. Those below the header's first segment are stale and are ignored. */
  readonly segments: readonly JournalSegment[];
  /**
   * The epoch under which the log was last written: the highest that had taken it over, which may be this one. Null if
   * there was no log.
   */
  readonly from: Epoch | null;
  /**
   * True if the previous owner of this log can have no operation in flight in the store: the takeover is clean, that
   * owner's process is proven dead, or it has closed its `VolumeStore`. This implies nothing about earlier owners.
   */
  readonly quiet: boolean;
  /**
   * True if the page cache to which the log was written has been lost, by a reboot or an unmount. Unsynced records may
   * be missing, and so may the objects that they refer to. Absent if the driver never has unsynced data, or if its
   * cache ends with the process.
   */
  readonly isCacheLost?: boolean;
  /**
   * Set if write-back failed for data written under that epoch or earlier, and an owner's sync failed as a result.
   * Clients that have flushed since then were not notified, and the tail of the journal may have a gap.
   */
  readonly lost?: { readonly epoch: Epoch } | null;
}

/** A volume log as read by a process that is not its owner. */
export interface VolumeLog extends Pick<Takeover, 'isCacheLost' | 'lost'> {
  /** The epoch of the log's owner. */
  readonly epoch: Epoch;
  readonly header: Uint8Array | null;
  /** At least all segments that the header needs. */
  readonly segments: readonly JournalSegment[];
}

/** The kinds of data that GC lists and removes. A page uses `ObjectName` too, with its sequence number as the index. */
export type CollectedKind = 'object' | 'page';

/** The result of a removal. */
export interface RemovalResult {
  /** The number of objects or pages that existed and were removed. */
  readonly count: number;
  /** The space that they occupied in the store. */
  readonly bytes: number;
}

export interface StoreStatus {
  readonly kind: StoreKind;
  /** A human-readable location, such as a directory or a pool. */
  readonly location: string;
  readonly usedBytes: number;
  /** Null if the store reports no limit. */
  readonly availableBytes: number | null;
  /** Ceph's OSDs that are down; absent if there are none. */
  readonly downOsds?: number[];
  /** The quotas of Ceph's pools; absent if there are none. */
  readonly quotas?: PoolQuota[];
  /** The pool of the class, without the maps. Absent unless Ceph's store has classes. */
  readonly pool?: { readonly name: string; readonly usedBytes: number; readonly isLost: boolean };
}

export interface PoolQuota {
  readonly pool: string;
  readonly setting: 'max_bytes' | 'max_objects';
  readonly limit: number;
  readonly used: number;
  /** The part of `used` that is holes in sparse objects. */
  readonly holeBytes: number;
}

export type StoreKind = 'memory' | 'file' | 'rados';

/** The fixed size of a node status record. It is overwritten in place, so that a full store accepts the write. */
export const STATUS_RECORD_BYTES = 256;

export interface StatusRecordStore {
  /** Returns the node's latest status record, or null if it has never written one. */
  readStatusRecord(node: string): Promise<Uint8Array | null>;
  /**
   * Durably replaces a node's status record, which must be `STATUS_RECORD_BYTES` long. After an error the record is
   * either the old or the new one. Writes are not fenced: if two processes write concurrently, the last writer wins. In
   * a full store only a node's first record can fail, with `no-space`.
   */
  writeStatusRecord(node: string, record: Uint8Array): Promise<void>;
  /** Durably deletes a node's status record, if it has one. */
  removeStatusRecord(node: string): Promise<void>;
}

export interface DiskCacheStatus {
  readonly location: string;
  readonly sizeBytes: number;
  /** Includes chunks that were invalidated since. */
  readonly usedBytes: number;
  /** These count the reads of block objects that the memory cache did not serve. */
  readonly hits: number;
  readonly misses: number;
  readonly writtenBytes: number;
  /** Failed checksums, I/O errors and reads that took too long. */
  readonly errors: number;
  readonly problem: string | null;
  /** True from `evictAll` until the cache has deleted its files. */
  readonly hasDroppedFiles: boolean;
}

export interface DiskCacheControl {
  /**
   * Sets the value that cached data must have to survive a restart; with null, nothing survives one. The stamp must
   * change whenever an immutable object does, and only after that object was evicted. The first call opens the cache.
   */
  setStamp(stamp: string | null): void;
  status(): DiskCacheStatus;
}

/** The store as a driver opens it for a node: volume data, plus the data that belongs to no volume. */
export interface NodeStore extends BlockStore, StatusRecordStore {
  /**
   * Returns how many times this store's cluster has been recovered from an incomplete registry. Nodes of an earlier
   * incarnation must not use the store.
   */
  incarnation(): Promise<number>;
  /** Durably records a new incarnation. A full store accepts it if it can. */
  beginIncarnation(incarnation: number): Promise<void>;
  /**
   * Rejects with the cause if requests of guests would fail or wait although status records may still be written: Ceph
   * lacks a pool or refuses the key, or the host lacks a program. Changes nothing in the store.
   */
  checkAccess?(): Promise<void>;
  readonly backups: BackupParts;
  /** The directory of a `file` store. Writes wait while it is displaced. */
  readonly pin?: PinnedDirectory | undefined;
  readonly diskCache?: DiskCacheControl | undefined;
  /** The key slots of an encrypted store. */
  readonly keys?: StoreKeys | undefined;
}

/** The part of a store's reserve that depends on the object index. */
export interface IndexReserve {
  /**
   * The journal length beyond which the index should be checkpointed, because the journal takes too much of the store.
   */
  readonly journalLimitBytes: number;
  /** Sets how much a checkpoint or a takeover of the index may have to write. */
  reserveForIndex(bytes: number): Promise<void>;
}

/** Authenticated encryption for the journal records that have names or secrets. A store cannot tell which those are. */
export interface RecordCipher {
  /** Each call uses a new random salt. `name` is authenticated, but not stored. */
  seal(name: string, content: Uint8Array): Uint8Array;
  /** Throws `corrupt` unless `sealed` is a result of `seal` for this name. */
  unseal(name: string, sealed: Uint8Array): Uint8Array;
}

/** Detects block objects that have lost their end. A read beyond that end fails with `io-error`. */
export interface ObjectLengths {
  /** Records the lengths of a generation's objects in the background. No owner may ever change them again. */
  record(generation: Generation): void;
  isTruncated(name: ObjectName): Promise<boolean>;
  /** Examines all recorded objects. Each batch, which may be empty, stands for a bounded number of them. */
  listTruncated(): AsyncIterable<readonly ObjectName[]>;
}

export interface BlockStore {
  readonly kind: StoreKind;
  /** Present if the store is encrypted. Changes of block objects must then have whole sectors. */
  readonly cipher?: RecordCipher | undefined;
  /** Admission control for uploads; `writeBlock` passes through it. Absent if the store has no size limit. */
  readonly uploads?: UploadGate;
  /** Absent if the store has only the default class. Such a store ignores the classes in calls. */
  readonly classes?: StoreClasses | undefined;
  /** Absent if the driver needs no reserve for metadata. */
  readonly indexReserve?: IndexReserve;
  /** Only a directory store has it. */
  readonly lengths?: ObjectLengths;
  /** Absent if no other process can open the store. */
  readonly meter?: SpaceMeter;
  /**
   * Makes this node the only one that may modify a volume's log, and returns the log's content. The new owner never
   * uses anything that a lower epoch can still write: changes made to the log under a lower epoch after this call has
   * returned are never read. It seals the log for all lower epochs before it reads it, or afterwards if `clean`. Fails
   * with `stale-epoch` if a higher epoch has taken over.
   * @param clean true if the previous owner has drained and has sent its unsynced objects to this node. Otherwise
   * `sync` must cover everything that the previous owner may have left unsynced.
   * @param classOf is required if the volume can have another class than the default one.
   */
  takeOver(volume: VolumeId, epoch: Epoch, clean: boolean, classOf?: ClassOf): Promise<Takeover>;
  /**
   * Seals a log without taking it over: `isUnsealed` is false from now on for every owner with an epoch below `below`
   * whose takeover had returned before this call. A seal is no fence, so those owners can still change the log. It
   * works on a full store and for a damaged log, and does nothing if there is no log.
   */
  sealLog(volume: VolumeId, below: Epoch): Promise<void>;
  /**
   * Rejects with `no-space` if the store is too full for a takeover of this log. Absent where a takeover needs no
   * space.
   */
  expectTakeoverSpace?(volume: VolumeId): Promise<void>;
  /**
   * Returns a read-only handle to a block object that no owner will ever write or fence again. The driver may keep its
   * data or its descriptor for all later handles of this process.
   * @param reader the volume that the reads serve. A driver may use it to share its throughput between volumes.
   */
  immutableObject(generation: Generation, index: number, reader?: VolumeId): BlockObject;
  /** Drops this process's cached data or descriptor of an immutable object, so that reads reach the store. */
  evict?(name: ObjectName): void;
  /** Like `evict`, for all objects. */
  evictAll?(): void;
  /**
   * Durably restores the original content of an immutable block object that is damaged or missing. Calls may overlap,
   * also across processes. Meanwhile, and after an error or a crash, each byte is either unchanged or restored, and a
   * missing object is either missing or complete. Other processes must `evict` the object afterwards.
   */
  restoreBlock(name: ObjectName, bytes: Uint8Array): Promise<void>;
  /**
   * Creates an immutable block object under a name that has never been used. The object is complete and durable when
   * this resolves. Fails with `exists` if the name is taken, and `no-space` leaves no partial object. After any other
   * error the object may or may not exist, and the name must not be reused. The store owns `bytes` until the promise
   * settles.
   */
  writeBlock(generation: Generation, index: number, bytes: Uint8Array, className?: string): Promise<void>;
  /** Reads a page, or fails with `not-found`. The caller owns the result and must verify its checksum. */
  readPage(generation: Generation, sequence: number): Promise<Uint8Array>;
  /**
   * Reads the header of a volume that is not open, without becoming its owner. Returns null if the volume has no
   * header. The result may already be stale, so it is for information only.
   */
  readHeader(volume: VolumeId): Promise<Uint8Array | null>;
  /**
   * Returns a consistent snapshot of a volume's log without becoming its owner, or null if there is no log. The result
   * is durable: after a power failure the next owner finds this log or a later state of it. Fails with `unavailable` if
   * owners change the log too fast for a consistent read.
   */
  readLog(volume: VolumeId): Promise<VolumeLog | null>;
  /**
   * Reads the counted slots of a write log without becoming its owner, and so not atomically. A missing slot is null.
   * Fails with `corrupt` if their count is lost. Absent if the store has no slots.
   */
  readSlots?(volume: VolumeId): Promise<(Uint8Array | null)[]>;
  /**
   * Lists the names in the generations that `wanted` selects, unordered and in bounded batches. Every name that exists
   * throughout the listing is included; one that is created, removed or moved to another class meanwhile may or may
   * not be. A name appears once for each class that has it.
   */
  list(
    kind: CollectedKind,
    wanted: (generation: Generation) => boolean,
    cursor?: ListingCursor,
  ): AsyncIterable<readonly ObjectName[]>;
  /** Lists the volumes that have a log, with the same guarantees as `list`. */
  listLogs(): AsyncIterable<readonly VolumeId[]>;
  /**
   * Removes objects or pages that are unreferenced and that no writer can still create. A missing one is not an error.
   * This is for GC, not for owners.
   */
  remove(kind: CollectedKind, names: readonly ObjectName[]): Promise<RemovalResult>;
  /**
   * Keeps open the objects that another process on this host has left unsynced, so that the next `sync` receives any
   * write-back error from now on. The next owner must call it before that process closes them. Absent if the driver
   * does not need this.
   */
  hold?(names: Iterable<ObjectName>): ObjectHold;
  /** Closes cached descriptors that are idle. A removed object occupies space as long as any process has it open. */
  closeIdle(): void;
  /** Removes the log of a volume that has been deleted from the registry, with its slots. */
  removeLog(volume: VolumeId): Promise<void>;
  /** Returns true if the block object exists. This is for verification, not for the data path. */
  objectExists(name: ObjectName): Promise<boolean>;
  /** Returns true if an interrupted fence has moved the object into this log, from which a takeover puts it back. */
  isDisplaced?(name: ObjectName, volume: VolumeId): Promise<boolean>;
  /** The space is that of one class, by default of the default class. */
  status(className?: string): Promise<StoreStatus>;
  /** Absent if a write log would gain nothing. */
  measureLogSpace?(className?: string): Promise<LogSpace>;
  /** Returns the part of `usedBytes` that the driver has allocated in advance. Absent if it needs no reserve. */
  reserveBytes?(): Promise<number>;
  close(): Promise<void>;
}
