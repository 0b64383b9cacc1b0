/**
 * Pending read barriers. One ReadIndex request is in flight at a time, and barriers that arrive meanwhile share the
 * next one.
 */
import { ArchipelagoError, type Clock } from '../base/index.ts';
import type { ReadState } from './core/types.ts';

interface PendingBarrier {
  readonly deadlineMs: number;
  readonly resolve: () => void;
  readonly reject: (error: ArchipelagoError) => void;
}

export class ReadBarriers {
  /** Barriers that arrived after the in-flight request was sent. Its response is not valid for them. */
  private queued: PendingBarrier[] = [];
  private inFlight: { readonly context: number; readonly atMs: number; waiting: PendingBarrier[] } | null = null;
  /** Barriers that have a read index and wait for the state machine to reach it. */
  private confirmed: { readonly index: number; readonly waiting: PendingBarrier[] }[] = [];
  private readonly clock: Clock;
  private readonly requestIndex: (context: number) => void;
  private readonly nextContext: () => number;
  private readonly retryMs: number;

  /**
   * `nextContext` must never repeat a number, even after a restart. Otherwise a stale response could match a new
   * request.
   */
  constructor(clock: Clock, requestIndex: (context: number) => void, nextContext: () => number, retryMs: number) {
    this.clock = clock;
    this.requestIndex = requestIndex;
    this.nextContext = nextContext;
    this.retryMs = retryMs;
  }

  add(timeoutMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.queued.push({ deadlineMs: this.clock.nowMs() + timeoutMs, resolve, reject });
    });
  }

  /** Requests a read index for the queued barriers, unless a request is in flight. */
  submit(): void {
    if (this.inFlight !== null || this.queued.length === 0) return;
    this.inFlight = { context: this.nextContext(), atMs: this.clock.nowMs(), waiting: this.queued };
    this.queued = [];
    this.requestIndex(this.inFlight.context);
  }

  handleResponse(read: ReadState, appliedIndex: number): void {
    if (this.inFlight?.context !== read.context) return;
    const { waiting } = this.inFlight;
    this.inFlight = null;
    // A refused request is retried on the next tick.
    if (read.refused) this.queued = [...waiting, ...this.queued];
    else {
      this.confirmed.push({ index: read.index, waiting });
      this.applied(appliedIndex);
      this.submit();
    }
  }

  applied(index: number): void {
    if (this.confirmed.length === 0) return;
    const still: typeof this.confirmed = [];
    for (const read of this.confirmed) {
      if (read.index > index) still.push(read);
      else for (const waiting of read.waiting) waiting.resolve();
    }
    this.confirmed = still;
  }

  tick(): void {
    const now = this.clock.nowMs();
    if (this.inFlight !== null && now - this.inFlight.atMs >= this.retryMs) this.requeue();
    if (this.inFlight !== null) this.inFlight.waiting = withoutOverdue(this.inFlight.waiting, now);
    this.queued = withoutOverdue(this.queued, now);
    this.confirmed = this.confirmed.map(({ index, waiting }) => ({ index, waiting: withoutOverdue(waiting, now) }));
    this.submit();
  }

  /** Queues the in-flight request again, since it may have been lost with the previous leader. */
  requeue(): void {
    if (this.inFlight === null) return;
    this.queued = [...this.inFlight.waiting, ...this.queued];
    this.inFlight = null;
  }

  failAll(reason: string): void {
    this.requeue();
    const waiting = [...this.queued, ...this.confirmed.flatMap((read) => read.waiting)];
    this.queued = [];
    this.confirmed = [];
    for (const { reject } of waiting) reject(new ArchipelagoError('unavailable', reason));
  }
}

function withoutOverdue(waiting: PendingBarrier[], now: number): PendingBarrier[] {
  return waiting.filter(({ deadlineMs, reject }) => {
    if (deadlineMs > now) return true;
    reject(
      new ArchipelagoError('unavailable', 'no leader confirmed a read in time', {
        hint: 'check that a majority of the nodes is running',
      }),
    );
    return false;
  });
}
