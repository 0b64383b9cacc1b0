/**
 * Delays the requests of a limited volume's local clients until the owner has granted their tokens. They wait before
 * admission, so they hold no link credit, and no snapshot or handover waits for them. A request that is larger than a
 * grant collects several.
 */
import type { ArchipelagoError, Clock } from '../../base/index.ts';
import type { IoLimits } from '../../registry/index.ts';
import { abandonedError, IO_ZERO, type VolumeIo } from '../device.ts';
import { IoQueue } from '../io-queue.ts';
import { type IoGrant, MIN_BURST_MS, type Tokens } from './io-budget.ts';

/** How often waiting requests are checked for a timeout or a lost client, and a failed grant is retried. */
const CHECK_INTERVAL_MS = 100;

export interface ThrottleOptions {
  readonly clock: Clock;
  /** The requests fail if no owner grants anything for this long. */
  readonly timeoutMs: number;
  readonly timeoutError: () => ArchipelagoError;
  /** Requests tokens from the owner. The result is null while no owner serves the volume. Never rejects. */
  readonly requestTokens: (wanted: Tokens) => IoGrant | Promise<IoGrant | null> | null;
  readonly admit: (io: VolumeIo) => void;
}

export class Throttle {
  limits: IoLimits;
  private readonly options: ThrottleOptions;
  private readonly queue = new IoQueue();
  private readonly tokens: Tokens = { requests: 0, bytes: 0 };
  /** The request to a remote owner that is in flight. */
  private pending: Promise<IoGrant | null> | null = null;
  /** The last grant is not due yet. */
  private isWaiting = false;
  private isAdvancing = false;
  private isCheckScheduled = false;
  private stalledSinceMs = 0;
  private submittedSinceWait = 0;

  constructor(limits: IoLimits, options: ThrottleOptions) {
    this.limits = limits;
    this.options = options;
  }

  get isEmpty(): boolean {
    return this.queue.empty;
  }

  submit(io: VolumeIo): void {
    if (this.queue.empty) this.stalledSinceMs = this.options.clock.nowMs();
    this.queue.push(io);
    this.submittedSinceWait++;
    this.advance();
  }

  /** Called when the volume is served again. The previous owner may never respond. */
  resume(): void {
    this.pending = null;
    this.advance();
  }

  /** Admits the matching requests without tokens. */
  release(matches: (io: VolumeIo) => boolean): void {
    for (const io of this.extract(matches)) this.options.admit(io);
  }

  private advance(): void {
    // An admitted request may complete at once, and its client may then submit the next.
    if (this.isAdvancing) return;
    this.isAdvancing = true;
    const { queue, tokens } = this;
    for (let io = queue.first; io !== null && !this.isWaiting && this.pending === null; io = queue.first) {
      if (tokens.requests >= 1 && tokens.bytes >= bytesOf(io)) {
        tokens.requests--;
        tokens.bytes -= bytesOf(io);
        queue.shift();
        this.options.admit(io);
        continue;
      }
      const grant = this.options.requestTokens(this.missingTokens());
      if (grant === null) break;
      if (grant instanceof Promise) void this.awaitGrant(grant);
      else this.accept(grant);
    }
    this.isAdvancing = false;
    if (!queue.empty && !this.isCheckScheduled) this.scheduleCheck();
  }

  /** Covers only the head of the queue, so that tokens of one kind do not pile up while the other kind is short. */
  private missingTokens(): Tokens {
    const maxRequests = ((this.limits.iops || Number.POSITIVE_INFINITY) * MIN_BURST_MS) / 1000;
    const maxBytes = ((this.limits.bandwidth || Number.POSITIVE_INFINITY) * MIN_BURST_MS) / 1000;
    let [requests, bytes] = [0, 0];
    for (let io = this.queue.first; io !== null && requests < maxRequests && bytes < maxBytes; io = io.next) {
      requests++;
      bytes += bytesOf(io);
    }
    return { requests: Math.max(0, requests - this.tokens.requests), bytes: Math.max(0, bytes - this.tokens.bytes) };
  }

  private async awaitGrant(pending: Promise<IoGrant | null>): Promise<void> {
    this.pending = pending;
    const grant = await pending;
    if (this.pending !== pending) return;
    this.pending = null;
    if (grant === null) return;
    this.accept(grant);
    this.advance();
  }

  private accept({ requests, bytes, waitMs }: IoGrant): void {
    const { clock } = this.options;
    this.tokens.requests += requests;
    this.tokens.bytes += bytes;
    this.stalledSinceMs = clock.nowMs() + waitMs;
    if (waitMs === 0) return;
    this.isWaiting = true;
    clock.setTimer(waitMs, () => {
      this.isWaiting = false;
      this.countWait(waitMs);
      this.advance();
    });
  }

  /** Each queued request has waited, but the previous wait has counted the older ones. */
  private countWait(waitMs: number): void {
    const { first } = this.queue;
    let requests = 0;
    for (let io = first; io !== null && requests < this.submittedSinceWait; io = io.next) requests++;
    this.submittedSinceWait = 0;
    first?.counters?.throttled(requests, waitMs);
  }

  private scheduleCheck(): void {
    this.isCheckScheduled = true;
    this.options.clock.setTimer(CHECK_INTERVAL_MS, () => {
      this.isCheckScheduled = false;
      this.advance();
      this.failExpired();
    });
  }

  private failExpired(): void {
    const { clock, timeoutMs, timeoutError } = this.options;
    const hasTimedOut = clock.nowMs() - this.stalledSinceMs >= timeoutMs;
    const expired = this.extract((io) => hasTimedOut || io.isAbandoned());
    for (const io of expired) io.done(hasTimedOut ? timeoutError() : abandonedError());
  }

  private extract(matches: (io: VolumeIo) => boolean): VolumeIo[] {
    const matching: VolumeIo[] = [];
    const others: VolumeIo[] = [];
    for (let io = this.queue.shift(); io !== null; io = this.queue.shift()) (matches(io) ? matching : others).push(io);
    this.queue.unshiftAll(others);
    return matching;
  }
}

/** A trim transfers no data, and mkfs trims the whole volume. */
function bytesOf(io: VolumeIo): number {
  return io.kind === IO_ZERO ? 0 : io.length;
}
