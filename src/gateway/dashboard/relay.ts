/** Passes the API requests of `archipelago dashboard` on to a node, and moves to another node when that one fails. */
import type { ClientRequest, IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { pipeline } from 'node:stream/promises';
import type { AdminClient } from '../../api/client.ts';
import { request as httpRequest } from '../../api/node-http.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { readBody } from './responses.ts';

/** The admin API's own limit. */
const MAX_BODY_BYTES = 1024 * 1024;
const REQUEST_HEADERS = ['accept', 'content-type', 'last-event-id', 'prefer'];
const RESPONSE_HEADERS = ['content-type', 'content-length', 'location', 'preference-applied', 'retry-after'];

export class Relay {
  readonly #locate: () => Promise<AdminClient>;
  #node: Promise<AdminClient> | null = null;

  constructor(locate: () => Promise<AdminClient>) {
    this.#locate = locate;
  }

  async forward(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await readBody(request, MAX_BODY_BYTES);
    const headers = { ...pick(request, REQUEST_HEADERS), 'content-length': body.length };
    this.#node ??= this.#locate();
    try {
      const { socketPath } = await this.#node;
      const outgoing = httpRequest({ socketPath, method: request.method, path: request.url, headers, agent: false });
      response.once('close', () => outgoing.destroy());
      const incoming = await responseTo(outgoing.end(body));
      response.writeHead(incoming.statusCode!, pick(incoming, RESPONSE_HEADERS)).flushHeaders();
      await pipeline(incoming, response);
    } catch (error) {
      this.#node = null;
      throw new ArchipelagoError('unavailable', 'the node does not respond', { cause: error });
    }
  }
}

function responseTo(request: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => request.once('response', resolve).on('error', reject));
}

function pick({ headers }: IncomingMessage, names: readonly string[]): OutgoingHttpHeaders {
  return Object.fromEntries(names.filter((name) => name in headers).map((name) => [name, headers[name]]));
}
