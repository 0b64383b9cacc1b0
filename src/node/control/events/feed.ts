/** A view that streams carry in addition to the changes. It is read once per node, whatever the number of clients. */
import type { Principal } from '../../../api/roles.ts';
import { CoalescedRuns, type Log } from '../../../base/index.ts';

export interface FeedSource<Value> {
  read(): Promise<Value>;
  /** If set, each value is sent, even if it equals the previous one. */
  readonly repeats?: true;
  /** Returns the part of a value that a caller may see. */
  viewFor?(value: Value, principal: Principal): unknown;
}

export class Feed<Value = unknown> {
  /** Null while no client includes the feed. A new object for each value that must be sent. */
  latest: { readonly value: Value; readonly json: string } | null = null;
  private readonly source: FeedSource<Value>;
  private readonly reads: CoalescedRuns;
  private clients = 0;

  constructor(source: FeedSource<Value>, changed: () => void, log: Log) {
    this.source = source;
    this.reads = new CoalescedRuns(() =>
      this.read().then(changed, (err: unknown) => log.debug({ err }, 'cannot read a view for the event streams')),
    );
  }

  join(): void {
    if (this.clients++ === 0) this.refresh();
  }

  leave(): void {
    if (--this.clients === 0) this.latest = null;
  }

  refresh(): void {
    if (this.clients > 0) void this.reads.run();
  }

  viewFor(value: Value, principal: Principal): unknown {
    return this.source.viewFor === undefined ? value : this.source.viewFor(value, principal);
  }

  private async read(): Promise<void> {
    const value = await this.source.read();
    const json = this.source.repeats ? '' : JSON.stringify(value);
    if (this.clients > 0 && (this.source.repeats || json !== this.latest?.json)) this.latest = { value, json };
  }
}
