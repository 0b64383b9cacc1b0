/** HTTP and HTTPS requests over persistent connections, with retries after transient failures. */
import { setMaxListeners } from 'node:events';
import { Agent, type IncomingMessage, request as startRequest } from 'node:http';
import { Agent as TlsAgent } from 'node:https';
import { ArchipelagoError, type Clock, EMPTY, isSystemError, pause } from '../base/index.ts';
import type { Response, RouteRequest } from './protocol.ts';
import { hostnameOf, ProxyRefusal, TunnelAgent, throughProxy, timeoutError } from './proxy.ts';
import { type Wait, WaitMonitor } from './waits.ts';

/** The longest time without a byte in either direction. A gateway waits 30 s for the object index by itself. */
const IDLE_TIMEOUT_MS = 120_000;
/** The pauses between attempts. Their sum covers a failover and the restart of a node. */
const RETRY_DELAYS_MS = [100, 400, 1000, 2000, 4000, 8000, 8000, 8000];
/** Fits the hashmap of the largest object. */
const MAX_BODY_BYTES = 128 << 20;
/** The limit for the text of an error response, whatever the request expects. */
const MAX_ERROR_BYTES = 1 << 20;
const MAX_HEADER_BYTES = 64 << 10;
const TRANSIENT_STATUSES = [408, 429, 502, 503, 504];
const TRANSIENT_ERRORS = [
  'ECONNABORTED',
  'ECONNREFUSED',
  'ECONNRESET',
  'EHOSTDOWN',
  'EHOSTUNREACH',
  'ENETDOWN',
  'ENETRESET',
  'ENETUNREACH',
  'EPIPE',
  'ETIMEDOUT',
] as const;

export interface Request extends RouteRequest {
  readonly origin: URL;
  /** Percent-encoded, with the query. It is sent as it is, because `..` is an ordinary part of an object name. */
  readonly path: string;
}

export interface HttpOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The certificate authorities to trust, instead of Node's. */
  readonly ca?: Buffer;
  readonly proxy?: URL | null;
  readonly onWait?: ((wait: Wait) => void) | undefined;
}

/** The server sends damaged data as a truncated response, so this concerns one object and not the whole server. */
class TruncatedResponse extends Error {}

export class HttpClient {
  private readonly options: HttpOptions;
  private readonly plain = new Agent({ keepAlive: true });
  private readonly secure: TlsAgent;
  private readonly waits: WaitMonitor | undefined;

  constructor(options: HttpOptions) {
    this.options = options;
    const tls = { keepAlive: true, ...(options.ca && { ca: options.ca }) };
    this.secure = options.proxy ? new TunnelAgent(options.proxy, tls) : new TlsAgent(tls);
    this.waits = options.onWait && new WaitMonitor(options.clock, options.onWait);
    // Closing the connections fails the requests in flight, and is cheaper than a listener for each.
    options.signal.addEventListener('abort', this.close);
    // Each pause before a retry listens, and the callers bound their number.
    setMaxListeners(0, options.signal);
  }

  /** The request must be idempotent. After the last retry, a transient status is returned like any other. */
  send(request: Request): Promise<Response> {
    const response = this.sendWithRetries(request);
    return this.waits?.watch(request.origin, response) ?? response;
  }

  readonly close = (): void => {
    this.options.signal.removeEventListener('abort', this.close);
    this.plain.destroy();
    this.secure.destroy();
  };

  private async sendWithRetries(request: Request): Promise<Response> {
    const { clock, signal, proxy } = this.options;
    const delaysMs = RETRY_DELAYS_MS.slice(0, request.retries);
    let deadlineMs = Number.POSITIVE_INFINITY;
    const isLast = () => delaysMs.length === 0 || clock.nowMs() >= deadlineMs;
    for (let isRetry = false; ; isRetry = true) {
      signal.throwIfAborted();
      try {
        const response = await this.attempt(request);
        if (response.status === 407) throw new ProxyRefusal(response.status);
        if (!TRANSIENT_STATUSES.includes(response.status) || isLast()) return { ...response, isRetry };
        this.waits?.recordFailure(`${response.headers['x-error-code'] ?? 'unavailable'} (HTTP ${response.status})`);
      } catch (error) {
        signal.throwIfAborted();
        if (!isTransient(error) || isLast()) throw connectionError(request.origin, proxy, error);
        this.waits?.recordFailure(causeOf(error));
      }
      // Slow attempts count too: without a quorum, the gateway holds each one for seconds.
      if (!isRetry) deadlineMs = delaysMs.reduce((sum, delayMs) => sum + delayMs, clock.nowMs());
      await pause(clock, delaysMs.shift()!, signal);
    }
  }

  private attempt(request: Request): Promise<Response> {
    const { method, origin, path, headers, body = EMPTY, maxBodyBytes, idleTimeoutMs = IDLE_TIMEOUT_MS } = request;
    const proxy = origin.protocol === 'http:' && this.options.proxy;
    return new Promise((resolve, reject) => {
      const direct = {
        protocol: origin.protocol,
        // Given a URL, Node copies all of its fields several times for each request.
        hostname: hostnameOf(origin),
        port: origin.port,
        auth: origin.username ? decodeURIComponent(`${origin.username}:${origin.password}`) : undefined,
        method,
        path,
        headers: { ...headers, ...((method === 'PUT' || method === 'POST') && { 'content-length': body.byteLength }) },
        agent: origin.protocol === 'https:' ? this.secure : this.plain,
        timeout: idleTimeoutMs,
        maxHeaderSize: MAX_HEADER_BYTES,
      };
      const outgoing = startRequest(proxy ? throughProxy(proxy, origin, direct) : direct);
      outgoing.on('timeout', () => outgoing.destroy(timeoutError()));
      outgoing.on('error', reject);
      outgoing.on('response', (incoming) => {
        outgoing.off('error', reject).on('error', (error) => incoming.destroy(error));
        if (this.waits && incoming.statusCode! < 300) incoming.on('data', this.waits.recordProgress);
        receive(incoming, maxBodyBytes ?? MAX_BODY_BYTES).then((response) => {
          // After an early response the caller may reuse the body's buffer, so the rest must not be sent.
          if (!outgoing.writableFinished) outgoing.destroy();
          resolve(response);
        }, reject);
      });
      outgoing.end(body);
    });
  }
}

function receive(incoming: IncomingMessage, maxBodyBytes: number): Promise<Response> {
  const { statusCode: status = 0, headers } = incoming;
  const limit = status < 300 ? maxBodyBytes : Math.max(maxBodyBytes, MAX_ERROR_BYTES);
  const chunks: Buffer[] = [];
  let bytes = 0;
  return new Promise((resolve, reject) => {
    incoming.on('data', (chunk: Buffer) => {
      bytes += chunk.byteLength;
      if (bytes > limit || Number(headers['content-length']) > limit) {
        resolve({ status, headers, body: null });
        incoming.destroy();
      } else chunks.push(chunk);
    });
    incoming.on('end', () => resolve({ status, headers, body: Buffer.concat(chunks, bytes) }));
    incoming.on('error', (cause) => reject(new TruncatedResponse('the response ended early', { cause })));
  });
}

function isTransient(error: unknown): boolean {
  if (error instanceof ProxyRefusal) return error.status >= 500;
  const isResolverBusy = (error as NodeJS.ErrnoException).code === 'EAI_AGAIN';
  return error instanceof TruncatedResponse || isResolverBusy || isSystemError(error, ...TRANSIENT_ERRORS);
}

const causeOf = (error: unknown): string =>
  (error as Error).message.trim() || String((error as NodeJS.ErrnoException).code);

function connectionError({ origin }: URL, proxy: HttpOptions['proxy'], cause: unknown): ArchipelagoError {
  if (cause instanceof TruncatedResponse)
    return new ArchipelagoError('io-error', `every response from ${origin} ended early`, {
      cause,
      hint: 'the object may be damaged; the operator finds the cause in the log of the node',
    });
  const message = `cannot reach ${origin}${proxy ? ` through the proxy ${proxy.origin}` : ''}: ${causeOf(cause)}`;
  return new ArchipelagoError('unavailable', message, { cause, hint: remedyFor(cause, proxy) });
}

function remedyFor(cause: unknown, proxy: HttpOptions['proxy']): string {
  const { code = '' } = cause as NodeJS.ErrnoException;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return "use a host name that the server's certificate lists";
  if (/CERT|SIGNATURE/.test(code))
    return "name the file of the server's certificate authority with `archipelago login --cacert` or in OS_CACERT";
  if (isSystemError(cause, 'EPROTO')) return 'check that the gateway uses HTTPS on this port';
  if (cause instanceof ProxyRefusal && [401, 407].includes(cause.status))
    return 'the proxy needs a valid password, as in http://USER:PASSWORD@HOST:PORT';
  if (proxy) return 'check the URL and the proxy; an empty ARCHIPELAGO_PROXY connects directly';
  return 'check the URL of your login or ST_AUTH; if you need a proxy, use `login --proxy` or ARCHIPELAGO_PROXY';
}
