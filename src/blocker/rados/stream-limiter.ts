/**
 * Limits the bytes of large operations in flight while another volume sends small ones, which would queue behind them
 * in the network and in the OSDs. Without such contention there is no limit.
 *
 * Volumes take turns, the operations of one volume start in order, and each volume may always have one in flight.
 */
import type { Clock, Timer, VolumeId } from '../../base/index.ts';
import { NO_LIMITS } from './limits.ts';
import { Window, type WindowEntry, type WindowLimits } from './window.ts';

/** A small operation keeps the limit on for this long. */
const CONTENTION_MS = 250;
/** An older operation no longer counts, so that those of a stalled OSD do not hold back the others. */
const STALLED_MS = 200;
const STALL_CHECK_MS = 100;
/** The flow of all operations without a volume, such as the reads of snapshots. */
const NO_VOLUME = -1;

export interface StreamOperation {
  readonly requester: VolumeId | null;
  readonly sizeBytes: number;
}

interface Ticket<Operation> extends WindowEntry<Ticket<Operation>> {
  readonly operation: Operation;
}

export class StreamLimiter<Operation extends StreamOperation> {
  /** The limits under contention. */
  limits: WindowLimits = NO_LIMITS;
  private readonly clock: Clock;
  private readonly window: Window<Ticket<Operation>>;
  /** The operations that count towards the limit, oldest first. */
  private readonly counted = new Map<Operation, { readonly slot: number; readonly startedMs: number }>();
  /** The volume and time of the last small operation, and the time of the last one of any other volume. */
  private smallRequester: VolumeId | null = null;
  private smallAtMs = Number.NEGATIVE_INFINITY;
  private otherSmallAtMs = Number.NEGATIVE_INFINITY;
  private contendedUntilMs = Number.NEGATIVE_INFINITY;
  /** Runs while operations wait. */
  private timer: Timer | null = null;

  /** `start` must not call back into the limiter. */
  constructor(clock: Clock, start: (operation: Operation) => void) {
    this.clock = clock;
    this.window = new Window(Number.POSITIVE_INFINITY, NO_LIMITS, (slot, { operation }) => {
      this.counted.set(operation, { slot, startedMs: clock.nowMs() });
      start(operation);
    });
  }

  recordSmall(requester: VolumeId | null, nowMs: number): void {
    if (requester !== this.smallRequester) this.otherSmallAtMs = this.smallAtMs;
    this.smallRequester = requester;
    this.smallAtMs = nowMs;
  }

  submit(operation: Operation): void {
    this.chooseLimits(operation);
    const { requester, sizeBytes } = operation;
    this.window.submit({ operation, flow: requester ?? NO_VOLUME, chargedBytes: sizeBytes, next: null });
    this.updateTimer();
  }

  /** Must be called when an operation has completed. */
  release(operation: Operation): void {
    const place = this.counted.get(operation);
    if (place === undefined) return;
    this.counted.delete(operation);
    this.chooseLimits(operation);
    this.window.release(place.slot);
    this.updateTimer();
  }

  /** Must be called periodically. */
  dropIdleFlows(): void {
    this.window.dropIdleFlows();
  }

  /** A volume's own small operations are no contention: a large read of a partial block includes some. */
  private chooseLimits({ requester }: Operation): void {
    const neighborAtMs = requester === this.smallRequester ? this.otherSmallAtMs : this.smallAtMs;
    this.contendedUntilMs = Math.max(this.contendedUntilMs, neighborAtMs + CONTENTION_MS);
    this.window.limits = this.clock.nowMs() < this.contendedUntilMs ? this.limits : NO_LIMITS;
  }

  private updateTimer(): void {
    if (this.window.waiting > 0) {
      this.timer ??= this.clock.setTimer(STALL_CHECK_MS, () => this.releaseStalled());
      return;
    }
    this.timer?.cancel();
    this.timer = null;
  }

  private releaseStalled(): void {
    this.timer = null;
    const nowMs = this.clock.nowMs();
    for (const [operation, { startedMs }] of this.counted) {
      if (nowMs - startedMs < STALLED_MS) break;
      this.release(operation);
    }
    this.updateTimer();
  }
}
