/** Small JSON requests and responses over HTTP, for the processes of one platform that call each other. */
import http, { type IncomingMessage, type RequestListener } from 'node:http';
import https, { type RequestOptions } from 'node:https';
import { ArchipelagoError, type ErrorBody, type Log } from '../base/index.ts';

export interface JsonRequest extends RequestOptions {
  readonly body?: object | undefined;
  /** Names the server in errors. */
  readonly server: string;
  /** How long the server may be silent. */
  readonly timeoutMs: number;
  readonly maxResponseBytes?: number;
}

const MAX_BYTES = 1 << 20;

/** Uses TLS unless the server is a Unix socket. Fails with `unavailable` if no JSON response arrives. */
export async function requestJson(request: JsonRequest): Promise<{ status: number; body: unknown }> {
  const { body, server, timeoutMs, maxResponseBytes = MAX_BYTES, ...options } = request;
  const headers = { 'content-type': 'application/json', ...options.headers };
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const protocol = options.socketPath === undefined ? https : http;
      const sent = protocol.request({ ...options, headers, timeout: timeoutMs, agent: false }, resolve);
      sent.on('timeout', () => sent.destroy(new Error(`no response within ${timeoutMs / 1000} s`)));
      sent.on('error', reject).end(JSON.stringify(body));
    });
    return { status: response.statusCode!, body: await readJson(response, maxResponseBytes) };
  } catch (cause) {
    throw new ArchipelagoError('unavailable', `the request to ${server} failed: ${(cause as Error).message}`, {
      cause,
    });
  }
}

/** Sends a request to a `jsonListener`, and resolves to its result or rejects with its error. */
export async function callJson(request: JsonRequest): Promise<unknown> {
  const { status, body } = await requestJson({ ...request, method: 'POST' });
  if (status === 200) return body;
  const { error } = (body ?? {}) as { error?: ErrorBody };
  throw ArchipelagoError.fromBody(error ?? { code: 'unavailable', message: `${request.server} responded ${status}` });
}

export function jsonListener(handle: (request: IncomingMessage) => Promise<unknown>, log: Log): RequestListener {
  return async (request, response) => {
    const respond = (status: number, body: unknown) =>
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
    try {
      respond(200, await handle(request));
    } catch (error) {
      const failure = ArchipelagoError.from(error, 'serving a request');
      log.warn({ ...failure.toBody(), client: request.socket.remoteAddress }, 'a request has failed');
      respond(failure.httpStatus, { error: failure.toBody() });
    }
  };
}

export async function readJson(message: IncomingMessage, maxBytes = MAX_BYTES): Promise<unknown> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of message as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new ArchipelagoError('invalid-argument', `the body has more than ${maxBytes} bytes`);
    chunks.push(chunk);
  }
  try {
    return JSON.parse(Buffer.concat(chunks).toString());
  } catch (cause) {
    throw new ArchipelagoError('invalid-argument', 'the body is not JSON', { cause });
  }
}
