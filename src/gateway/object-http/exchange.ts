/** Requests and answers without sockets: `server.ts` has those. */
import { isUtf8 } from 'node:buffer';
import { ArchipelagoError, type ErrorCode } from '../../base/index.ts';
import type { Conditions, Refusal } from '../../objects/index.ts';

export const ACCOUNT_PREFIX = 'AUTH_';

export interface SwiftRequest {
  readonly method: string;
  /** As it came, so that each part is decoded once. */
  readonly url: string;
  /** What clients call this server, as `http://HOST:PORT`. Behind a proxy, a path may follow. */
  readonly origin: string;
  /** By names in lower case. */
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** Of the client. */
  readonly address?: string;
  /** Read at most once. A client that waits to be asked for it is asked then. */
  readonly body?: AsyncIterable<Uint8Array>;
}

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | number>>;
  /** Each piece is good until the next one is asked for. */
  readonly body?: string | AsyncIterable<Uint8Array>;
  /** The cause of a server error. It is logged, and never sent. */
  readonly error?: ArchipelagoError;
}

/** Where a request goes, each part decoded. The account has no prefix any more. */
export interface Address {
  readonly account: string;
  readonly container: string | null;
  readonly object: string | null;
}

const TEXT = 'text/plain; charset=utf-8';

export function text(status: number, body: string): Answer {
  return { status, headers: { 'content-type': TEXT }, body: `${body}\n` };
}

export function json(value: object): Answer {
  return { status: 200, headers: { 'content-type': 'application/json; charset=utf-8' }, body: JSON.stringify(value) };
}

/** Without a text. Swift gives such answers a type all the same, and clients are tested for it. */
export function nothing(status: number, headers: Answer['headers'] = {}): Answer {
  return { status, headers: { 'content-type': 'text/html; charset=UTF-8', ...headers }, body: '' };
}

const REFUSALS: Readonly<Record<Refusal, readonly [status: number, why: string]>> = {
  'no-container': [404, 'There is no such container.'],
  'no-object': [404, 'There is no such object.'],
  unmet: [412, 'A condition of the request does not hold.'],
  'not-empty': [409, 'There are objects in this container.'],
  'too-many-headers': [400, 'There would be too much metadata. /info has the limits.'],
  closed: [503, 'The upload took too long to be known any more. Send it again.'],
};

export function refused(refusal: Refusal): Answer {
  return retried(text(...REFUSALS[refusal]));
}

type Failure = readonly [status: number, why: string];

const DAMAGED: Failure = [500, 'Stored data is missing or damaged. The log of the node has the cause.'];
const INTERNAL: Failure = [500, 'The request failed on the server. The log of the node has the cause.'];

/**
 * An absent object or container is a `Refusal`. A thrown `not-found` is about a page or block that should exist, so it
 * must never become 404.
 */
const FAILURES: Partial<Record<ErrorCode, Failure>> = {
  unavailable: [503, 'The cluster is unavailable. Send the request again.'],
  timeout: [503, 'The cluster did not respond in time. Send the request again.'],
  'no-space': [507, 'The store has no free space.'],
  'not-found': DAMAGED,
  corrupt: DAMAGED,
};

/** The message of a server error may name paths and hosts, so the client gets a fixed text. */
export function failed(thrown: unknown): Answer {
  const error = ArchipelagoError.from(thrown, 'answering');
  // Clients of Swift know some of these by their whole text.
  if (error.code === 'invalid-argument') return { ...text(400, ''), body: error.message };
  return { ...retried(text(...(FAILURES[error.code] ?? INTERNAL))), error };
}

/**
 * Reads the first piece of a streamed body, so that a failure there can still change the status. The caller must
 * iterate over the returned body.
 */
export async function prefetched(answer: Answer): Promise<Answer> {
  if (typeof answer.body !== 'object') return answer;
  const pieces = answer.body[Symbol.asyncIterator]();
  let first: IteratorResult<Uint8Array> | null = await pieces.next();
  const rest: AsyncIterator<Uint8Array> = {
    next() {
      const result = first === null ? pieces.next() : Promise.resolve(first);
      first = null;
      return result;
    },
    return: async () => (await pieces.return?.()) ?? { done: true, value: undefined },
  };
  return { ...answer, body: { [Symbol.asyncIterator]: () => rest } };
}

function retried(answer: Answer): Answer {
  return answer.status === 503 ? { ...answer, headers: { ...answer.headers, 'retry-after': 1 } } : answer;
}

export function notAllowed(methods: readonly string[], why = 'This can be read, and not changed.'): Answer {
  const answer = text(405, why);
  return { ...answer, headers: { ...answer.headers, allow: methods.join(', ') } };
}

export function unauthorized(realm: string, why: string): Answer {
  const answer = text(401, why);
  return {
    ...answer,
    headers: { ...answer.headers, 'www-authenticate': `Swift realm="${encodeURIComponent(realm)}"` },
  };
}

export function one(headers: SwiftRequest['headers'], name: string): string | undefined {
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

/** At the first place of the separator, which is left out. */
export function split(whole: string, separator: string): [string, string?] {
  const at = whole.indexOf(separator);
  return at === -1 ? [whole] : [whole.slice(0, at), whole.slice(at + 1)];
}

/** As Swift reads a flag. */
export function isTrue(value: string | null | undefined): boolean {
  return /^(true|1|yes|on|t|y)$/i.test(value ?? '');
}

/**
 * Null for what is no text, or has a zero byte. In headers some clients send the bytes of a name as they are, each of
 * which is a character here.
 */
export function decoded(part: string): string | null {
  if (/^[\w.~/-]*$/.test(part)) return part;
  try {
    const name = decodeURIComponent(part.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`));
    return name.includes('\0') ? null : name;
  } catch (error) {
    if (error instanceof URIError) return null;
    throw error;
  }
}

/** Decodes a path as Swift does: a `%` that starts no escape is a literal character. */
export function decodePath(path: string): string | null {
  return decoded(path.replace(/%(?![0-9a-f]{2})/gi, '%25'));
}

/**
 * `CONTAINER/OBJECT`, with or without a slash before it, as it stands in headers. An encoded slash separates the two as
 * well.
 */
export function pathOf(value: string): { readonly container: string; readonly name: string } | null {
  const [container = '', name = ''] = split(decodePath(value)?.replace(/^\//, '') ?? '', '/');
  return container && name ? { container, name } : null;
}

const CONDITIONS = ['if-match', 'if-none-match', 'if-modified-since', 'if-unmodified-since'];

export function conditionsOf(headers: SwiftRequest['headers']): Conditions {
  if (!CONDITIONS.some((name) => headers[name] !== undefined)) return {};
  const tags = (name: string) =>
    one(headers, name)
      ?.split(',')
      .map((tag) => tag.trim().replace(/^(W\/)?"(.*)"$/, '$2'));
  const date = (name: string) => {
    const ms = Date.parse(one(headers, name) ?? '');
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
