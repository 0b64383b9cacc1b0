/**
 * A node's record of changes and refusals: lines in its log, and the latest entries in memory. Requests that any client
 * can repeat at no cost are rate-limited and kept apart, so they neither fill the disk nor displace the changes.
 */
import { type AuditEntry, type AuditView, MAX_AUDIT_ENTRIES } from '../../api/tokens.ts';
import { BoundedMap, type Clock, type Log, type Timer, TokenBucket } from '../../base/index.ts';

const SOURCE_RATE = { perSecond: 1, burstMs: 60_000 };
const NODE_RATE = { perSecond: 5, burstMs: 120_000 };
/** Beyond this, the least recently active source is forgotten. */
const MAX_SOURCES = 1024;
const SUMMARY_INTERVAL_MS = 5000;
const MAX_SUMMARY_SOURCES = 10;

export interface AuditRecord {
  readonly entry: Omit<AuditEntry, 'time' | 'node'>;
  /** The caller or address whose rate limit applies. Null for a request that is always recorded. */
  readonly source: string | null;
  readonly level: 'info' | 'warn';
  readonly message: string;
  /** The fields of the log line, besides those of `entry`. */
  readonly fields: object;
}

export class AuditLog {
  private readonly options: { readonly node: string; readonly clock: Clock; readonly log: Log };
  /** Oldest first. */
  private readonly recorded = {
    changes: [] as AuditEntry[],
    limitedChanges: [] as AuditEntry[],
    refusals: [] as AuditEntry[],
  };
  private readonly nodeBucket = new TokenBucket(NODE_RATE.perSecond, NODE_RATE.burstMs);
  private readonly sources = new BoundedMap<string, { readonly bucket: TokenBucket; refusals: number }>(MAX_SOURCES);
  private suppressed = 0;
  private summary: { readonly timer: Timer; readonly sources: Map<string, number>; suppressed: number } | null = null;

  constructor(options: AuditLog['options']) {
    this.options = options;
  }

  record({ entry, source, level, message, fields }: AuditRecord): void {
    const { node, clock, log } = this.options;
    const { kind, role, ...logged } = entry;
    const state = source === null ? null : this.stateOf(source);
    if (state !== null && kind === 'refusal') state.refusals++;
    if (state !== null && !(state.bucket.tryTake(1, clock.nowMs()) && this.nodeBucket.tryTake(1, clock.nowMs()))) {
      this.suppress(source!);
      return;
    }
    // Each log line has a field `role` already, which names the process.
    log[level](
      { ...logged, callerRole: role, ...(kind === 'refusal' && { refusals: state?.refusals }), ...fields },
      message,
    );
    const { changes, limitedChanges, refusals } = this.recorded;
    const entries = kind === 'refusal' ? refusals : source === null ? changes : limitedChanges;
    if (entries.push({ ...entry, time: new Date(clock.wallMs()).toISOString(), node }) > MAX_AUDIT_ENTRIES)
      entries.shift();
  }

  /** Returns the latest `limit` entries of each kind, newest first within the kind. */
  recent(limit: number): Omit<AuditView, 'missing'> {
    const entries = Object.values(this.recorded).flatMap((list) => list.slice(-limit).reverse());
    return { entries, suppressed: this.suppressed };
  }

  /** Logs how many requests were suppressed since the last summary. */
  flush(): void {
    if (this.summary === null) return;
    const { timer, suppressed, sources } = this.summary;
    this.summary = null;
    timer.cancel();
    this.options.log.warn(
      { suppressed, sources: Array.from(sources, ([source, count]) => ({ source, count })) },
      `the rate limit of the audit log has suppressed ${suppressed} requests`,
    );
  }

  private suppress(source: string): void {
    this.suppressed++;
    this.summary ??= {
      timer: this.options.clock.setTimer(SUMMARY_INTERVAL_MS, () => this.flush()),
      sources: new Map(),
      suppressed: 0,
    };
    const { sources } = this.summary;
    this.summary.suppressed++;
    if (sources.has(source) || sources.size < MAX_SUMMARY_SOURCES) sources.set(source, (sources.get(source) ?? 0) + 1);
  }

  private stateOf(source: string) {
    const { sources } = this;
    const { perSecond, burstMs } = SOURCE_RATE;
    return sources.touch(source) ?? sources.set(source, { bucket: new TokenBucket(perSecond, burstMs), refusals: 0 });
  }
}
