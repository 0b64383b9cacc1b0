/** An authenticated session with an object gateway (TempAuth), over Node's HTTP client. */
import {
  ArchipelagoError,
  abbreviate,
  type Clock,
  DEFAULT_KEY,
  MAX_TRUST_FILE_BYTES,
  readSmallInput,
} from '../base/index.ts';
import { type Credentials, credentialsOf, endpointOf, httpUrl } from './credentials.ts';
import { HttpClient, type HttpOptions, type Request } from './http.ts';
import {
  ACCOUNT_PREFIX,
  type GatewayInfo,
  type Response,
  type RouteRequest,
  type Session,
  type StorageRequest,
  toHeader,
} from './protocol.ts';
import { expectStatus, headerOf, jsonOf, MAX_MESSAGE_LENGTH, responseError } from './responses.ts';
import type { Environment } from './stored-login.ts';

/** A wrong URL must fail soon, but a gateway needs a moment to start after the first user is created. */
const FIRST_LIMITS = { retries: 5, idleTimeoutMs: 30_000 };

export interface SessionOptions {
  /** Has the credentials, or locates the stored login. */
  readonly environment: Environment;
  /** Replaces the credentials of the environment. */
  readonly credentials?: Credentials;
  readonly onWait?: HttpOptions['onWait'];
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

interface Grant {
  readonly token: string;
  /** The URL that precedes `/v1`. */
  readonly root: URL;
  readonly keyName: string;
}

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

export class ClientSession implements Session {
  readonly account: string;
  readonly user: string;
  readonly keyName: string;
  readonly authUrl: URL;
  readonly info: GatewayInfo;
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

  /** This never authenticates again, because the request may have ended the key. */
  async sendToRoute(route: string, request: RouteRequest): Promise<Response> {
    const { token, root } = await this.grant;
    const headers = { ...request.headers, 'x-auth-token': token };
    return this.http.send({ ...request, origin: root, path: `${root.pathname}v1/${route}`, headers });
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
  return readSmallInput(path, { what: `the CA bundle ${path}`, maxBytes: MAX_TRUST_FILE_BYTES }).catch((error) => {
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
  const root = rootOf(headerOf(response, 'x-storage-url') ?? '', authUrl);
  if (response.status === 200 && token !== null && root !== null)
    return { token, root, keyName: headerOf(response, 'x-auth-key-name') ?? DEFAULT_KEY };
  const gatewayUrl = response.status === 404 ? await gatewayOfPage(http, authUrl) : null;
  if (gatewayUrl !== null) throw new FilesPageError(subject, gatewayUrl);
  const location = headerOf(response, 'location');
  throw new ArchipelagoError('invalid-argument', `${subject} issued no token (HTTP ${response.status})`, {
    hint: location
      ? `it redirects to ${abbreviate(location, MAX_MESSAGE_LENGTH)}; use that URL if you trust it`
      : 'the URL must be that of the object gateway; in ST_AUTH, it must end with /auth/v1.0',
  });
}

/** A gateway behind a TLS proxy may report a URL with HTTP, over which the token must not travel. */
function rootOf(storageUrl: string, authUrl: URL): URL | null {
  const root = httpUrl(/^(.*\/)v1\/[^/]+$/.exec(storageUrl)?.[1] ?? '');
  return root?.protocol === 'http:' && authUrl.protocol === 'https:' ? new URL(`${endpointOf(authUrl)}/`) : root;
}

/** The URL is that of the files page, which is the only one that many users know. */
export class FilesPageError extends ArchipelagoError {
  readonly gatewayUrl: URL;

  constructor(subject: string, gatewayUrl: URL) {
    super('invalid-argument', `${subject} is the files page, not the object gateway`, {
      hint: `use ${abbreviate(endpointOf(gatewayUrl), MAX_MESSAGE_LENGTH)}; in ST_AUTH, append /auth/v1.0`,
    });
    this.gatewayUrl = gatewayUrl;
  }
}

async function gatewayOfPage(http: HttpClient, authUrl: URL): Promise<URL | null> {
  const url = new URL(`${endpointOf(authUrl)}/info`);
  try {
    const response = await http.send({ method: 'GET', origin: url, path: url.pathname, ...FIRST_LIMITS, retries: 0 });
    return httpUrl((jsonOf(url.href, response) as { files: { gateway_url: string } }).files.gateway_url);
  } catch {
    // Any other server gets the general error.
    return null;
  }
}

/** Rejects a server that lacks an extension on which the client relies: it would silently ignore some headers. */
async function readInfo(http: HttpClient, root: URL): Promise<GatewayInfo> {
  const subject = `${root.href}info`;
  const response = await http.send({ method: 'GET', origin: root, path: `${root.pathname}info` });
  const info = jsonOf(subject, expectStatus(subject, response, 200)) as GatewayInfo | null;
  if (typeof info?.pithos?.max_hashes === 'number' && info.moves?.needs_no_quota === true) return info;
  throw new ArchipelagoError(
    'unsupported-version',
    `the server at ${root.origin} lacks the extensions that this client needs`,
    {
      hint: 'ask the operator to upgrade all nodes and run `archipelago cluster upgrade --finish`, or use `rclone`',
    },
  );
}
