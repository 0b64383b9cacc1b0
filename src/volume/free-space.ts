/**
 * Holds changes that a full store has rejected atomically. They wait up to ten seconds for free space, and then fail
 * with `no-space`. QEMU pauses the guest on that error, and an operator must resume it.
 *
 * A waiting change has no store operation in flight and holds no block, so it delays neither reads nor a change of
 * owner. Later I/O may overtake it, as with any two concurrent requests. Once its client has the error, no part of it
 * is ever executed.
 */
import { type ArchipelagoError, assert, type Clock, type Timer } from '../base/index.ts';
import { abandonedError, changes, type VolumeIo } from './device.ts';

export const FREE_SPACE_WAIT_MS = 10_000;
/** The interval at which the oldest change is retried as a probe for all. */
const PROBE_MS = 500;

/** The volume that admitted the changes. */
export interface FreeSpaceQueueOwner {
  /** Retries an I/O. */
  resume(io: VolumeIo): void;
  /** Fails an I/O that will not be executed. */
  refuse(io: VolumeIo, error: ArchipelagoError): void;
}

interface Waiting {
  readonly io: VolumeIo;
  /** The store's error. */
  readonly error: ArchipelagoError;
}

export class FreeSpaceQueue {
  private readonly owner: FreeSpaceQueueOwner;
  private readonly clock: Clock;
  /** Oldest first. */
  private waiting: Waiting[] = [];
  /** The probe: the I/O that was retried and has not completed yet. */
  private probe: VolumeIo | null = null;
  private timer: Timer | null = null;
  private stopped = false;
  private ended = false;

  constructor(owner: FreeSpaceQueueOwner, clock: Clock) {
    this.owner = owner;
    this.clock = clock;
  }

  /**
   * Called with the result of a change. Returns true if the change now waits here; otherwise the caller must complete
   * it.
   */
  holds(io: VolumeIo, error: ArchipelagoError | null): boolean {
    const wasProbe = io === this.probe;
    if (wasProbe) this.probe = null;
    const isRefused = error?.code === 'no-space';
    const nowMs = this.clock.nowMs();
    if (isRefused && io.spaceDeadlineMs === 0) io.spaceDeadlineMs = nowMs + FREE_SPACE_WAIT_MS;
    // A waiting part keeps its whole I/O in flight, which would block a drain.
    if (!isRefused || this.ended || (io.part && this.stopped) || nowMs >= io.spaceDeadlineMs) {
      io.spaceDeadlineMs = 0;
      if (wasProbe && !isRefused) this.resumeAll();
      return false;
    }
    if (wasProbe) this.waiting.unshift({ io, error });
    else this.waiting.push({ io, error });
    this.timer ??= this.clock.setTimer(PROBE_MS, () => this.poll());
    return true;
  }

  /**
   * Called for each new I/O. Fails the waiting changes that it overwrites: their client may have died unnoticed, and
   * they must not undo the writes of its successor.
   */
  supersede(later: VolumeIo): void {
    if ((this.waiting.length === 0 && this.probe === null) || !changes(later.kind)) return;
    this.refuseOverlapping(later);
  }

  private refuseOverlapping({ offset, length }: VolumeIo): void {
    const overlaps = (io: VolumeIo) => io.offset < offset + length && offset < io.offset + io.length;
    if (this.probe !== null && overlaps(this.probe)) this.probe.spaceDeadlineMs = this.clock.nowMs();
    this.refuseWhere(({ io }) => overlaps(io));
  }

  /** Suspends retries until `start`. */
  stop(): void {
    this.stopped = true;
    this.refuseWhere(({ io }) => io.part);
  }

  start(): void {
    this.stopped = false;
  }

  /** Fails the waiting changes, and lets no later change wait. */
  end(): void {
    this.ended = true;
    this.refuseAll();
  }

  refuseAll(): void {
    this.refuseWhere(() => true);
  }

  private poll(): void {
    this.timer = null;
    const nowMs = this.clock.nowMs();
    this.refuseWhere(({ io }) => nowMs >= io.spaceDeadlineMs || io.isAbandoned());
    if (!this.stopped && this.probe === null) {
      const first = this.waiting.shift();
      if (first !== undefined) {
        this.probe = first.io;
        this.owner.resume(first.io);
      }
    }
    if (this.waiting.length > 0) this.timer ??= this.clock.setTimer(PROBE_MS, () => this.poll());
  }

  private resumeAll(): void {
    if (this.stopped) return;
    const { waiting } = this;
    this.waiting = [];
    for (const { io } of waiting) this.owner.resume(io);
  }

  private refuseWhere(isOver: (waiting: Waiting) => boolean): void {
    const ended = new Set(this.waiting.filter(isOver));
    if (ended.size === 0) return;
    this.waiting = this.waiting.filter((waiting) => !ended.has(waiting));
    for (const { io, error } of ended) {
      assert(io !== this.probe, 'the probe is not in the queue');
      io.spaceDeadlineMs = 0;
      this.owner.refuse(io, io.isAbandoned() ? abandonedError() : error);
    }
  }
}
