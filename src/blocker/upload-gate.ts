/**
 * Admission control for uploads, based on free space. Uploads stop while there is still space for guests: a refused
 * upload can be retried, but a refused write pauses a VM. Each process has its own gate.
 */
import { ArchipelagoError, type Clock, CoalescedRuns, withTimeout } from '../base/index.ts';

const GIB = 2 ** 30;
/** With less spare space than this, each decision uses the newest measurement that the store can give. */
const SCARCE_BYTES = GIB;
const MEASUREMENT_TTL_MS = 1000;
/** After this time, decisions use the previous measurement: Ceph's OSDs may work while its monitors do not respond. */
const MEASUREMENT_WAIT_MS = 2000;
/** The same if the previous measurement found little space: an idle process may have missed that space was freed. */
const SCARCE_WAIT_MS = 10_000;
/** A measurement that failed this long ago says nothing about the next one. */
const FAILURE_TTL_MS = 30_000;
/** Data stops this much earlier than index records, so that an upload whose blocks were admitted can be committed. */
const COMMIT_BYTES = 256 << 10;
/** The fraction of the spare space that one process may have in flight. Other processes use the same measurement. */
const IN_FLIGHT_PART = 1 / 4;
const FULL_HINT = 'delete objects, volumes or snapshots and run `archipelago gc run --now`, or enlarge the store';

export interface SpaceMeasurement {
  readonly usedBytes: number;
  /** The space that uploads may still use. Negative beyond the limit; infinite if the store reports no limit. */
  readonly spareBytes: number;
  /** Set if the store has no space because its pool is gone. */
  readonly loss?: ArchipelagoError;
}

export interface UploadGateOptions {
  readonly measure: () => Promise<SpaceMeasurement>;
  /** How long a write may be missing from measurements. */
  readonly lagMs: number;
  readonly clock: Clock;
}

/** Returns the free space that uploads must leave for guests. */
export function headroomBytes(capacityBytes: number): number {
  return Math.min(capacityBytes / 12, 2 * GIB + capacityBytes / 100);
}

/** Returns the corresponding headroom in inodes, or in objects of a Ceph quota. */
export function headroomObjects(capacity: number): number {
  return Math.min(capacity / 12, 65_536 + capacity / 100);
}

/** The message reaches clients, so it names no path. */
export function storeFull(cause?: unknown, hint = FULL_HINT): ArchipelagoError {
  return new ArchipelagoError('no-space', 'the store has no space left', { cause, hint });
}

export class UploadGate {
  private readonly options: UploadGateOptions;
  private readonly measurements = new CoalescedRuns(() => this.measure());
  private latest: SpaceMeasurement = { usedBytes: Number.POSITIVE_INFINITY, spareBytes: Number.POSITIVE_INFINITY };
  private measuredAtMs = Number.NEGATIVE_INFINITY;
  private isUnresponsive = false;
  /** Bytes that were written but are not yet reflected in `latest`. */
  private unmeasuredBytes = 0;
  /** The writes of the last `lagMs`, by second. */
  private recent: { atMs: number; bytes: number }[] = [];
  private inFlightBytes = 0;
  private waiting: (() => void)[] = [];

  constructor(options: UploadGateOptions) {
    this.options = options;
  }

  private get spareBytes(): number {
    return this.latest.spareBytes - this.unmeasuredBytes;
  }

  /** True if uploads may be refused soon, as of the last `refresh`. */
  get isScarce(): boolean {
    return this.spareBytes < SCARCE_BYTES;
  }

  /** Measures again if the last measurement is too old. Never rejects. */
  async refresh(): Promise<void> {
    const { clock, lagMs } = this.options;
    const ageMs = clock.nowMs() - this.measuredAtMs;
    if (ageMs < MEASUREMENT_TTL_MS && (lagMs > 0 || !this.isScarce)) return;
    if (ageMs > FAILURE_TTL_MS && this.measurements.inFlight === null) this.isUnresponsive = false;
    const measured = (lagMs > 0 ? this.measurements.inFlight : null) ?? this.measurements.run();
    if (this.isUnresponsive) return;
    await withTimeout(measured, this.isScarce ? SCARCE_WAIT_MS : MEASUREMENT_WAIT_MS, clock).catch(() => {
      this.isUnresponsive = true;
    });
  }

  /** Throws `no-space` if the object index must not grow, as of the last `refresh`. */
  admitRecord(): void {
    if (this.spareBytes < 0) throw storeFull();
  }

  /** Rejects with `no-space` if this much data would not fit. It reserves nothing. */
  async admitData(bytes: number): Promise<void> {
    await this.refresh();
    if (this.spareBytes < bytes + COMMIT_BYTES) throw this.latest.loss ?? storeFull();
  }

  /** Runs `write` if its bytes fit. `undo` removes them if other processes have used the same space meanwhile. */
  async write(bytes: number, write: () => Promise<void>, undo: () => Promise<unknown>): Promise<void> {
    while (this.inFlightBytes > 0 && this.inFlightBytes + bytes > this.spareBytes * IN_FLIGHT_PART) {
      await new Promise<void>((resolve) => this.waiting.push(resolve));
    }
    this.inFlightBytes += bytes;
    try {
      await this.admitData(bytes);
      await write();
      this.recordWritten(bytes);
      if (!this.isScarce) return;
      await this.refresh();
      if (this.spareBytes >= 0) return;
      await undo();
      throw storeFull();
    } finally {
      this.inFlightBytes -= bytes;
      for (const resume of this.waiting.splice(0)) resume();
    }
  }

  /** Counts bytes as used until measurements reflect them. */
  recordWritten(bytes: number): void {
    const atMs = this.options.clock.nowMs();
    const last = this.recent.at(-1);
    if (last !== undefined && Math.floor(last.atMs / 1000) === Math.floor(atMs / 1000))
      Object.assign(last, { atMs, bytes: last.bytes + bytes });
    else this.recent.push({ atMs, bytes });
    this.unmeasuredBytes += bytes;
  }

  /** Resolves when no measurement is in flight. */
  async idle(): Promise<void> {
    await this.measurements.inFlight;
  }

  private async measure(): Promise<void> {
    const { clock, lagMs, measure } = this.options;
    const startedMs = clock.nowMs();
    try {
      const measurement = await measure();
      const grownBytes = Math.max(0, measurement.usedBytes - this.latest.usedBytes);
      this.recent = this.recent.filter(({ atMs }) => atMs > startedMs - lagMs);
      const recentBytes = this.recent.reduce((sum, { bytes }) => sum + bytes, 0);
      this.unmeasuredBytes = Math.max(0, Math.min(this.unmeasuredBytes - grownBytes, recentBytes));
      this.latest = measurement;
      this.isUnresponsive = false;
    } catch {
      // If the store is failing, the writes report that themselves.
      this.isUnresponsive = true;
    }
    this.measuredAtMs = startedMs;
  }
}
