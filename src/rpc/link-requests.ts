/** Request frames on a link and their responses, with payloads that the caller encodes. */
import { type ArchipelagoError, type Clock, EMPTY } from '../base/index.ts';
import type { Completion, Link, Responder } from '../net/index.ts';
import type { MethodTable } from './methods.ts';
import { PendingCalls } from './pending-calls.ts';

/** The frames of one protocol. */
export interface LinkFormat {
  readonly frameType: number;
  /** The bytes to reserve for a response. If it does not fit, the request is repeated with the next size. */
  readonly replyBytes: readonly number[];
  /** The error for a response that exceeds the last size. */
  tooLong(): ArchipelagoError;
}

/** Response statuses. */
const COMPLETE = 0;
const TOO_LONG = 1;

export class LinkRequests {
  readonly pending: PendingCalls;
  private readonly format: LinkFormat;
  private readonly methods: MethodTable;

  constructor(format: LinkFormat, methods: MethodTable, clock: Clock) {
    this.format = format;
    this.methods = methods;
    this.pending = new PendingCalls(methods, clock);
  }

  /** Resolves to the response's payload, as `decode` returns it. */
  async send<Result>(
    link: Link,
    method: string,
    request: Uint8Array,
    decode: (response: Uint8Array) => Result,
    timeoutMs?: number,
    signal?: AbortSignal,
  ): Promise<Result> {
    const ownBytes = this.methods[method]!.replyBytes;
    for (const replyBytes of ownBytes === undefined ? this.format.replyBytes : [ownBytes]) {
      const response = await this.pending.start<Uint8Array | null>(link.name, method, timeoutMs, signal, (id) => {
        const completion: Completion = {
          replied: (status, _, payload) => this.pending.take(id)?.resolve(status === COMPLETE ? payload : null),
          failed: (error) => this.pending.take(id)?.reject(error),
        };
        link.request(this.format.frameType, EMPTY, request, completion, replyBytes);
      });
      if (response !== null) return decode(response);
    }
    throw this.format.tooLong();
  }

  respond(responder: Responder, response: Uint8Array): void {
    // Version 0.3.0 fails an assertion on `TOO_LONG` for the last size, so that case must be an error.
    if (response.byteLength > this.format.replyBytes.at(-1)!) responder.fail(this.format.tooLong());
    else if (response.byteLength > responder.replyBytes) responder.reply(TOO_LONG, EMPTY);
    else responder.reply(COMPLETE, EMPTY, response);
  }
}
