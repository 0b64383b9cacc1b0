/** HTTP and HTTPS requests over persistent connections, with retries after transient failures. */
import { setMaxListeners } from 'node:events';
import { Agent, type IncomingHttpHeaders, type IncomingMessage, request as startRequest } from 'node:http';
import { Agent as TlsAgent } from 'node:https';
import { ArchipelagoError, type Clock, EMPTY, isSystemError, pause } from '../base/index.ts';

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

export interface Request {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE';
  readonly origin: URL;
  /** Percent-encoded, with the query. It is sent as it is, because `..` is an ordinary part of an object name. */
  readonly path: string;
  /** Each character of a value is one byte. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly maxBodyBytes?: number;
  /** Fewer retries than by default. */
  readonly retries?: number;
}

export interface Response {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** Null if it is longer than `maxBodyBytes`. */
  readonly body: Buffer | null;
  /** An earlier attempt may have taken effect. */
  readonly isRetry?: boolean;
}

export interface HttpOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The certificate authorities to trust, instead of Node's. */
  readonly ca?: Buffer;
}

/** The server sends damaged data as a truncated response, so this concerns one object and not the whole server. */
class TruncatedResponse extends Error {}

export class HttpClient {
  private readonly options: HttpOptions;
  private readonly plain = new Agent({ keepAlive: true });
  private readonly secure: TlsAgent;

  constructor(options: HttpOptions) {
    this.options = options;
    this.secure = new TlsAgent({ keepAlive: true, ...(options.ca && { ca: options.ca }) });
    // Closing the connections fails the requests in flight, and is cheaper than a listener for each.
    options.signal.addEventListener('abort', this.close);
    // Each pause before a retry listens, and the callers bound their number.
    setMaxListeners(0, options.signal);
  }

  /** The request must be idempotent. After the last retry, a transient status is returned like any other. */
  async send(request: Request): Promise<Response> {
    const { clock, signal } = this.options;
    const delaysMs = RETRY_DELAYS_MS.slice(0, request.retries);
    for (let isRetry = false; ; isRetry = true) {
      signal.throwIfAborted();
      const delayMs = delaysMs.shift();
      try {
        const response = await this.attempt(request);
        if (delayMs === undefined || !TRANSIENT_STATUSES.includes(response.status)) return { ...response, isRetry };
      } catch (error) {
        signal.throwIfAborted();
        if (delayMs === undefined || !isTransient(error)) throw connectionError(request.origin, error);
      }
      await pause(clock, delayMs, signal);
    }
  }

  readonly close = (): void => {
    this.options.signal.removeEventListener('abort', this.close);
    this.plain.destroy();
    this.secure.destroy();
  };

  private attempt({ method, origin, path, headers, body = EMPTY, maxBodyBytes }: Request): Promise<Response> {
    return new Promise((resolve, reject) => {
      const outgoing = startRequest({
        protocol: origin.protocol,
        // Given a URL, Node copies all of its fields several times for each request.
        hostname: origin.hostname.replace(/^\[|\]$/g, ''),
        port: origin.port,
        auth: origin.username ? decodeURIComponent(`${origin.username}:${origin.password}`) : undefined,
        method,
        path,
        headers: { ...headers, ...((method === 'PUT' || method === 'POST') && { 'content-length': body.byteLength }) },
        agent: origin.protocol === 'https:' ? this.secure : this.plain,
        timeout: IDLE_TIMEOUT_MS,
        maxHeaderSize: MAX_HEADER_BYTES,
      });
      const timedOut = () => Object.assign(new Error('the server does not respond'), { code: 'ETIMEDOUT' });
      outgoing.on('timeout', () => outgoing.destroy(timedOut()));
      outgoing.on('error', reject);
      outgoing.on('response', (incoming) => {
        outgoing.off('error', reject).on('error', (error) => incoming.destroy(error));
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
  const isResolverBusy = (error as NodeJS.ErrnoException).code === 'EAI_AGAIN';
  return error instanceof TruncatedResponse || isResolverBusy || isSystemError(error, ...TRANSIENT_ERRORS);
}

function connectionError({ origin }: URL, cause: unknown): ArchipelagoError {
  if (cause instanceof TruncatedResponse)
    return new ArchipelagoError('io-error', `every response from ${origin} ended early`, {
      cause,
      hint: 'the object may be damaged; the log of the node has the cause',
    });
  const { code = '', message } = cause as NodeJS.ErrnoException;
  const hint = /CERT|SIGNATURE/.test(code)
    ? "set OS_CACERT to the file of the server's certificate authority"
    : 'check ST_AUTH, and that the node is running';
  return new ArchipelagoError('unavailable', `cannot reach ${origin}: ${message || code}`, { cause, hint });
}
