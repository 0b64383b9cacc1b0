/**
 * A node's record of changes and refusals: lines in its log, and the latest entries in memory. Requests that any client
 * can repeat at no cost are rate-limited and kept apart, so they neither fill the disk nor displace the changes.
 */
import { type AuditEntry, type AuditView, MAX_AUDIT_ENTRIES } from '../../api/tokens.ts';
import type { Clock, Log, Timer } from '../../base/index.ts';

const SOURCE_RATE = { burst: 60, perSecond: 1 };
const NODE_RATE = { burst: 600, perSecond: 5 };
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
  private readonly nodeBucket = new TokenBucket(NODE_RATE);
  private readonly sources = new Map<string, { readonly bucket: TokenBucket; refusals: number }>();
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
    if (state !== null && !(state.bucket.take(clock.nowMs()) && this.nodeBucket.take(clock.nowMs()))) {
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
    const state = sources.get(source) ?? { bucket: new TokenBucket(SOURCE_RATE), refusals: 0 };
    sources.delete(source);
    if (sources.size >= MAX_SOURCES) sources.delete(sources.keys().next().value!);
    sources.set(source, state);
    return state;
  }
}

class TokenBucket {
  private readonly rate: { readonly burst: number; readonly perSecond: number };
  private available = 0;
  private updatedMs = Number.NEGATIVE_INFINITY;

  constructor(rate: TokenBucket['rate']) {
    this.rate = rate;
  }

  take(nowMs: number): boolean {
    const { burst, perSecond } = this.rate;
    this.available = Math.min(burst, this.available + ((nowMs - this.updatedMs) * perSecond) / 1000);
    this.updatedMs = nowMs;
    if (this.available < 1) return false;
    this.available--;
    return true;
  }
}
