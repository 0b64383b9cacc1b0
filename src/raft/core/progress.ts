/** The leader's replication progress for one follower, with the window that limits in-flight appends. */
import { assert } from '../../base/index.ts';
import type { LogIndex } from './types.ts';

/**
 * - `probe`: the last matching index is unknown, so one append is sent at a time.
 * - `replicate`: the index is known, and appends are pipelined as far as the window allows.
 * - `snapshot`: the next entry is compacted. No appends are sent until the snapshot has arrived or failed.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot';

export class Progress {
  state: ProgressState = 'probe';
  /** Highest index known to be durable on the follower. Never decreases within a term. */
  match = 0 as LogIndex;
  /** The next entry to send. */
  next: LogIndex;
  /** Highest commit index sent to the follower, so that each one is sent only once. */
  sentCommit = 0 as LogIndex;
  /** In `probe`: an append is in flight. The next one waits for its reply or for the next heartbeat reply. */
  probing = false;
  /** True if the follower has responded since the last quorum check. */
  recentlyActive = false;
  /** Highest read round that the follower has acknowledged. */
  round = 0;
  /** `match` at the last heartbeat reply. If it has not advanced by the next one, an append was lost. */
  matchAtHeartbeat = 0 as LogIndex;
  /** For a batched learner: the commit index up to which it must be served. */
  dueIndex = 0 as LogIndex;
  /** For a batched learner: ticks since its last reply. */
  idleTicks = 0;
  /** For a batched learner: true if the next flush must send it a heartbeat. */
  heartbeatDue = false;
  private readonly window: { lastIndex: LogIndex; bytes: number }[] = [];
  private windowBytes = 0;
  private readonly maxAppends: number;
  private readonly maxBytes: number;

  constructor(next: LogIndex, bounds: { maxInflightAppends: number; maxInflightBytes: number }) {
    this.next = next;
    this.maxAppends = bounds.maxInflightAppends;
    this.maxBytes = bounds.maxInflightBytes;
  }

  get windowIsFull(): boolean {
    return this.window.length >= this.maxAppends || this.windowBytes >= this.maxBytes;
  }

  /** True if the follower has acknowledged every entry that it was sent. */
  get isSettled(): boolean {
    return this.state === 'replicate' && this.match === this.next - 1;
  }

  get inflight(): { readonly appends: number; readonly bytes: number } {
    return { appends: this.window.length, bytes: this.windowBytes };
  }

  /** Records that the entries up to `lastIndex` were sent. */
  sent(lastIndex: LogIndex, bytes: number): void {
    assert(this.state !== 'snapshot', 'no entries are sent during a snapshot transfer');
    if (this.state === 'probe') {
      this.probing = true;
      return;
    }
    assert(lastIndex >= this.next, 'entries are sent in order');
    this.next = (lastIndex + 1) as LogIndex;
    this.window.push({ lastIndex, bytes });
    this.windowBytes += bytes;
  }

  /** Records that the entries up to `index` are durable on the follower. Returns false if `match` did not advance. */
  acknowledged(index: LogIndex): boolean {
    while (this.window.length > 0 && (this.window[0]?.lastIndex as number) <= index)
      this.windowBytes -= this.window.shift()?.bytes ?? 0;
    if (this.next <= index) this.next = (index + 1) as LogIndex;
    if (index <= this.match) return false;
    this.match = index;
    return true;
  }

  becomeProbe(next: LogIndex): void {
    this.reset('probe');
    this.next = Math.max(next, this.match + 1) as LogIndex;
  }

  becomeReplicate(): void {
    this.reset('replicate');
    this.next = (this.match + 1) as LogIndex;
  }

  becomeSnapshot(): void {
    this.reset('snapshot');
  }

  private reset(state: ProgressState): void {
    this.state = state;
    this.probing = false;
    this.window.length = 0;
    this.windowBytes = 0;
    this.sentCommit = 0 as LogIndex;
  }
}
