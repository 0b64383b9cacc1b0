/** The building blocks of a volume simulation: sizes, options, volumes, snapshots and owner processes. */

import type { ArchipelagoError, PageRef, Prng, VolumeId } from '../../../src/base/index.ts';
import type { BlockStore } from '../../../src/blocker/index.ts';
import type { GcCycle } from '../../../src/mapper/gc/collector.ts';
import type { OpenMap } from '../../../src/mapper/index.ts';
import { VolumeIo } from '../../../src/volume/device.ts';
import { Lease } from '../../../src/volume/lease.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import type { LogBudget } from '../../../src/volume/write-log/budget.ts';
import { smallReadAheadBudget } from '../aging.ts';
import type { Logging } from '../logging.ts';
import { ManualClock } from '../manual-clock.ts';
import type { Geometry } from './geometry.ts';
import type { ReferenceDisk } from './reference-disk.ts';
import type { SimFaults } from './store.ts';

export const MAX_IN_FLIGHT = 12;
export const MAX_VOLUMES = 4;
export const MAX_SNAPSHOTS = 5;
export const MAX_STALE = 3;
const LEASE_END_MS = 1e9;
/** Time that passes in a step. */
export const STEP_MS = 0.5;

/** The store of one process. */
export interface SteppedStore extends BlockStore {
  readonly faults: SimFaults;
  /** The probability that an operation completes synchronously. */
  atOnce: number;
  /** Advances a random in-flight operation. Returns false if there is none. */
  step(): boolean;
  /** The number of journal syncs in flight that cover several sectors, of which a power failure may keep any. */
  readonly tearableSyncs?: number;
  /** Kills the process. No further operation completes. */
  die(): void;
  /** Gives later handles an empty object cache. A cached copy would hide that a snapshot has changed on the disk. */
  dropCache?(): void;
  /** Runs an operation asynchronously. */
  promise<Result>(operation: () => Result): Promise<Result>;
}

/** The storage that outlives every process, and the way to open it. */
export interface StorageBackend {
  /** Identifies the current boot. */
  readonly boot: number;
  /** The number of completed operations of all stores. */
  readonly operations: number;
  /** Counts of rare events in the store. */
  readonly counts: Readonly<Record<string, number>>;
  /** True if write-backs can fail. The page cache keeps the data for a while. */
  readonly losesWrites: boolean;
  /** True once a file system sync counts as failed, as it does if its process died before it had a result. */
  readonly hasFailedSync?: boolean;
  readonly isFull?: boolean;
  open(seed: number): SteppedStore;
  hasHeader(volume: VolumeId): boolean;
  /** Writes back a random subset. Returns true if the page cache has dropped data whose write-back failed. */
  writeBack(prng: Prng): boolean;
  /** Fails the power. The processes must already be dead. */
  losePower(prng: Prng): void;
}

/** The hooks of a planted bug. */
export interface Hooks {
  readonly map?: (map: OpenMap) => void;
  readonly served?: (served: ServedVolume) => void;
  readonly collection?: (collection: GcCycle) => void;
}

/** The parameters of a run that ages its volumes. */
interface Aging {
  /** The probability of a snapshot per step. */
  readonly snapshots: number;
  /** The fraction of requests from the ordinary workload, whose large writes undo the aging. */
  readonly ordinaryIos: number;
  /** The mean number of blocks that the merge policy selects at a time. */
  readonly merges: number;
  /** Low limits make leaves split, and changes wait for a checkpoint. */
  readonly pageLimits: { readonly leafBytes: number; readonly dirtyBytes: number };
}

export interface SimulationOptions {
  readonly seed: number;
  readonly steps: number;
  readonly faults: boolean;
  readonly hooks?: Hooks;
  readonly geometry?: Geometry;
  readonly aging?: Aging;
  /** With it, the store is like RADOS, and volumes have write logs. */
  readonly logging?: Logging;
  /** The first volume starts from a map with placed entries, not from an empty one. */
  readonly isPlaced?: boolean;
  readonly isEncrypted?: boolean;
  /** A simulated store over a simulated disk by default. */
  readonly ground?: StorageBackend;
  /** The probability of a crash per step. */
  readonly deaths?: number;
  /** The probability per step that the owner pauses beyond its lease. Its in-flight I/O lands later. */
  readonly failovers?: number;
  readonly handOvers?: number;
  readonly collections?: number;
  /** The probability that another process takes over a volume's log and dies, before the volume is opened. */
  readonly cutTakeovers?: number;
  /** The first volume has the map and the log of an old release. */
  readonly isOld?: boolean;
  /** The probability per step that a cooling interval passes. */
  readonly coolings?: number;
  /** The fraction of I/Os that are additional flushes. */
  readonly flushes?: number;
  /** The power fails during each journal sync that it can tear. */
  readonly tearsSyncs?: boolean;
}

/** The operations that a crash can interrupt. */
export type CutShort = 'write' | 'flush' | 'snapshot' | 'clone' | 'remove' | 'fold' | 'merge' | 'handOver' | 'collect';

export class SimIo extends VolumeIo {
  readonly finished: (error: ArchipelagoError | null) => void;

  constructor(finished: (error: ArchipelagoError | null) => void) {
    super();
    this.finished = finished;
  }

  override done(error: ArchipelagoError | null): void {
    this.finished(error);
  }
}

export class Disk {
  readonly id: VolumeId;
  readonly initialRoot: PageRef | null;
  readonly reference: ReferenceDisk;
  map: OpenMap | null = null;
  served: ServedVolume | null = null;
  inFlight = 0;
  maintained = false;
  /** The newest epoch for which a lost write was reported to the guest. */
  reportedLossEpoch = 0;
  /** The newest epoch under which it was served. */
  servedUnder = 0;

  constructor(id: VolumeId, initialRoot: PageRef | null, reference: ReferenceDisk) {
    this.id = id;
    this.initialRoot = initialRoot;
    this.reference = reference;
  }

  /** Records a reported loss. Later writes have the usual guarantees. */
  reportLoss(epoch: number): void {
    this.reference.giveUp();
    this.reportedLossEpoch = epoch;
  }
}

export interface Snapshot {
  readonly id: VolumeId;
  readonly root: PageRef | null;
  /** Null until it was read for the first time. */
  values: Map<number, number> | null;
  readonly possible: Map<number, number[]>;
}

/** A process whose lease expires by its own clock. */
export class Process {
  readonly store: SteppedStore;
  readonly clock = new ManualClock();
  /** Separate, so that the jump to the end of the lease does not run all timers in between. */
  private readonly leaseClock = new ManualClock();
  readonly lease = new Lease(this.leaseClock);
  readonly readAheadBudget = smallReadAheadBudget(this.clock);
  logBudget: LogBudget | undefined;

  constructor(store: SteppedStore) {
    this.store = store;
    this.lease.extend(LEASE_END_MS);
  }

  /** Simulates a pause beyond the lease. In-flight I/O continues, but is not acknowledged. */
  expire(): void {
    this.leaseClock.advance(LEASE_END_MS);
  }
}
