/**
 * Changes that a full store has refused, each as a whole. They wait for room, ten seconds at most, and their clients
 * are told `no-space` then: QEMU pauses a guest for that, which somebody has to continue.
 *
 * What waits here is not in the store's hands and holds no block, so it keeps no read and no change of owner waiting.
 * What comes after it may be done before it, as with any two requests that are under way at a time; but once it was
 * answered, nothing of it is ever done.
 */
import { type ArchipelagoError, assert, type Clock, type Timer } from '../base/index.ts';
import { abandonedError, type VolumeIo } from './device.ts';

const WAIT_MS = 10_000;
/** How often one of them, the oldest, asks for all. */
const ASK_MS = 500;

/** Who had admitted them. */
export interface RoomOwner {
  /** Takes an I/O up again. */
  resume(io: VolumeIo): void;
  /** Ends one that will not be done. */
  refuse(io: VolumeIo, error: ArchipelagoError): void;
}

interface Waiting {
  readonly io: VolumeIo;
  /** What the store has said. */
  readonly error: ArchipelagoError;
}

export class WaitingForRoom {
  private readonly owner: RoomOwner;
  private readonly clock: Clock;
  /** The oldest first. */
  private waiting: Waiting[] = [];
  /** Was taken up again, and has no answer yet. */
  private asking: VolumeIo | null = null;
  private timer: Timer | null = null;
  private stopped = false;
  private ended = false;

  constructor(owner: RoomOwner, clock: Clock) {
    this.owner = owner;
    this.clock = clock;
  }

  /** Told how a change has ended. True when it waits here now; otherwise it is to be answered. */
  keeps(io: VolumeIo, error: ArchipelagoError | null): boolean {
    const hasAsked = io === this.asking;
    if (hasAsked) this.asking = null;
    const isRefused = error?.code === 'no-space';
    const nowMs = this.clock.nowMs();
    if (isRefused && io.roomUntilMs === 0) io.roomUntilMs = nowMs + WAIT_MS;
    // A part keeps the rest of its I/O under way, and so whoever stops the volume.
    if (!isRefused || this.ended || (io.part && this.stopped) || nowMs >= io.roomUntilMs) {
      io.roomUntilMs = 0;
      if (hasAsked && !isRefused) this.resumeAll();
      return false;
    }
    if (hasAsked) this.waiting.unshift({ io, error });
    else this.waiting.push({ io, error });
    this.timer ??= this.clock.setTimer(ASK_MS, () => this.look());
    return true;
  }

  /** Nothing is taken up until `go`. */
  stop(): void {
    this.stopped = true;
    this.refuseWhere(({ io }) => io.part);
  }

  go(): void {
    this.stopped = false;
  }

  /** Nobody waits for room any more: what is here is refused, and so is what comes. */
  end(): void {
    this.ended = true;
    this.refuseAll();
  }

  refuseAll(): void {
    this.refuseWhere(() => true);
  }

  private look(): void {
    this.timer = null;
    const nowMs = this.clock.nowMs();
    this.refuseWhere(({ io }) => nowMs >= io.roomUntilMs || io.isAbandoned());
    if (!this.stopped && this.asking === null) {
      const first = this.waiting.shift();
      if (first !== undefined) {
        this.asking = first.io;
        this.owner.resume(first.io);
      }
    }
    if (this.waiting.length > 0) this.timer ??= this.clock.setTimer(ASK_MS, () => this.look());
  }

  private resumeAll(): void {
    if (this.stopped) return;
    const { waiting } = this;
    this.waiting = [];
    for (const { io } of waiting) this.owner.resume(io);
  }

  private refuseWhere(isOver: (waiting: Waiting) => boolean): void {
    const over = this.waiting.filter(isOver);
    if (over.length === 0) return;
    this.waiting = this.waiting.filter((waiting) => !over.includes(waiting));
    for (const { io, error } of over) {
      assert(io !== this.asking, 'what asks does not wait');
      io.roomUntilMs = 0;
      this.owner.refuse(io, io.isAbandoned() ? abandonedError() : error);
    }
  }
}
