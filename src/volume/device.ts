/**
 * The interface of a volume to a front end (currently NBD): a device that accepts I/O objects. The front end owns and
 * pools these objects, so that a small request costs no promise, closure or allocation.
 */

import { ArchipelagoError, EMPTY, type Epoch, type PageRef, type VolumeId } from '../base/index.ts';
import { SCAN_BYTES } from '../blocker/index.ts';
import type { VolumeCounters } from './load/counters.ts';
import type { IoMeter } from './meter.ts';
import type { ClientConnection, Standing } from './writers/client.ts';

/** Kinds of I/O; plain numbers, because they are compared on every request. */
export const IO_READ = 0;
export const IO_WRITE = 1;
/** Makes all previously acknowledged I/O durable. `offset` and `length` are 0. */
export const IO_FLUSH = 2;
/** Makes the range read as zeros and frees as much space as possible: TRIM and WRITE_ZEROES. */
export const IO_ZERO = 3;

export type IoKind = typeof IO_READ | typeof IO_WRITE | typeof IO_FLUSH | typeof IO_ZERO;

/** Returns true if an I/O of this kind changes the volume. */
export function changes(kind: IoKind): boolean {
  return kind === IO_WRITE || kind === IO_ZERO;
}

/** The client of an I/O, as the volume's owner needs it (`writers/rule.ts`). */
export interface Sender {
  idFor(io: VolumeIo): number;
  /** Takes back a change that the owner admits only after a claim. */
  claimFor(io: VolumeIo): void;
}

/**
 * One I/O. A front end subclasses it, fills it in and submits it. The object and the bytes of `data` then belong to the
 * device until `done` is called, after which the front end may reuse them. Fields that only devices use are declared
 * here too, so that queues need no wrapper objects.
 */
export abstract class VolumeIo {
  /** The device may turn a write of only zeros into `IO_ZERO`. */
  kind: IoKind = IO_READ;
  /** In bytes. A change must be aligned to the device's `minBlockBytes`; a read may have any alignment. */
  offset = 0;
  /** In bytes; equals `data.byteLength` for reads and writes. */
  length = 0;
  /** The data to write, or the buffer to read into. The device never modifies the data of a write. */
  data: Uint8Array = EMPTY;
  /** Force unit access: a write or zero is acknowledged only once it is durable. */
  fua = false;
  /** For `IO_ZERO`: the client does not rely on zeros, so a full store may keep old data instead of failing. */
  isDiscard = false;

  /** For a read: the front end checks `hole`, and does not need zeros in `data`. */
  takesHoles = false;
  /** Set by the device instead of filling `data`, if a read with `takesHoles` found its whole range unallocated. */
  hole = false;

  /** For the device: the size of the adjacent requests that this one continues. */
  precedingBytes = 0;
  /** For the device: null for the node's own I/O. */
  sender: Sender | null = null;
  /** For the device: the next I/O in a queue. */
  next: VolumeIo | null = null;
  /** For the device: this is a part of a larger I/O or operation, and no request of its own. */
  part = false;
  /** For the device: the deadline of a change that waits for free space in the store; otherwise 0. */
  spaceDeadlineMs = 0;
  /** For the device: the sequence number of a forwarded, unacknowledged change; otherwise 0. */
  sequence = 0;
  /**
   * The meter that tracks this I/O since its submission, to which the front end reports its completion. Null if
   * untracked.
   */
  meter: IoMeter | null = null;
  /** For the meter: the slot of this I/O. */
  meterSlot = 0;
  /** For the meter: the counters of the volume that this I/O was last submitted to. */
  counters: VolumeCounters | null = null;

  /** See `StoreWaiter.isScan`. */
  get isScan(): boolean {
    return this.precedingBytes + this.length >= SCAN_BYTES;
  }

  /**
   * Called exactly once for each submission, possibly before `submit` returns, and in any order relative to other I/O.
   * Null means success.
   */
  abstract done(error: ArchipelagoError | null): void;

  /**
   * For the device: the ownership moved before the I/O was acknowledged. Returns true if the submitter takes the I/O
   * back to resend it.
   */
  moved(): boolean {
    return false;
  }

  /**
   * For the device: returns true if the client no longer waits for the response. The device must not start such an I/O
   * if it is still queued, but fail it with `abandonedError`: a guest whose host was presumed dead may have been
   * restarted on another node and overwritten the range.
   */
  isAbandoned(): boolean {
    return false;
  }

  /** For the meter: returns true if the front end retries this I/O instead of reporting the error. */
  isRetriedAfter(_error: ArchipelagoError): boolean {
    return false;
  }

  /** For a device that has delayed this I/O: calls back once `isAbandoned` is up to date, possibly at once. */
  checkClient(callback: () => void): void {
    callback();
  }
}

export function abandonedError(): ArchipelagoError {
  return new ArchipelagoError('unavailable', 'the client disconnected before its request was started');
}

/** A run of bytes with one allocation state. */
export interface Extent {
  readonly lengthBytes: number;
  /** If false, the extent reads as it does in the base, and without a base as zeros. */
  readonly allocated: boolean;
}

/** Maximum number of extents in one response. */
export const MAX_EXTENTS = 4096;

export interface DeviceDescription {
  readonly sizeBytes: number;
  readonly readOnly: boolean;
  /** The alignment of the offset and the length of every change. */
  readonly minBlockBytes: number;
  /** True if two connections can both write only if they are known to belong to one client. */
  readonly hasOneWriter?: boolean;
}

/** The state of an attached client that must outlive the process that serves it. */
export interface Attachment {
  readonly volumeId: VolumeId;
  /** `ClientFlushes.reportedEpoch`. The name is fixed: the front keeps attachments across an upgrade. */
  readonly toldOf: Epoch;
}

/** One attached client's view of a volume or snapshot. */
export interface Device extends DeviceDescription {
  readonly volumeId: VolumeId;
  /** The argument for `reattach` in the next process. */
  readonly attachment: Attachment;
  readonly blockSizeBytes: number;
  /** True while requests are waiting because of the volume's I/O limits. */
  readonly isThrottled?: boolean;
  /**
   * Rejects an I/O through `done(error)`: `invalid-argument` past the end or for an unaligned change, `read-only` for a
   * change to a snapshot.
   */
  submit(io: VolumeIo): void;
  /**
   * Returns at most `maxExtents` extents from `offsetBytes` on, which cover at least one byte and at most
   * `lengthBytes`. Adjacent extents differ in their state. A hole reads as zeros; a block with a map entry is allocated
   * as a whole.
   *
   * `base` is the map of a snapshot with the same block size. A sub-block then counts as allocated if it may differ
   * from the snapshot, even if it is a hole now.
   */
  extents(offsetBytes: number, lengthBytes: number, maxExtents?: number, base?: PageRef | null): Promise<Extent[]>;
  /**
   * From now on, reads of blocks on the damage record return what the store has, and zeros for what is unreadable. Only
   * a snapshot has it.
   */
  beginRescue?(): void;
  /** Subjects the I/O of a volume's client to `writers/rule.ts`. It takes effect at once, and never rejects. */
  identify?(connection: ClientConnection): Promise<void>;
  /** Resolves to null for a client that may still become the writer, and if the owner does not respond. */
  standing?(): Promise<Standing | null>;
  /** Detaches the client. All its I/O must have completed. */
  close(): Promise<void>;
}

/** Provides devices to front ends by name, regardless of the node that owns the volume. */
export interface DeviceDirectory {
  /** True if the empty name selects a device. */
  readonly hasDefault?: boolean;
  /**
   * Attaches a client. Fails with `not-found`, or with `unavailable` if no node can serve the volume in time. With an
   * `opening`, also fails with `not-found` unless this node has had the volume open ever since. A host device is
   * rejected as `unavailable` while the volume is being removed.
   */
  attach(name: string, opening?: number | null, isHostDevice?: boolean): Promise<Device>;
  /**
   * Attaches a client that another process of this node had attached. Its I/O waits until a node serves the volume.
   * Throws `not-found`.
   */
  reattach(attachment: Attachment): Device;
  /** Describes the device of that name without acquiring the volume or waiting for an owner. Fails like `attach`. */
  describe(name: string): DeviceDescription | Promise<DeviceDescription>;
  /** Returns the names of all volumes and snapshots, for NBD's LIST. */
  names(): string[];
}
