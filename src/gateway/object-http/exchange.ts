/** HTTP requests and responses without sockets: the interface between the shared server and a protocol. */
import { isUtf8 } from 'node:buffer';
import type { ArchipelagoError } from '../../base/index.ts';
import type { Conditions, RequestTrace } from '../../objects/index.ts';

export interface ProtocolHandler {
  /**
   * Classifies a request before it is admitted. `account` is the one whose share of the connections it uses, or null if
   * the protocol limits such requests by itself. `operation` labels its metrics, and must come from a fixed set.
   */
  classify(request: Pick<HttpRequest, 'method' | 'url' | 'headers'>): { account: string | null; operation: string };
  /** Never rejects. */
  handle(request: HttpRequest): Promise<HttpResponse>;
}

/** Serves two protocols on one port. `first` gets the requests that it accepts. */
export function eitherProtocol(
  first: ProtocolHandler & { accepts(request: Pick<HttpRequest, 'method' | 'url' | 'headers'>): boolean },
  second: ProtocolHandler,
): ProtocolHandler {
  return {
    classify: (request) => (first.accepts(request) ? first : second).classify(request),
    handle: (request) => (first.accepts(request) ? first : second).handle(request),
  };
}

export interface HttpRequest {
  readonly method: string;
  /** Not decoded, so that each part is decoded exactly once. */
  readonly url: string;
  /** The server's URL as the client sees it: `http://HOST:PORT`. Behind a proxy, a path may follow. */
  readonly origin: string;
  /** By lower-case name. */
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** Names and values in turn, as received. `headers` joins the values of a repeated header. */
  readonly rawHeaders?: readonly string[] | undefined;
  /** The client's IP address, or else that of its proxy. Access decisions must use `knownAddressOf`. */
  readonly address?: string;
  /** The request has passed a proxy that is not trusted, or that has not reported the client's address. */
  readonly isAddressUnknown?: boolean;
  /** Whether the client has used TLS, to this server or to a trusted proxy. */
  readonly isSecure?: boolean;
  /** Can be read once. The first read sends `100 Continue` if the client expects it. */
  readonly body?: AsyncIterable<Uint8Array>;
  /** For long work before the response: prevents the idle timeout, and throws if the client has disconnected. */
  readonly keepAlive?: (nowMs: number) => void;
  readonly trace?: RequestTrace;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | number>>;
  /** Each chunk is valid until the next one is requested. */
  readonly body?: string | AsyncIterable<Uint8Array>;
  /** The cause of a server error. It is logged, and never sent. */
  readonly error?: ArchipelagoError;
  readonly requestId?: string;
  /** The authenticated user as `ACCOUNT:USER`, for the access log. */
  readonly user?: string | null;
  /** That user's key, unless it is the default one. */
  readonly keyName?: string | undefined;
}

/** A plain text response. Statuses 429 and 503 ask the client to retry after a second. */
export function text(status: number, body: string, more: HttpResponse['headers'] = {}): HttpResponse {
  const isBusy = status === 429 || status === 503;
  const headers = { 'content-type': 'text/plain; charset=utf-8', ...(isBusy && { 'retry-after': 1 }), ...more };
  return { status, headers, body: `${body}\n` };
}

export function json(value: object): HttpResponse {
  return { status: 200, headers: { 'content-type': 'application/json; charset=utf-8' }, body: JSON.stringify(value) };
}

/**
 * Reads the first chunk of a streamed body, so that a failure there can still change the status. The caller must
 * iterate over the returned body.
 */
export async function prefetch(reply: HttpResponse): Promise<HttpResponse> {
  if (typeof reply.body !== 'object') return reply;
  const pieces = reply.body[Symbol.asyncIterator]();
  return { ...reply, body: new Prefetched(await pieces.next(), pieces) };
}

class Prefetched implements AsyncIterableIterator<Uint8Array> {
  private first: IteratorResult<Uint8Array> | null;
  private readonly rest: AsyncIterator<Uint8Array>;

  constructor(first: IteratorResult<Uint8Array>, rest: AsyncIterator<Uint8Array>) {
    this.first = first;
    this.rest = rest;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<Uint8Array>> {
    const { first } = this;
    this.first = null;
    return first === null ? this.rest.next() : Promise.resolve(first);
  }

  async return(): Promise<IteratorResult<Uint8Array>> {
    return (await this.rest.return?.()) ?? { done: true, value: undefined };
  }
}

export function firstHeader(headers: HttpRequest['headers'], name: string): string | undefined {
  const value = headers[name];
  return Array.isArray(value) ? value[0] : value;
}

/**
 * Each character of a header value is one byte. Returns the text that these bytes encode in UTF-8, or else in Latin-1.
 */
export function headerText(value: string): string {
  const bytes = Buffer.from(value, 'latin1');
  return isUtf8(bytes) ? bytes.toString() : value;
}

/** Splits at the first occurrence of the separator. */
export function split(whole: string, separator: string): [string, string?] {
  const at = whole.indexOf(separator);
  return at === -1 ? [whole] : [whole.slice(0, at), whole.slice(at + 1)];
}

/**
 * Percent-decodes a name. Returns null for invalid UTF-8 or a zero byte. In headers, some clients send a name's bytes
 * unescaped; each is one character here.
 */
export function decodeName(part: string): string | null {
  if (/^[\w.~/-]*$/.test(part)) return part;
  try {
    const name = decodeURIComponent(part.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`));
    return name.includes('\0') ? null : name;
  } catch (error) {
    if (error instanceof URIError) return null;
    throw error;
  }
}

const CONDITIONS = ['if-match', 'if-none-match', 'if-modified-since', 'if-unmodified-since'];

/** `prefix` precedes the name of each header. */
export function conditionsOf(headers: HttpRequest['headers'], prefix = ''): Conditions {
  if (!CONDITIONS.some((name) => headers[prefix + name] !== undefined)) return {};
  const tags = (name: string) =>
    firstHeader(headers, prefix + name)
      ?.split(',')
      .map((tag) => tag.trim().replace(/^(W\/)?"(.*)"$/, '$2'));
  const date = (name: string) => {
    const ms = Date.parse(firstHeader(headers, prefix + name) ?? '');
    return Number.isNaN(ms) ? undefined : ms;
  };
  const found = {
    match: tags('if-match'),
    noneMatch: tags('if-none-match'),
    modifiedSinceMs: date('if-modified-since'),
    unmodifiedSinceMs: date('if-unmodified-since'),
  };
  return Object.fromEntries(Object.entries(found).filter(([, value]) => value !== undefined)) as Conditions;
}
