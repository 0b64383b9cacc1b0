/** Calls between nodes, as JSON payloads of request frames on a link. */
import { type ArchipelagoError, type Clock, EMPTY } from '../base/index.ts';
import type { Completion, Link, Responder } from '../net/index.ts';
import { type Caller, dispatch, type Handlers, type MethodTable } from './methods.ts';
import { PendingCalls } from './pending-calls.ts';

/** The wire format of one protocol. The payload of a response is always the result as JSON. */
export interface LinkCodec {
  readonly frameType: number;
  /** The bytes to reserve for a response. If it does not fit, the request is repeated with the next size. */
  readonly replyBytes: readonly number[];
  /** The error for a response that exceeds the last size. */
  tooLong(): ArchipelagoError;
  encode(method: string, parameters: unknown): unknown;
  decode(payload: never): { method: string; parameters: unknown };
}

/** Response statuses. */
const COMPLETE = 0;
const TOO_LONG = 1;

export class LinkCalls<Table extends MethodTable> {
  private readonly codec: LinkCodec;
  private readonly methods: Table;
  private readonly handlers: Handlers<Table>;
  private readonly pending: PendingCalls;

  constructor(codec: LinkCodec, methods: Table, handlers: Handlers<Table>, clock: Clock) {
    this.codec = codec;
    this.methods = methods;
    this.handlers = handlers;
    this.pending = new PendingCalls(methods, clock);
  }

  /** Calls the handlers of this process, with the same timeout and cancellation as a remote call. */
  readonly local: Caller<Table> = (method, parameters, timeoutMs, signal) =>
    this.pending.start('this node', method, timeoutMs, signal, (id) => {
      const fail = (error: ArchipelagoError) => this.pending.take(id)?.reject(error);
      dispatch(this.handlers, method, parameters, (value) => this.pending.take(id)?.resolve(value), fail);
    });

  over(link: Link): Caller<Table> {
    return async (method, parameters, timeoutMs, signal) => {
      const request = toJson(this.codec.encode(method, parameters));
      const ownBytes = this.methods[method]!.replyBytes;
      for (const replyBytes of ownBytes === undefined ? this.codec.replyBytes : [ownBytes]) {
        const response = await this.pending.start<Uint8Array | null>(link.name, method, timeoutMs, signal, (id) => {
          const completion: Completion = {
            replied: (status, _, payload) => this.pending.take(id)?.resolve(status === COMPLETE ? payload : null),
            failed: (error) => this.pending.take(id)?.reject(error),
          };
          link.request(this.codec.frameType, EMPTY, request, completion, replyBytes);
        });
        if (response !== null) return fromJson(response);
      }
      throw this.codec.tooLong();
    };
  }

  /** Serves a request frame of the codec's type. */
  serve(payload: Uint8Array, responder: Responder): void {
    const { method, parameters } = this.codec.decode(fromJson(payload));
    const respond = (value: unknown) => {
      const response = toJson(value ?? null);
      // Version 0.3.0 fails an assertion on `TOO_LONG` for the last size, so that case must be an error.
      if (response.byteLength > this.codec.replyBytes.at(-1)!) responder.fail(this.codec.tooLong());
      else if (response.byteLength > responder.replyBytes) responder.reply(TOO_LONG, EMPTY);
      else responder.reply(COMPLETE, EMPTY, response);
    };
    dispatch(this.handlers, method, parameters, respond, (error) => responder.fail(error));
  }
}

const toJson = (value: unknown) => Buffer.from(JSON.stringify(value));
const fromJson = ({ buffer, byteOffset, byteLength }: Uint8Array) =>
  JSON.parse(Buffer.from(buffer, byteOffset, byteLength).toString()) as never;
