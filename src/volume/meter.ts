/** Collects statistics of client I/O and store latency in this process, without allocating per request. */
import {
  ArchipelagoError,
  BoundedMap,
  type Clock,
  type ErrorCode,
  type TimingStatistics,
  Timings,
  type VolumeId,
} from '../base/index.ts';
import type { IoKind, VolumeIo } from './device.ts';
import { MAX_MICROSECONDS, type VolumeCounters } from './load/counters.ts';

/** Indexed by I/O kind. */
export const IO_NAMES = ['read', 'write', 'flush', 'zero'] as const;

/** The codes by which the metrics count failures. Any other failure counts as the first. */
export const FAILURES = [
  'io-error',
  'corrupt',
  'no-space',
  'unavailable',
  'timeout',
  'internal',
] as const satisfies readonly ErrorCode[];

/** The arrays are indexed by kind, as in `IO_NAMES`. */
export interface IoStatistics {
  readonly io: readonly TimingStatistics[];
  readonly bytes: readonly number[];
  /** Indexed by kind, then by code as in `FAILURES`. */
  readonly failures: readonly (readonly number[])[];
  /** Requests in flight. */
  readonly waiting: number;
  /** The age of the oldest request in flight. */
  readonly oldestMs: number;
  /** Store latency only. A flush here includes all work that makes a client's flush durable. */
  readonly store: readonly TimingStatistics[];
  /** How long I/O was paused by each handover from this process. */
  readonly handoverPauses: TimingStatistics;
}

/** The latest failed request or attach of a volume. */
interface VolumeFailure {
  readonly id: VolumeId;
  readonly code: ErrorCode;
  readonly atMs: number;
}

const MAX_FAILED_VOLUMES = 1024;
/** The start time that marks a free slot. */
const FREE = Number.POSITIVE_INFINITY;
const INITIAL_SLOTS = 256;

/**
 * Returns true if the request was refused before it reached the store, which uses none of these errors. Every other
 * error is a failure, whatever its code.
 */
function isRejection({ code, reason }: ArchipelagoError): boolean {
  return code === 'invalid-argument' || code === 'read-only' || reason === 'volume-removed';
}

export class IoMeter {
  private readonly clock: Clock;
  private readonly io = new Timings(IO_NAMES.length);
  private readonly store = new Timings(IO_NAMES.length);
  private readonly handoverPauses = new Timings(1);
  private readonly bytes = new Float64Array(IO_NAMES.length);
  private readonly failures = new Float64Array(IO_NAMES.length * FAILURES.length);
  private readonly lastFailures = new BoundedMap<VolumeId, VolumeFailure>(MAX_FAILED_VOLUMES);
  private readonly lastRefusals = new BoundedMap<VolumeId, VolumeFailure>(MAX_FAILED_VOLUMES);
  /** The submission time of each I/O in flight, by slot. The array grows to the peak number in flight. */
  private beganMs = new Float64Array(INITIAL_SLOTS).fill(FREE);
  /**
   * The original kind of each I/O, because a device may change it and the statistics must show what the client
   * requested.
   */
  private kinds = new Uint8Array(INITIAL_SLOTS);
  /** A stack of free slots. */
  private free = Uint32Array.from({ length: INITIAL_SLOTS }, (_, slot) => slot);
  private freeSlots = INITIAL_SLOTS;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  nowMs(): number {
    return this.clock.nowMs();
  }

  /** Called when a client submits an I/O. A call of `ended` must follow. */
  began(io: VolumeIo, counters: VolumeCounters): void {
    if (this.freeSlots === 0) this.grow();
    const slot = this.free[--this.freeSlots]!;
    this.beganMs[slot] = this.clock.nowMs();
    this.kinds[slot] = io.kind;
    io.meter = this;
    io.meterSlot = slot;
    io.counters = counters;
  }

  /** `error` is null on success. */
  ended(io: VolumeIo, error: ArchipelagoError | null): void {
    const slot = io.meterSlot;
    const kind = this.kinds[slot]!;
    const elapsedMs = this.clock.nowMs() - this.beganMs[slot]!;
    this.io.add(kind, elapsedMs);
    this.beganMs[slot] = FREE;
    this.free[this.freeSlots++] = slot;
    io.meter = null;
    if (error === null) {
      this.bytes[kind]! += io.length;
      io.counters!.succeeded(kind, io.length, Math.min(elapsedMs * 1000 + 0.5, MAX_MICROSECONDS) | 0);
    } else if (!io.isAbandoned() && !isRejection(error)) this.failed(io, kind, error);
  }

  /** Records a completed store operation that started at `beganMs`. */
  stored(kind: IoKind, beganMs: number): void {
    this.store.add(kind, this.clock.nowMs() - beganMs);
  }

  attached(id: VolumeId): void {
    this.lastRefusals.delete(id);
  }

  /** Records that no node could serve the volume to a new client, unless a lock is the cause. */
  refused(id: VolumeId, { code, cause }: ArchipelagoError): void {
    if (cause instanceof ArchipelagoError && cause.code === 'in-use') return;
    this.lastRefusals.set(id, { id, code, atMs: this.clock.nowMs() });
  }

  /** Records a failed request for the extents of a volume. */
  extentsFailed(id: VolumeId, error: ArchipelagoError): void {
    if (!isRejection(error)) this.lastFailures.set(id, { id, code: error.code, atMs: this.clock.nowMs() });
  }

  handedOver(pauseMs: number): void {
    this.handoverPauses.add(0, pauseMs);
  }

  statistics(): IoStatistics {
    const oldest = this.beganMs.reduce((oldestMs, beganMs) => Math.min(oldestMs, beganMs), FREE);
    return {
      io: this.io.statistics(),
      bytes: [...this.bytes],
      failures: IO_NAMES.map((_, kind) => [
        ...this.failures.subarray(kind * FAILURES.length, (kind + 1) * FAILURES.length),
      ]),
      waiting: this.beganMs.length - this.freeSlots,
      oldestMs: oldest === FREE ? 0 : this.clock.nowMs() - oldest,
      store: this.store.statistics(),
      handoverPauses: this.handoverPauses.statistics()[0]!,
    };
  }

  failedVolumes(step: 'io' | 'attach', withinMs: number): VolumeFailure[] {
    const sinceMs = this.clock.nowMs() - withinMs;
    const failures = step === 'io' ? this.lastFailures : this.lastRefusals;
    return [...failures.values()].filter(({ atMs }) => atMs > sinceMs);
  }

  private failed(io: VolumeIo, kind: number, error: ArchipelagoError): void {
    const { code } = error;
    const at = Math.max(0, (FAILURES as readonly ErrorCode[]).indexOf(code));
    this.failures[kind * FAILURES.length + at]!++;
    io.counters!.failed();
    const { id } = io.counters!;
    if (!io.isRetriedAfter(error)) this.lastFailures.set(id, { id, code, atMs: this.clock.nowMs() });
  }

  /** Called when every slot is in use. */
  private grow(): void {
    const slots = this.beganMs.length;
    const beganMs = new Float64Array(2 * slots).fill(FREE);
    beganMs.set(this.beganMs);
    const kinds = new Uint8Array(2 * slots);
    kinds.set(this.kinds);
    this.beganMs = beganMs;
    this.kinds = kinds;
    this.free = Uint32Array.from({ length: 2 * slots }, (_, at) => slots + at);
    this.freeSlots = slots;
  }
}
