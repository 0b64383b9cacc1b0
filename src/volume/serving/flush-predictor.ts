/**
 * Recognizes a client that flushes after every N writes, as a database or a log does. The volume can then start the
 * sync while the last write's response and the flush are still on their way.
 *
 * A wrong prediction costs one sync, and the next one needs a new series of equal intervals.
 */

const EQUAL_INTERVALS = 4;

export class FlushPredictor {
  /** The writes since the last flush. */
  private writes = 0;
  /** The writes between the last two flushes, and the number of consecutive intervals of that length. */
  private interval = 0;
  private repeats = 0;

  /** Records a completed write without FUA. Returns true if a flush is likely to follow it. */
  recordWrite(): boolean {
    return ++this.writes === this.interval && this.repeats >= EQUAL_INTERVALS;
  }

  recordFlush(): void {
    if (this.writes === 0) return;
    this.repeats = this.writes === this.interval ? this.repeats + 1 : 1;
    this.interval = this.writes;
    this.writes = 0;
  }

  /** A write with FUA needs a sync after itself, so one that started before it was wasted. */
  recordFuaWrite(): void {
    if (this.writes > 0) this.repeats = 0;
    this.writes = 0;
  }
}
