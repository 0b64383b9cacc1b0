/** The Swift API as the client's logic uses it. The CLI and the browser each implement `Session`. */
import { expectStatus, jsonOf, unexpectedResponse } from './responses.ts';
import type { Subject } from './wording.ts';

export const ACCOUNT_PREFIX = 'AUTH_';

export interface RouteRequest {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE';
  /** Each character of a value is one byte. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly maxBodyBytes?: number;
  /** Fewer retries than by default. */
  readonly retries?: number;
  readonly idleTimeoutMs?: number;
}

export interface Response {
  readonly status: number;
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** Null if it is longer than `maxBodyBytes`. */
  readonly body: Uint8Array | null;
  /** An earlier attempt may have taken effect. */
  readonly isRetry?: boolean;
}

export interface StorageRequest extends RouteRequest {
  /** The account, the container and the object name, as far as the request has them. */
  readonly resource: readonly string[];
  readonly query?: Readonly<Record<string, string>>;
}

/** The capabilities at `/info`. */
export type GatewayInfo = Readonly<Record<string, Readonly<Record<string, unknown>> | undefined>> & {
  readonly pithos: { readonly max_hashes: number };
};

export interface Session {
  /** The user's own account. */
  readonly account: string;
  /** As ACCOUNT:USER. */
  readonly user: string;
  readonly keyName: string;
  readonly info: GatewayInfo;
  /** The number of blocks in the largest hashmap that the server accepts. */
  readonly maxHashes: number;
  send(request: StorageRequest): Promise<Response>;
  /** Sends a request to `/v1/ROUTE`. */
  sendToRoute(route: string, request: RouteRequest): Promise<Response>;
}

/** Yields the pages of a JSON listing. Only an empty page ends it, because a filter may shorten any page. */
export async function* listPages<Row extends { name: string }>(
  session: Session,
  subject: Subject,
  resource: readonly string[],
  query: Readonly<Record<string, string>> = {},
): AsyncGenerator<{ rows: Row[]; isFiltered: boolean }> {
  for (let start: Record<string, string> = { marker: '' }; ; ) {
    const response = await session.send({ method: 'GET', resource, query: { ...query, format: 'json', ...start } });
    const rows = jsonOf(subject, expectStatus(subject, response, 200));
    if (!Array.isArray(rows) || !rows.every((row) => typeof (row?.name ?? row?.subdir) === 'string'))
      throw unexpectedResponse(subject);
    for (const row of rows) row.name ??= row.subdir;
    yield { rows, isFiltered: response.headers['x-listing-filtered'] === 'true' };
    if (rows.length === 0) return;
    const { name, version_id: version } = rows.at(-1);
    if (name === start.marker && version === start.version_marker) throw unexpectedResponse(subject);
    start = { marker: name, ...(version !== undefined && { version_marker: version }) };
  }
}

const encoder = new TextEncoder();
/** A name may begin with U+FEFF. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

export const utf8 = (text: string): Uint8Array<ArrayBuffer> => encoder.encode(text);

/** Encodes text as the UTF-8 bytes of a header value. */
export const toHeader = (text: string): string => Array.from(utf8(text), (byte) => String.fromCharCode(byte)).join('');

export const fromHeader = (value: string): string =>
  decoder.decode(Uint8Array.from(value, (byte) => byte.charCodeAt(0)));
