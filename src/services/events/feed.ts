/** A view that streams carry in addition to the changes. It is read once per node, whatever the number of clients. */
import { CoalescedRuns, type Log } from '../../base/index.ts';

export interface FeedSource {
  /** Every client gets the same value, so it must contain only what a reader may see. */
  read(): Promise<unknown>;
  /** If set, each value is sent, even if it equals the previous one. */
  readonly repeats?: true;
  /** The number of ticks from one read to the next. The default is 1. */
  readonly intervalTicks?: () => number;
}

const CALLS_PER_TICK = 64;
/** A new `checkedAt` alone counts as a change at this interval, so that a client can detect a stalled feed. */
const CHECKED_AT_STEP_MS = 5000;

const roundCheckedAt = (key: string, value: unknown) =>
  key === 'checkedAt' ? Math.floor(Date.parse(String(value)) / CHECKED_AT_STEP_MS) : value;

/**
 * Returns the interval of a feed that calls all members. It is never 2: a load window is discarded at that age, so the
 * load would need two calls per node.
 */
export function feedIntervalTicks(members: number): number {
  return members <= 2 * CALLS_PER_TICK ? 1 : Math.ceil(members / CALLS_PER_TICK);
}

export class Feed {
  /** Null while no client includes the feed. A new object for each value that must be sent. */
  latest: { readonly value: unknown; readonly json: string } | null = null;
  private readonly source: FeedSource;
  private readonly reads: CoalescedRuns;
  private clients = 0;
  private ticks = 0;

  constructor(source: FeedSource, changed: () => void, log: Log) {
    this.source = source;
    this.reads = new CoalescedRuns(() =>
      this.read().then(changed, (err: unknown) => log.debug({ err }, 'cannot read a view for the event streams')),
    );
  }

  join(): void {
    if (this.clients++ === 0) void this.reads.run();
  }

  leave(): void {
    if (--this.clients === 0) this.latest = null;
  }

  refresh(): void {
    if (this.clients > 0 && ++this.ticks % (this.source.intervalTicks?.() ?? 1) === 0) void this.reads.run();
  }

  private async read(): Promise<void> {
    const value = await this.source.read();
    const json = this.source.repeats ? '' : JSON.stringify(value, roundCheckedAt);
    if (this.clients > 0 && (this.source.repeats || json !== this.latest?.json)) this.latest = { value, json };
  }
}
