/**
 * Records the durable end of a log in the registry, so that the next owner and garbage collection detect a missing or
 * truncated log.
 */
import { type Clock, type Log, SerialQueue, type Timer } from '../base/index.ts';
import type { LogEnd } from '../registry/index.ts';

export interface EndRecorder {
  readonly record: (end: LogEnd) => Promise<unknown>;
  /** What the registry had when this ownership began. */
  readonly previous?: LogEnd | null | undefined;
  /** Null if the owner calls `note` periodically itself, as the owner of the object index does. */
  readonly clock: Clock | null;
}

/** A flush is recorded within this time. */
export const RECORD_END_MS = 10_000;

export class DurableEnd {
  private readonly recorder: EndRecorder | null;
  private readonly log: Log;
  private readonly turns = new SerialQueue();
  private durable: LogEnd | null = null;
  private recorded: LogEnd | null = null;
  private frames: number | undefined;
  private recordedFrames: number | undefined;
  private announcedSegment = -1;
  private timer: Timer | null = null;

  constructor(recorder: EndRecorder | null, log: Log) {
    this.recorder = recorder;
    this.log = log;
    this.frames = recorder?.previous?.frames;
    this.recordedFrames = this.frames;
  }

  /**
   * Called when a flush has covered the log up to `end`. The first flush in each journal segment is recorded at once,
   * and later ones are batched. A flush never waits for this.
   */
  advance(end: LogEnd): void {
    const { recorder } = this;
    this.durable = end;
    if (end === this.recorded || recorder === null) return;
    if (end.segment !== this.announcedSegment) this.recordInBackground();
    else this.recordLater();
    this.announcedSegment = end.segment;
  }

  /** Called when the write log has stored all frames below `end`. */
  advanceFrames(end: number): void {
    if (end <= (this.frames ?? 1)) return;
    this.frames = end;
    this.recordLater();
  }

  private recordLater(): void {
    this.timer ??= this.recorder?.clock?.setTimer(RECORD_END_MS, () => this.recordInBackground()) ?? null;
  }

  private recordInBackground(): void {
    this.stop();
    this.record().catch((error: unknown) =>
      this.log.debug({ error: String(error) }, 'the end of the log was not recorded'),
    );
  }

  /** Cancels the scheduled update. */
  stop(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  /** Resolves when the registry has recorded the end that was durable at the time of the call. */
  record(): Promise<void> {
    return this.turns.run(async () => {
      const { recorder, durable, frames } = this;
      const end = durable ?? recorder?.previous;
      if (!end || recorder === null || (durable === this.recorded && frames === this.recordedFrames)) return;
      await recorder.record({ segment: end.segment, length: end.length, ...(frames !== undefined && { frames }) });
      this.recorded = durable;
      this.recordedFrames = frames;
    });
  }
}
