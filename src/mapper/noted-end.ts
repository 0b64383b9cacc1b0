/**
 * Tells the registry how far a log is durable, so that the next owner and garbage collection detect a log that is
 * missing or has lost its end.
 */
import { type Clock, type Log, OneAtATime, type Timer } from '../base/index.ts';
import type { LogEnd } from '../registry/index.ts';

export interface EndRecorder {
  /** False below the feature level that has the record. */
  readonly isEnabled: () => boolean;
  readonly record: (end: LogEnd) => Promise<unknown>;
  /** Null where the owner calls `note` regularly by itself, as that of the object index does. */
  readonly clock: Clock | null;
}

/** A flush is recorded within this time. */
export const NOTE_END_MS = 10_000;

export class NotedEnd {
  private readonly recorder: EndRecorder | null;
  private readonly log: Log;
  private readonly turns = new OneAtATime();
  private durable: LogEnd | null = null;
  private noted: LogEnd | null = null;
  private announcedSegment = -1;
  private timer: Timer | null = null;

  constructor(recorder: EndRecorder | null, log: Log) {
    this.recorder = recorder;
    this.log = log;
  }

  /**
   * A flush has covered the log up to `end`. The first one in each journal segment is recorded at once, others
   * together. No flush waits for that.
   */
  advance(end: LogEnd): void {
    const { recorder } = this;
    this.durable = end;
    if (end === this.noted || !recorder?.isEnabled()) return;
    if (end.segment !== this.announcedSegment) this.noteInBackground();
    else this.timer ??= recorder.clock?.setTimer(NOTE_END_MS, () => this.noteInBackground()) ?? null;
    this.announcedSegment = end.segment;
  }

  private noteInBackground(): void {
    this.stop();
    this.note().catch((error: unknown) =>
      this.log.debug({ error: String(error) }, 'the end of the log was not recorded'),
    );
  }

  /** Cancels the record that is due. */
  stop(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  /** Resolves when the registry has all that was durable at the call. */
  note(): Promise<void> {
    return this.turns.run(async () => {
      const { recorder, durable } = this;
      if (durable === null || durable === this.noted || !recorder?.isEnabled()) return;
      await recorder.record({ segment: durable.segment, length: durable.length });
      this.noted = durable;
    });
  }
}
