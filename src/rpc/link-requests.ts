/** Request frames on a link and their responses, with payloads that the caller encodes. */
import { type ArchipelagoError, type Clock, EMPTY } from '../base/index.ts';
import type { Completion, Link, Responder } from '../net/index.ts';
import { type Lane, LinkQueue } from './link-queue.ts';
import type { MethodTable } from './methods.ts';
import { PendingCalls } from './pending-calls.ts';

/** The frames of one protocol. */
export interface LinkFormat {
  readonly frameType: number;
  readonly maxReplyBytes: number;
  /** Returns the bytes to reserve for a response. If it does not fit, the request is repeated with the next size. */
  reservations(method: string): readonly number[];
  /** Returns the lane of a request that needs `bytes` of credit. */
  lane(method: string, bytes: number, request: Uint8Array): Lane;
  /** The error for a response that exceeds the last size. */
  tooLong(): ArchipelagoError;
}

/** Response statuses. */
const COMPLETE = 0;
const TOO_LONG = 1;

export class LinkRequests {
  readonly pending: PendingCalls;
  private readonly format: LinkFormat;
  private readonly queues = new WeakMap<Link, LinkQueue>();

  constructor(format: LinkFormat, methods: MethodTable, clock: Clock) {
    this.format = format;
    this.pending = new PendingCalls(methods, clock);
  }

  /** Resolves to the response's payload, as `decode` returns it. The timeout includes the wait for credit. */
  async send<Result>(
    link: Link,
    method: string,
    request: Uint8Array,
    decode: (response: Uint8Array) => Result,
    timeoutMs?: number,
    signal?: AbortSignal,
  ): Promise<Result> {
    const queue = this.queues.get(link) ?? new LinkQueue(link, this.format.frameType);
    this.queues.set(link, queue);
    for (const replyBytes of this.format.reservations(method)) {
      const lane = this.format.lane(method, request.byteLength + replyBytes, request);
      const response = await this.pending.start<Uint8Array | null>(link.name, method, timeoutMs, signal, (id) => {
        const completion: Completion = {
          replied: (status, _, payload) => this.pending.take(id)?.resolve(status === COMPLETE ? payload : null),
          failed: (error) => this.pending.take(id)?.reject(error),
        };
        return queue.add(lane, { method, payload: request, replyBytes, completion });
      });
      if (response !== null) return decode(response);
    }
    throw this.format.tooLong();
  }

  respond(responder: Responder, response: Uint8Array): void {
    // The caller has no larger size to try.
    if (response.byteLength > this.format.maxReplyBytes) responder.fail(this.format.tooLong());
    else if (response.byteLength > responder.replyBytes) responder.reply(TOO_LONG, EMPTY);
    else responder.reply(COMPLETE, EMPTY, response);
  }
}
