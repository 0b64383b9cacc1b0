/** An authenticated session with an object gateway (TempAuth), and the errors that its responses stand for. */
import { readFile } from 'node:fs/promises';
import { ArchipelagoError, abbreviate, type Clock, DEFAULT_KEY, type ErrorCode } from '../base/index.ts';
import { type Credentials, credentialsOf, endpointOf, httpUrl } from './credentials.ts';
import { HttpClient, type HttpOptions, type Request, type Response } from './http.ts';
import type { Environment } from './stored-login.ts';

export const ACCOUNT_PREFIX = 'AUTH_';
/** A wrong URL must fail soon, but a gateway needs a moment to start after the first user is created. */
const FIRST_LIMITS = { retries: 5, idleTimeoutMs: 30_000 };
const MAX_MESSAGE_LENGTH = 300;

export interface SessionOptions {
  /** Has the credentials, or locates the stored login. */
  readonly environment: Environment;
  /** Replaces the credentials of the environment. */
  readonly credentials?: Credentials;
  readonly onWait?: HttpOptions['onWait'];
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export interface StorageRequest extends Omit<Request, 'origin' | 'path'> {
  /** The account, the container and the object name, as far as the request has them. */
  readonly resource: readonly string[];
  readonly query?: Readonly<Record<string, string>>;
}

/** The capabilities at `/info`. A section is absent if the gateway lacks the feature. */
type GatewayInfo = Readonly<Record<string, Readonly<Record<string, unknown>> | undefined>> & {
  readonly pithos: { readonly max_hashes: number };
};

interface Grant {
  readonly token: string;
  /** The URL that precedes `/v1`. */
  readonly root: URL;
  readonly keyName: string;
}

/** A quota or a size limit has refused one request. */
export class QuotaError extends ArchipelagoError {}

/** Authenticates, runs `work`, and closes the connections. */
export async function withSession<Result>(
  { environment, credentials = credentialsOf(environment), clock, signal, onWait }: SessionOptions,
  work: (session: ClientSession) => Promise<Result>,
): Promise<Result> {
  const { caFile, proxy } = credentials;
  const ca = caFile ? await readAuthority(caFile) : undefined;
  const http = new HttpClient({ clock, signal, proxy, onWait, ...(ca && { ca }) });
  try {
    const grant = await authenticate(http, credentials, FIRST_LIMITS);
    return await work(new ClientSession(http, credentials, grant, await readInfo(http, grant.root)));
  } finally {
    http.close();
  }
}

export class ClientSession {
  /** The user's own account. */
  readonly account: string;
  /** As ACCOUNT:USER. */
  readonly user: string;
  readonly keyName: string;
  readonly authUrl: URL;
  readonly info: GatewayInfo;
  /** The number of blocks in the largest hashmap that the server accepts. */
  readonly maxHashes: number;
  private readonly http: HttpClient;
  private readonly credentials: Credentials;
  private grant: Promise<Grant>;

  constructor(http: HttpClient, credentials: Credentials, grant: Grant, info: GatewayInfo) {
    this.info = info;
    this.maxHashes = info.pithos.max_hashes;
    this.authUrl = credentials.authUrl;
    this.user = credentials.user;
    this.keyName = grant.keyName;
    this.http = http;
    this.credentials = credentials;
    this.account = credentials.user.split(':')[0]!;
    this.grant = Promise.resolve(grant);
  }

  /** Sends a request, and once more with a new token if the token has expired. */
  async send(request: StorageRequest): Promise<Response> {
    const used = this.grant;
    const response = await this.sendWith(await used, request);
    if (response.status !== 401) return response;
    // Concurrent requests share one authentication.
    if (this.grant === used) this.grant = authenticate(this.http, this.credentials);
    return this.sendWith(await this.grant, request);
  }

  /** Sends a request to `/v1/ROUTE`. It never authenticates again, because the request may have ended the key. */
  async sendToRoute(route: string, request: Omit<Request, 'origin' | 'path'>): Promise<Response> {
    const { token, root } = await this.grant;
    const headers = { ...request.headers, 'x-auth-token': token };
    return this.http.send({ ...request, origin: root, path: `${root.pathname}v1/${route}`, headers });
  }

  /** Yields the pages of a JSON listing. Only an empty page ends it, because a filter may shorten any page. */
  async *list<Row extends { name: string }>(
    subject: string,
    resource: readonly string[],
    query: Readonly<Record<string, string>> = {},
  ): AsyncGenerator<{ rows: Row[]; isFiltered: boolean }> {
    for (let start: Record<string, string> = { marker: '' }; ; ) {
      const response = await this.send({ method: 'GET', resource, query: { ...query, format: 'json', ...start } });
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

  private sendWith({ token, root }: Grant, { resource, query = {}, ...request }: StorageRequest): Promise<Response> {
    const names = resource.map((name, index) => (index === 0 ? `${ACCOUNT_PREFIX}${name}` : name));
    const path = names.join('/').split('/').map(encodeURIComponent).join('/');
    const search = String(new URLSearchParams(query));
    return this.http.send({
      ...request,
      origin: root,
      path: `${root.pathname}v1/${path}${search === '' ? '' : `?${search}`}`,
      headers: { ...request.headers, 'x-auth-token': token },
    });
  }
}

function readAuthority(path: string): Promise<Buffer> {
  return readFile(path).catch((error) => {
    throw ArchipelagoError.from(error, 'cannot read the file of OS_CACERT or `login --cacert`');
  });
}

async function authenticate(
  http: HttpClient,
  { authUrl, user, key, proxy, rejectionHint }: Credentials,
  limits: Pick<Request, 'retries' | 'idleTimeoutMs'> = {},
): Promise<Grant> {
  const headers = { 'x-auth-user': toHeader(user), 'x-auth-key': toHeader(key) };
  const response = await http.send({ method: 'GET', origin: authUrl, path: authUrl.pathname, headers, ...limits });
  // Some proxies reject their own password with 401.
  if (response.status === 401 && !(proxy && response.headers['x-trans-id'] === undefined))
    throw new ArchipelagoError('forbidden', `cannot authenticate as '${user}': the user or the key is wrong`, {
      hint: rejectionHint,
    });
  const subject = `${endpointOf(authUrl)}${proxy ? ` through the proxy ${proxy.origin}` : ''}`;
  if (response.status >= 500 || [401, 403, 429].includes(response.status)) throw responseError(subject, response);
  const token = headerOf(response, 'x-auth-token');
  const root = httpUrl(/^(.*\/)v1\/[^/]+$/.exec(headerOf(response, 'x-storage-url') ?? '')?.[1] ?? '');
  if (response.status === 200 && token !== null && root !== null)
    return { token, root, keyName: headerOf(response, 'x-auth-key-name') ?? DEFAULT_KEY };
  const location = headerOf(response, 'location');
  throw new ArchipelagoError('invalid-argument', `${subject} issued no token (HTTP ${response.status})`, {
    hint: location
      ? `it redirects to ${abbreviate(location, MAX_MESSAGE_LENGTH)}; use that URL if you trust it`
      : 'the URL must be that of the object gateway; in ST_AUTH, it must end with /auth/v1.0',
  });
}

/** Also rejects version 0.3.0, which would store a hashmap as content, and take a share for a change of metadata. */
async function readInfo(http: HttpClient, root: URL): Promise<GatewayInfo> {
  const subject = `${root.href}info`;
  const response = await http.send({ method: 'GET', origin: root, path: `${root.pathname}info` });
  const info = jsonOf(subject, expectStatus(subject, response, 200)) as GatewayInfo | null;
  if (typeof info?.pithos?.max_hashes === 'number') return info;
  throw new ArchipelagoError('unsupported-version', `the server at ${root.origin} has no hashmaps and no sharing`, {
    hint: 'ask the operator to upgrade all nodes and run `archipelago cluster upgrade --finish`, or use `rclone`',
  });
}

/** Encodes text as the UTF-8 bytes of a header value. */
export const toHeader = (text: string): string => Buffer.from(text).toString('latin1');

export const fromHeader = (value: string): string => Buffer.from(value, 'latin1').toString();

export function headerOf({ headers }: Pick<Response, 'headers'>, name: string): string | null {
  const value = headers[name];
  return typeof value === 'string' ? value : null;
}

export function expectStatus(subject: string, response: Response, ...statuses: readonly number[]): Response {
  if (statuses.includes(response.status)) return response;
  throw responseError(subject, response);
}

export function jsonOf(subject: string, { body }: Response): unknown {
  try {
    return JSON.parse(String(body ?? ''));
  } catch (cause) {
    throw unexpectedResponse(subject, cause);
  }
}

export function unexpectedResponse(subject: string, cause?: unknown): ArchipelagoError {
  return new ArchipelagoError('io-error', `${subject}: the server's response is malformed`, { cause });
}

/** The text stands in for a response without a body. */
const STATUSES: Readonly<Record<number, readonly [code: ErrorCode, text: string]>> = {
  400: ['invalid-argument', 'the request is invalid'],
  401: ['forbidden', 'the credentials were rejected'],
  403: ['forbidden', 'access is denied'],
  404: ['not-found', 'it does not exist'],
  405: ['read-only', 'it is read-only'],
  409: ['conflict', 'the request conflicts with its state'],
  412: ['conflict', 'it has changed'],
  413: ['no-space', 'a quota or a size limit is exceeded'],
  429: ['unavailable', 'the server is busy'],
  501: ['unsupported-version', 'the server needs `archipelago cluster upgrade --finish`'],
  502: ['unavailable', 'the server is unavailable'],
  503: ['unavailable', 'the server is unavailable'],
  504: ['unavailable', 'the server is unavailable'],
  507: ['no-space', 'the store has no free space'],
};

/** The remedies, by the gateway's error code. */
const HINTS = new Map([
  ['over-quota', 'free space (see `archipelago objects usage`), or ask the operator for a larger quota'],
  ['no-container', '`archipelago objects ls` lists your buckets'],
  ['move-exposes', 'choose another destination, or pass --expose'],
  ['move-occupied', 'move it to a new folder, or first give the destination the same share and revoke the link'],
  ['move-conflict', 'move it to a new folder, or first revoke the share or link of one side'],
  ['needs-upgrade', 'ask the operator to finish the upgrade'],
  ['unavailable', 'try again later, or notify the operator'],
  ['timeout', 'the request may still take effect; try again later, or notify the operator'],
  ['no-space', 'notify the operator; this is not your quota'],
  ['corrupt', 'upload the file again, or ask the operator to restore it'],
]);
const PROXY_LIMIT_HINT = 'a proxy before the gateway limits the size of requests; its operator must allow 32 MiB';

function responseError(subject: string, response: Response): ArchipelagoError {
  const { status, headers, body } = response;
  const [code, fallback] = STATUSES[status] ?? ['io-error', 'the request failed'];
  const isText = status >= 400 && headers['content-type']?.startsWith('text/plain') === true;
  const text = (isText && String(body ?? '').trim()) || fallback;
  const sentence = abbreviate(text, MAX_MESSAGE_LENGTH).replace(/\.$/, '');
  const message = `${subject}: ${sentence} (HTTP ${status})`;
  // Version 0.5.0 sends no codes, but unlike a proxy it sends a transaction id.
  const isOldQuota = status === 413 && headers['x-trans-id'] !== undefined;
  const cause = headerOf(response, 'x-error-code') ?? (isOldQuota ? 'over-quota' : '');
  if (status === 413 && cause === '')
    return new ArchipelagoError('io-error', `${subject}: the request is too large (HTTP 413)`, {
      hint: PROXY_LIMIT_HINT,
    });
  const hint = HINTS.get(cause);
  return new (status === 413 ? QuotaError : ArchipelagoError)(code, message, { ...(hint && { hint }) });
}
