/** Passes the API requests of `archipelago dashboard` on to a node, and moves to another node when that one fails. */
import type { ClientRequest, IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { pipeline } from 'node:stream/promises';
import type { AdminClient } from '../../api/client/client.ts';
import { ArchipelagoError, type Clock, type Timer } from '../../base/index.ts';
import { readBody, Unauthenticated } from './responses.ts';

/** The admin API's own limit. */
const MAX_BODY_BYTES = 1024 * 1024;
const REQUEST_HEADERS = ['accept', 'content-type', 'last-event-id', 'prefer'];
const RESPONSE_HEADERS = [
  'content-type',
  'content-length',
  'location',
  'preference-applied',
  'retry-after',
  'x-request-id',
];
/** While requests are in flight, the node is probed, because a stalled process keeps its connections open. */
export const PROBE_INTERVAL_MS = 2_000;
export const PROBE_TIMEOUT_MS = 3_000;

export class Relay {
  readonly #locate: () => Promise<AdminClient>;
  readonly #clock: Clock;
  readonly #inFlight = new Map<ClientRequest, AdminClient>();
  #node: AdminClient | null = null;
  #locating: Promise<AdminClient> | null = null;
  #probe: Timer | null = null;

  /** `locate` returns a node that responds or, if there is only one candidate, that one. */
  constructor(locate: () => Promise<AdminClient>, clock: Clock) {
    this.#locate = locate;
    this.#clock = clock;
  }

  async forward(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await readBody(request, MAX_BODY_BYTES);
    const incoming = await this.#send(request, body, response).catch((error: ArchipelagoError) => {
      // Any other error means that the node may have received a change, which must not be repeated.
      if (error.code !== 'unavailable' || response.destroyed) throw error;
      return this.#send(request, body, response);
    });
    if ('www-authenticate' in incoming.headers) {
      const hint = 'start the command again with a valid ARCHIPELAGO_TOKEN';
      throw new Unauthenticated('the token of `archipelago dashboard` has expired or was revoked', hint);
    }
    response.writeHead(incoming.statusCode!, pick(incoming, RESPONSE_HEADERS)).flushHeaders();
    await pipeline(incoming, response);
  }

  close(): void {
    this.#probe?.cancel();
  }

  async #send(request: IncomingMessage, body: Buffer, response: ServerResponse): Promise<IncomingMessage> {
    const node = this.#node ?? (await this.#relocate());
    if (response.destroyed) throw new ArchipelagoError('unavailable', 'the browser has closed the connection');
    // A node creates no session for this origin, and ignores it otherwise. However a path is spelled, a session here
    // can therefore not use this command's token to obtain one that outlives it.
    const headers = { ...pick(request, REQUEST_HEADERS), 'content-length': body.length, origin: 'null' };
    const outgoing = node.start(request.method!, request.url!, headers);
    this.#inFlight.set(outgoing, node);
    outgoing.once('close', () => this.#inFlight.delete(outgoing));
    response.once('close', () => outgoing.destroy());
    this.#scheduleProbe();
    try {
      return await new Promise((resolve, reject) => outgoing.once('response', resolve).on('error', reject).end(body));
    } catch (error) {
      if (this.#node === node && !response.destroyed) this.#node = null;
      throw node.explain(error as Error, request.method!);
    }
  }

  /** Concurrent callers share one search. */
  async #relocate(): Promise<AdminClient> {
    this.#locating ??= this.#locate().finally(() => {
      this.#locating = null;
    });
    this.#node = await this.#locating;
    return this.#node;
  }

  #scheduleProbe(): void {
    this.#probe ??= this.#clock.setTimer(PROBE_INTERVAL_MS, () => void this.#probeNodes());
  }

  async #probeNodes(): Promise<void> {
    const nodes = new Map([...this.#inFlight.values()].map((node) => [node.address, node]));
    await Promise.all([...nodes.values()].map((node) => this.#leaveIfStalled(node)));
    this.#probe = null;
    if (this.#inFlight.size > 0) this.#scheduleProbe();
  }

  async #leaveIfStalled(node: AdminClient): Promise<void> {
    if (await node.isAlive(PROBE_TIMEOUT_MS)) return;
    // If no other node responds, the requests keep waiting: this one may recover.
    const other = await this.#relocate().catch(() => node);
    if (other.address === node.address) return;
    for (const [request, { address }] of this.#inFlight)
      if (address === node.address) request.destroy(unresponsiveError(address, request.method));
  }
}

function unresponsiveError(address: string, method: string): ArchipelagoError {
  const message = `the node at ${address} is unresponsive`;
  return method === 'GET'
    ? new ArchipelagoError('unavailable', message, { hint: 'try again' })
    : new ArchipelagoError('timeout', message, { hint: 'check whether the change took effect' });
}

function pick({ headers }: IncomingMessage, names: readonly string[]): OutgoingHttpHeaders {
  return Object.fromEntries(names.filter((name) => name in headers).map((name) => [name, headers[name]]));
}
