/**
 * Records the durable end of a log in the registry, so that the next owner and garbage collection detect a missing or
 * truncated log.
 */
import { type Clock, type Log, SerialQueue, type Timer } from '../base/index.ts';
import type { LogEnd } from '../registry/index.ts';

export interface EndRecorder {
  readonly record: (end: LogEnd) => Promise<unknown>;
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
  private announcedSegment = -1;
  private timer: Timer | null = null;

  constructor(recorder: EndRecorder | null, log: Log) {
    this.recorder = recorder;
    this.log = log;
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
    else this.timer ??= recorder.clock?.setTimer(RECORD_END_MS, () => this.recordInBackground()) ?? null;
    this.announcedSegment = end.segment;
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
      const { recorder, durable } = this;
      if (durable === null || durable === this.recorded || recorder === null) return;
      await recorder.record({ segment: durable.segment, length: durable.length });
      this.recorded = durable;
    });
  }
}
