/**
 * Batches the requests that the members of a large group forward to the leader. Each batch costs a round trip to every
 * voter, which dominates when hundreds of members send at once. A few concurrent senders are never delayed.
 */
import type { Clock, Timer } from '../base/index.ts';
import { entryBytes } from './core/log.ts';
import type { MessageOf, NodeId } from './core/types.ts';

const MIN_WINDOW_MS = 25;
/** A window lasts this long for each sender of the previous one. */
const WINDOW_MS_PER_SENDER = 4;
/** A batch of this size does not wait for the end of its window. */
const MAX_BYTES = 256 * 1024;

export interface Batching {
  /** The number of members per window whose requests are not delayed. */
  readonly maxSenders: number;
  readonly maxWindowMs: number;
}

/** Each proposer needs an append. With the longest window, one round to the learners serves all of them. */
export const PROPOSAL_BATCHING: Batching = { maxSenders: 2, maxWindowMs: 250 };
export const BARRIER_BATCHING: Batching = { maxSenders: 6, maxWindowMs: MIN_WINDOW_MS };

type ForwardedRequest = MessageOf<'propose'> | MessageOf<'readIndex'>;

export class ForwardedRequests {
  private readonly clock: Clock;
  private readonly batching: Batching;
  private readonly submit: (requests: readonly ForwardedRequest[]) => void;
  private readonly senders = new Set<NodeId>();
  private held: ForwardedRequest[] = [];
  private heldBytes = 0;
  /** True if the previous window had too many senders. All requests of this window are then delayed. */
  private wasCrowded = false;
  private timer: Timer | null = null;

  constructor(clock: Clock, batching: Batching, submit: (requests: readonly ForwardedRequest[]) => void) {
    this.clock = clock;
    this.batching = batching;
    this.submit = submit;
  }

  /** Submits the request now or within one window, in the order of arrival. */
  add(request: ForwardedRequest): void {
    this.timer ??= this.clock.setTimer(MIN_WINDOW_MS, () => this.endWindow());
    this.senders.add(request.from);
    this.held.push(request);
    if (request.type === 'propose') for (const entry of request.entries) this.heldBytes += entryBytes(entry);
    const isCrowded = this.wasCrowded || this.senders.size > this.batching.maxSenders;
    if (!isCrowded || this.heldBytes >= MAX_BYTES) this.release();
  }

  close(): void {
    this.timer?.cancel();
  }

  private endWindow(): void {
    const { maxSenders, maxWindowMs } = this.batching;
    this.wasCrowded = this.senders.size > maxSenders;
    const windowMs = Math.min(maxWindowMs, Math.max(MIN_WINDOW_MS, this.senders.size * WINDOW_MS_PER_SENDER));
    this.senders.clear();
    this.timer = this.wasCrowded ? this.clock.setTimer(windowMs, () => this.endWindow()) : null;
    if (this.held.length > 0) this.release();
  }

  private release(): void {
    const { held } = this;
    this.held = [];
    this.heldBytes = 0;
    this.submit(held);
  }
}
