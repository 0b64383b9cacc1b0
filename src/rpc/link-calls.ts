/** Calls between nodes, as JSON payloads of request frames on a link. */
import { ArchipelagoError, type Clock } from '../base/index.ts';
import type { Link, Responder } from '../net/index.ts';
import { fromJson, toJson } from './json.ts';
import { type LinkFormat, LinkRequests } from './link-requests.ts';
import { type Caller, dispatch, type Handlers, type MethodTable } from './methods.ts';

/** The wire format of one protocol. The payload of a response is always the result as JSON. */
export interface LinkCodec extends LinkFormat {
  encode(method: string, parameters: unknown): unknown;
  decode(payload: never): { method?: unknown; parameters?: unknown } | null;
}

export class LinkCalls<Table extends MethodTable> {
  private readonly codec: LinkCodec;
  private readonly handlers: Handlers<Table>;
  private readonly requests: LinkRequests;

  constructor(codec: LinkCodec, methods: Table, handlers: Handlers<Table>, clock: Clock) {
    this.codec = codec;
    this.handlers = handlers;
    this.requests = new LinkRequests(codec, methods, clock);
  }

  /** Calls the handlers of this process, with the same timeout and cancellation as a remote call. */
  readonly local: Caller<Table> = (method, parameters, timeoutMs, signal) => {
    const { pending } = this.requests;
    return pending.start('this node', method, timeoutMs, signal, (id) => {
      const fail = (error: ArchipelagoError) => pending.take(id)?.reject(error);
      dispatch(this.handlers, method, parameters, (value) => pending.take(id)?.resolve(value), fail);
    });
  };

  over(link: Link): Caller<Table> {
    return (method, parameters, timeoutMs, signal) =>
      this.requests.send(link, method, toJson(this.codec.encode(method, parameters)), fromJson, timeoutMs, signal);
  }

  /** Serves a request frame of the codec's type. */
  serve(payload: Uint8Array, responder: Responder): void {
    const { method, parameters } = this.codec.decode(fromJson(payload)) ?? {};
    if (typeof method !== 'string') throw new ArchipelagoError('invalid-argument', 'a call must name its method');
    const respond = (value: unknown) => this.requests.respond(responder, toJson(value));
    dispatch(this.handlers, method, parameters, respond, (error) => responder.fail(error));
  }
}
