/**
 * The requests that wait for credit on one link. Each lane has its own share of the credit and its own FIFO queue, so
 * requests that take long delay only their lane.
 */
import { ArchipelagoError, EMPTY } from '../base/index.ts';
import type { Completion, Link } from '../net/index.ts';

/** The limit on the waiting requests of one lane on one link. */
export const MAX_QUEUED_REQUESTS = 4096;

/** The limits on the requests in flight. A request above `maxBytes` is sent when its lane is otherwise idle. */
export interface Lane {
  readonly maxRequests: number;
  /** Counts the payloads and the reservations for their responses. */
  readonly maxBytes: number;
}

export interface QueuedRequest {
  readonly method: string;
  readonly payload: Uint8Array;
  readonly replyBytes: number;
  readonly completion: Completion;
}

interface LaneState extends Lane {
  requests: number;
  bytes: number;
  /** Oldest first. */
  readonly waiting: Set<QueuedRequest>;
}

export class LinkQueue {
  private readonly link: Link;
  private readonly frameType: number;
  private readonly lanes = new Map<Lane, LaneState>();

  constructor(link: Link, frameType: number) {
    this.link = link;
    this.frameType = frameType;
    // Other users of the link may hold the credit that a lane waits for.
    const advanceAll = () => {
      for (const lane of this.lanes.values()) this.advance(lane);
    };
    link.onWritable(advanceAll);
    link.onDown(advanceAll);
  }

  /**
   * Sends the request now or later. Throws `unavailable` if the queue is full. Returns a function that withdraws the
   * request, and returns false if it has been sent.
   */
  add(lane: Lane, request: QueuedRequest): () => boolean {
    const state = this.lanes.get(lane) ?? { ...lane, requests: 0, bytes: 0, waiting: new Set() };
    this.lanes.set(lane, state);
    if (state.waiting.size >= MAX_QUEUED_REQUESTS) {
      const message = `cannot call '${request.method}' on ${this.link.name}: ${state.waiting.size} calls are queued`;
      throw new ArchipelagoError('unavailable', message, { hint: 'try again later' });
    }
    state.waiting.add(request);
    this.advance(state);
    return () => {
      // Deferred, because the signal that withdraws this request may be about to withdraw the next one.
      queueMicrotask(() => this.advance(state));
      return state.waiting.delete(request);
    };
  }

  private advance(lane: LaneState): void {
    for (const request of lane.waiting) {
      // A disconnected link fails the request with `unavailable`, so none waits for the next connection.
      if (this.link.connected && !this.hasCredit(lane, request)) return;
      lane.waiting.delete(request);
      this.send(lane, request);
    }
  }

  private hasCredit(lane: LaneState, { payload, replyBytes }: QueuedRequest): boolean {
    const fits = lane.requests < lane.maxRequests && lane.bytes + payload.byteLength + replyBytes <= lane.maxBytes;
    return (fits || lane.requests === 0) && this.link.canRequest(payload.byteLength, replyBytes);
  }

  private send(lane: LaneState, { payload, replyBytes, completion }: QueuedRequest): void {
    const count = (change: 1 | -1) => {
      lane.requests += change;
      lane.bytes += change * (payload.byteLength + replyBytes);
    };
    const release = () => {
      count(-1);
      this.advance(lane);
    };
    const releasing: Completion = {
      replied(...reply) {
        completion.replied(...reply);
        release();
      },
      failed(error) {
        completion.failed(error);
        release();
      },
    };
    count(1);
    try {
      this.link.request(this.frameType, EMPTY, payload, releasing, replyBytes);
    } catch (error) {
      // The link refuses a frame that is too large.
      if (!(error instanceof ArchipelagoError)) throw error;
      count(-1);
      completion.failed(error);
    }
  }
}
