/**
 * Groups records into frames, and keeps up to four frames in flight. A frame is *applied* once it and all earlier ones
 * are stored.
 *
 * Invariant: records are applied in the order in which they were added, which is the order of a replay. After a failed
 * append no frame is applied: the failed one may or may not be stored, and only a takeover can determine that.
 */
import { ArchipelagoError, type BufferPool, type Clock } from '../../base/index.ts';
import type { VolumeIo } from '../device.ts';
import { IoQueue } from '../io-queue.ts';
import { type Frame, type FrameCodec, PAGE_BYTES, RECORD_HEADER_BYTES } from './frames.ts';
import type { Slots } from './slots.ts';

export const FRAMES_IN_FLIGHT = 4;
/** How long a frame waits for the next write of a burst, or for those that follow acknowledgements. */
const GATHER_MS = 0.2;
/** Bounds that wait where the clock does not advance between turns of the event loop. */
const GATHER_TURNS = 100;
/** A burst waits in total for at most this part of the latest append's duration, and for at most `MAX_BURST_MS`. */
const BURST_PART = 1 / 4;
const MAX_BURST_MS = 2;

export interface SentFrame extends Frame {
  readonly records: readonly VolumeIo[];
  isStored: boolean;
}

export interface AppenderOwner {
  /** The oldest applied frame that a replay needs, or infinity. */
  readonly oldestNeeded: number;
  applied(frame: SentFrame): void;
  stop(error: ArchipelagoError): void;
}

export interface AppenderOptions {
  readonly epoch: number;
  readonly codec: FrameCodec;
  readonly slots: Slots;
  readonly pool: BufferPool;
  readonly clock: Clock;
  readonly later: (run: () => void) => void;
  readonly frameBytes: number;
}

export class Appender {
  /** The first frame that is not applied. */
  end = 1;
  private first = 1;
  private readonly owner: AppenderOwner;
  private readonly options: AppenderOptions;
  private readonly queue = new IoQueue();
  private queued = 0;
  private readonly inFlight: SentFrame[] = [];
  private isScheduled = false;
  private awaitedRecords = 0;
  private gatherUntilMs = 0;
  private gatherTurns = 0;
  /** The records of the latest *burst*: those that arrive at an idle log, until its first frame is stored. */
  private burstRecords = 0;
  private isInBurst = false;
  private burstUntilMs = 0;
  private appendMs = 0;

  constructor(owner: AppenderOwner, options: AppenderOptions) {
    this.owner = owner;
    this.options = options;
  }

  get isIdle(): boolean {
    return this.queued === 0 && this.inFlight.length === 0;
  }

  /** Starts this epoch at the end of the replay. */
  startAt(sequence: number): void {
    this.first = sequence;
    this.end = sequence;
  }

  /** Queues a write, or a cancel, which has no data. */
  add(record: VolumeIo): void {
    if (this.isIdle) this.startBurst();
    if (this.isInBurst && ++this.burstRecords < this.awaitedRecords) this.startWaiting(this.burstUntilMs);
    this.queue.push(record);
    this.queued++;
    this.schedule();
  }

  /** Returns the records that were not applied. None may be added afterwards. */
  stop(): VolumeIo[] {
    const records = this.inFlight.splice(0).flatMap((frame) => frame.records);
    for (let record = this.queue.shift(); record !== null; record = this.queue.shift()) records.push(record);
    this.queued = 0;
    return records;
  }

  /** A client that waits for all its writes, as before a flush, tends to send the same number again. */
  private startBurst(): void {
    const waitMs = Math.max(GATHER_MS, Math.min(this.appendMs * BURST_PART, MAX_BURST_MS));
    this.burstUntilMs = this.options.clock.nowMs() + waitMs;
    this.awaitedRecords = this.burstRecords;
    this.burstRecords = 0;
    this.isInBurst = true;
  }

  private get maySend(): boolean {
    return this.queued > 0 && this.inFlight.length < FRAMES_IN_FLIGHT;
  }

  private schedule(): void {
    if (this.isScheduled || !this.maySend) return;
    this.isScheduled = true;
    this.options.later(this.sendQueued);
  }

  private readonly sendQueued = (): void => {
    this.isScheduled = false;
    const mayWait = this.queued < this.awaitedRecords && this.gatherTurns-- > 0;
    if (mayWait && this.options.clock.nowMs() < this.gatherUntilMs) this.schedule();
    else while (this.maySend) this.send();
  };

  private send(): void {
    const { epoch, codec, slots, pool, clock } = this.options;
    const frame: SentFrame = {
      epoch,
      sequence: this.end + this.inFlight.length,
      start: Math.min(this.owner.oldestNeeded, this.end),
      first: this.first,
      confirmed: this.end,
      records: this.takeRecords(),
      isStored: false,
    };
    this.inFlight.push(frame);
    const bytes = codec.encode(frame);
    const sentMs = clock.nowMs();
    slots.append(frame, bytes).then(
      () => {
        this.appendMs = clock.nowMs() - sentMs;
        pool.release(bytes);
        this.stored(frame);
      },
      (error: unknown) => this.failed(frame, error),
    );
  }

  private takeRecords(): VolumeIo[] {
    const records: VolumeIo[] = [];
    // One page is left for the header and the cipher.
    let freeBytes = this.options.frameBytes - PAGE_BYTES;
    for (let record = this.queue.first; record !== null; record = this.queue.first) {
      freeBytes -= RECORD_HEADER_BYTES + record.data.byteLength;
      if (freeBytes < 0 && records.length > 0) break;
      this.queue.shift();
      records.push(record);
    }
    this.queued -= records.length;
    return records;
  }

  private stored(frame: SentFrame): void {
    frame.isStored = true;
    if (frame !== this.inFlight[0]) return;
    this.isInBurst = false;
    this.gather();
    for (let next: SentFrame | undefined = frame; next?.isStored; next = this.inFlight[0]) {
      this.inFlight.shift();
      this.end++;
      this.owner.applied(next);
    }
    this.schedule();
  }

  /** Lets the next frame wait for its share of the outstanding records, which their clients are about to replace. */
  private gather(): void {
    let outstanding = this.queued;
    for (const { records } of this.inFlight) outstanding += records.length;
    const expected = this.queued + (this.inFlight[0]?.records.length ?? 0);
    this.awaitedRecords = Math.min(expected, Math.floor(outstanding / FRAMES_IN_FLIGHT));
    this.startWaiting();
  }

  private startWaiting(latestMs = Number.POSITIVE_INFINITY): void {
    this.gatherUntilMs = Math.min(this.options.clock.nowMs() + GATHER_MS, latestMs);
    this.gatherTurns = GATHER_TURNS;
  }

  private failed({ sequence }: SentFrame, error: unknown): void {
    this.owner.stop(ArchipelagoError.from(error, `appending frame ${sequence} to the write log`));
  }
}
