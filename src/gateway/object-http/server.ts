/**
 * The HTTP server that the object protocols share. Bodies are streamed, so an object of any size needs only a few
 * buffers.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { createServer } from '../../api/client/node-http.ts';
import {
  ArchipelagoError,
  discardChunk,
  type FairTurns,
  hasReason,
  isSystemError,
  type Log,
} from '../../base/index.ts';
import { SegmentError } from '../../objects/index.ts';
import { type TlsFiles, tlsServer } from '../../sockets/certificates.ts';
import { limitConnections } from '../../sockets/connection-limit.ts';
import { listenAt } from '../../sockets/listeners.ts';
import { loggablePath } from './access-log.ts';
import { Connections } from './connections.ts';
import { withCode } from './error-codes.ts';
import { type HttpRequest, type HttpResponse, type ProtocolHandler, text } from './exchange.ts';
import { type RequestMonitor, RequestRecord } from './monitor.ts';
import { createClientResolver, type ProxyOptions } from './proxies.ts';

const MAX_CONNECTIONS = 1024;
/** Per account. Hundreds of requests can arrive in one event loop iteration, and each has a signature to verify. */
const MAX_UNPACED_REQUESTS = 32;
/** With TLS, this multiple of the connection limit includes the sockets that have not completed their handshake. */
const SOCKETS_PER_CONNECTION = 2;
/** The time limit for the headers of a request. */
const HEADERS_TIMEOUT_MS = 10_000;
/** The longest time without a byte in either direction. */
const IDLE_TIMEOUT_MS = 60_000;
const KEEP_ALIVE_MS = 10_000;
/** An upload has no time limit as long as data keeps arriving. */
const LIMITS = {
  headersTimeout: HEADERS_TIMEOUT_MS,
  connectionsCheckingInterval: 2_000,
  keepAliveTimeout: IDLE_TIMEOUT_MS,
  requestTimeout: 0,
  maxHeaderSize: 32 << 10,
};
/** The limit for draining an unread body. Most clients read the response only after they have sent everything. */
const MAX_DISCARDED_BYTES = 64 << 20;

const ACCOUNT_BUSY = withCode(
  'account-busy',
  text(503, 'This account has too many requests in flight. Send the request again.'),
);

export interface ObjectServerOptions extends ProxyOptions {
  readonly host: string;
  readonly port: number;
  /** An inherited socket that is bound to the address. Other processes may accept from it too. */
  readonly fd?: number;
  /** The table of node.toml that has the address, for messages. */
  readonly table?: 'files';
  /** Null for plain HTTP. */
  readonly tls: TlsFiles | null;
  readonly handler: ProtocolHandler;
  readonly log: Log;
  readonly monitor?: RequestMonitor;
  /** Paces the start of requests beyond `MAX_UNPACED_REQUESTS`. */
  readonly turns?: FairTurns;
  /** 1024 by default. */
  readonly maxConnections?: number;
}

export interface ObjectServer {
  readonly port: number;
  countConnections(): number;
  /** Reloads the TLS certificate, if there is one. */
  reload(): void;
  /** Also aborts the requests in flight. */
  close(): Promise<void>;
}

export async function startObjectServer(options: ObjectServerOptions): Promise<ObjectServer> {
  const { host, port, tls, handler, log, monitor, maxConnections = MAX_CONNECTIONS } = options;
  const scheme = tls === null ? 'http' : 'https';
  const resolveClient = createClientResolver(options);
  const inFlight = new WeakMap<Duplex, IncomingMessage>();
  /** The connections on which malformed input followed the last request. */
  const broken = new WeakSet<Duplex>();
  /** The connections whose request body is not being read, for example while an upload waits for memory. */
  const paused = new WeakSet<Duplex>();
  const serve = (request: IncomingMessage, response: ServerResponse, expectsContinue: boolean) => {
    const { method = '', url = '/', headers, rawHeaders, socket } = request;
    const client = resolveClient(
      { scheme, host: headers.host ?? `${host}:${port}`, peer: socket.remoteAddress ?? '' },
      headers,
    );
    inFlight.set(socket, request);
    connections.markBusy(socket);
    const { account, operation } = handler.classify({ method, url, headers });
    const record = new RequestRecord(operation, method, url, client.address);
    monitor?.start(record);
    const release = account === null ? () => undefined : connections.admit(account);
    // Otherwise the connection would stay busy with a body that is discarded.
    if (release === null) response.shouldKeepAlive = false;
    const body = bodyOf(request, response, expectsContinue, paused, record);
    const keepAlive = keepAliveOf(request, response);
    const received = { method, url, headers, rawHeaders, body, keepAlive, trace: record, ...client };
    const pending = release === null ? Promise.resolve(ACCOUNT_BUSY) : handle(options, connections, account, received);
    pending
      .then((reply) => {
        record.requestId = reply.requestId ?? null;
        record.user = reply.user ?? null;
        record.keyName = reply.keyName;
        // An upload that the client aborted is not a failure of the server.
        if (!request.errored) recordFailure(log, record, reply.error, 'a request failed');
        if (socket.destroyed) record.hasFailed = false;
        return send(reply, socket, response, record);
      })
      .catch((error: NodeJS.ErrnoException) => {
        // A client may disconnect at any time. After a server failure, the reset shows the client that the body is
        // incomplete.
        if (error.code !== 'ERR_STREAM_PREMATURE_CLOSE') recordFailure(log, record, error, 'a response was aborted');
        record.aborted = true;
        response.destroy();
      })
      .finally(() => {
        release?.();
        monitor?.finish(record);
        // A pipelined request may have followed already.
        if (inFlight.get(socket) !== request) return;
        inFlight.delete(socket);
        connections.markIdle(socket);
        if (broken.has(socket)) socket.end();
      });
  };
  const listener = (request: IncomingMessage, response: ServerResponse) => serve(request, response, false);
  const { server, reload } =
    tls === null
      ? { server: createServer(LIMITS, listener), reload() {} }
      : tlsServer('objects', tls, LIMITS, listener, log);
  const established = tls === null ? 'connection' : 'secureConnection';
  const connections = new Connections(server, established, maxConnections);
  server.on('checkContinue', (request, response) => serve(request, response, true));
  server.on('clientError', (error, socket) => {
    // Otherwise the client would take the error for the response to its previous request.
    if (inFlight.get(socket)?.complete) broken.add(socket);
    else refuseBroken(error, socket, inFlight.get(socket));
  });
  if (tls !== null) server.on(established, limitConnections(server, SOCKETS_PER_CONNECTION * maxConnections));
  server.setTimeout(IDLE_TIMEOUT_MS, (socket) =>
    paused.has(socket) ? socket.setTimeout(IDLE_TIMEOUT_MS) : socket.destroy(),
  );
  const boundPort = await listenAt(server, options, `${options.table ?? 'objects'}.listen`);
  return { port: boundPort, countConnections: () => connections.count, reload, close: () => close(server) };
}

function recordFailure(log: Log, record: RequestRecord, error: Error | undefined, event: string): void {
  // A client may disconnect at any time.
  if (error === undefined || (error instanceof ArchipelagoError && error.code === 'cancelled')) return;
  const { method, url, requestId } = record;
  const { code, message, hint } = ArchipelagoError.from(error, 'sending the response');
  // A tenant can break its own large object or reach its own limits, and a full store has its own finding.
  record.hasFailed = !(error instanceof SegmentError || hasReason(error, 'account-overload')) && code !== 'no-space';
  const fields = { method, path: loggablePath(url), transaction: requestId, code, error: message };
  log.warn({ ...fields, ...(hint !== null && { hint }) }, event);
}

function handle(
  { handler, turns }: ObjectServerOptions,
  connections: Connections,
  account: string | null,
  request: HttpRequest,
): Promise<HttpResponse> {
  const isPaced = turns !== undefined && account !== null && connections.requestsTo(account) > MAX_UNPACED_REQUESTS;
  if (!isPaced) return handler.handle(request);
  // Any client can claim the account, so its requests must not queue before those from other addresses.
  return turns.next(`${account} ${request.address}`, true).then(() => handler.handle(request));
}

/** Only a client that asks for it gets `102 Processing`: Python's HTTP client takes it for the final response. */
function keepAliveOf({ socket, headers }: IncomingMessage, response: ServerResponse): (nowMs: number) => void {
  let lastMs: number | undefined;
  return (nowMs) => {
    if (socket.destroyed) throw new ArchipelagoError('cancelled', 'the client has disconnected');
    lastMs ??= nowMs;
    if (nowMs - lastMs < KEEP_ALIVE_MS) return;
    lastMs = nowMs;
    socket.setTimeout(IDLE_TIMEOUT_MS);
    if (!response.headersSent && /\bprocessing\b/i.test(String(headers.prefer))) response.writeProcessing();
  };
}

/** With `expectsContinue`, the client sends its body only after `100 Continue`. */
async function* bodyOf(
  request: IncomingMessage,
  response: ServerResponse,
  expectsContinue: boolean,
  paused: WeakSet<Duplex>,
  record: RequestRecord,
): AsyncGenerator<Uint8Array> {
  if (expectsContinue) response.writeContinue();
  const { socket } = request;
  for await (const piece of chunksOf(request)) {
    record.receivedBytes += piece.byteLength;
    paused.add(socket);
    try {
      yield piece;
    } finally {
      paused.delete(socket);
    }
    discardChunk(piece);
  }
}

/** A small body arrives with its headers, and then needs none of the listeners of a stream's iterator. */
function chunksOf(request: IncomingMessage): Iterable<Buffer> | AsyncIterable<Buffer> {
  // A handler that stops reading must still be able to send its response.
  if (!request.complete || request.destroyed) return request.iterator({ destroyOnReturn: false });
  const chunks: Buffer[] = [];
  for (let chunk = request.read(); chunk !== null; chunk = request.read()) chunks.push(chunk);
  return chunks;
}

async function send(
  { status, headers, body = '' }: HttpResponse,
  socket: Duplex,
  response: ServerResponse,
  record: RequestRecord,
): Promise<void> {
  const { req: request } = response;
  // Do not return early for a closed connection: only iterating over a streamed body releases its resources.
  if (socket.destroyed) record.aborted = true;
  else record.status = status;
  const lines: (string | number)[] = [];
  for (const name in headers) lines.push(capitalize(name), headers[name]!);
  // With a string, Node would encode the headers as UTF-8 too, although each of their characters is already one byte.
  const bytes = typeof body === 'string' && body !== '' ? Buffer.from(body) : undefined;
  const hasLength = typeof body !== 'string' || status === 204 || status === 304;
  if (!hasLength) lines.push('Content-Length', bytes?.byteLength ?? 0);
  // Without `100 Continue` the client may or may not send its body, which could then be mistaken for the next request.
  if (request.headers.expect !== undefined && !request.complete) response.shouldKeepAlive = false;
  if (request.headers.connection === undefined && response.shouldKeepAlive) response.removeHeader('connection');
  response.writeHead(status, lines);
  if (request.method === 'HEAD') response.end();
  else if (typeof body === 'string') {
    if (!record.aborted) record.sentBytes = bytes?.byteLength ?? 0;
    response.end(bytes);
  } else await stream(body, Number(headers['content-length']), response, record);
  if (!request.complete) discardRest(request);
}

/**
 * Requests the next chunk only after the kernel has taken the previous one, which is invalid from then on. The last
 * chunk is sent with the end of the response, so a small object takes one write with its headers.
 */
async function stream(
  body: AsyncIterable<Uint8Array>,
  length: number,
  response: ServerResponse,
  record: RequestRecord,
): Promise<void> {
  let wake: ((error?: Error | null) => void) | null = null;
  response.once('close', () => wake?.(response.writableFinished ? null : disconnected()));
  let rest = length;
  for await (const piece of body) {
    rest -= piece.byteLength;
    const error = await new Promise<Error | null | undefined>((resolve) => {
      wake = resolve;
      if (response.closed) resolve(disconnected());
      else if (rest === 0) response.end(piece, () => resolve(null));
      else response.write(piece, resolve);
    });
    wake = null;
    // A write fails only if the connection has ended.
    if (error) throw disconnected();
    record.sentBytes += piece.byteLength;
  }
  if (!response.writableEnded) response.end();
}

function disconnected(): Error {
  return Object.assign(new Error('the client has disconnected'), { code: 'ERR_STREAM_PREMATURE_CLOSE' });
}

/** A cache of capitalized header names. It is bounded because clients choose some of the names. */
const capitalized = new Map<string, string>();
const MAX_CAPITALIZED = 1_000;

/**
 * Capitalizes a header name as Swift does, because scripts match that spelling. S3's own headers stay in lower case,
 * because boto3 passes the spelling of a metadata name on.
 */
function capitalize(name: string): string {
  const known = capitalized.get(name);
  if (known !== undefined) return known;
  const title = name.startsWith('x-amz-') ? name : name.replace(/(^|-)[a-z]/g, (start) => start.toUpperCase());
  if (capitalized.size < MAX_CAPITALIZED) capitalized.set(name, title);
  return title;
}

function discardRest(request: IncomingMessage): void {
  let bytes = 0;
  request.on('data', (piece: Uint8Array) => {
    bytes += piece.byteLength;
    if (bytes > MAX_DISCARDED_BYTES) request.socket.destroy();
  });
  request.resume();
}

const BROKEN: Readonly<Record<string, string>> = {
  HPE_INVALID_METHOD: '405 Method Not Allowed',
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
  ERR_HTTP_REQUEST_TIMEOUT: '408 Request Timeout',
};

/** Responds to input that is not a valid HTTP request. `request` is the one whose body it was. */
function refuseBroken(error: NodeJS.ErrnoException, socket: Duplex, request: IncomingMessage | undefined): void {
  // No body with another transfer coding would have been accepted (RFC 9112, section 6.1).
  const isUnsupported = (request?.headers['transfer-encoding']?.toLowerCase() ?? 'chunked') !== 'chunked';
  const status = isUnsupported ? '501 Not Implemented' : (BROKEN[error.code ?? ''] ?? '400 Bad Request');
  if (!socket.writable || isSystemError(error, 'ECONNRESET')) socket.destroy();
  else socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve());
    server.closeAllConnections();
  });
}
