/** The OpenStack Object Storage API (Swift v1) with TempAuth. It parses and renders; the object core decides. */

import { randomUUID } from 'node:crypto';
import * as core from '../../objects/index.ts';
import { conditionValuesOf } from '../object-http/condition-values.ts';
import { browserHeaders } from '../object-http/cors.ts';
import { codeOfStatus, ERROR_CODE, withCode } from '../object-http/error-codes.ts';
import * as http from '../object-http/exchange.ts';
import { firstHeader, type HttpRequest, type HttpResponse, split, text } from '../object-http/exchange.ts';
import { ArchiveMemory, LINK_ARCHIVE_MEMORY_BYTES } from './archives/memory.ts';
import { handleAstakos, isAstakosPath } from './astakos.ts';
import { handleBulkDelete, handleFolderDelete, isFolderDelete } from './bulk.ts';
import { handleAccount, handleContainer } from './containers.ts';
import { handleCrossOrigin } from './cors.ts';
import { handleCredentials, isCredentialPath } from './credentials.ts';
import { withHashmapUploads } from './hashmap-uploads.ts';
import { infoOf } from './info.ts';
import { handleMove, isMoveCheck, isMoveRequest } from './moves.ts';
import { handleObject, isSmallUpload, METHODS } from './objects.ts';
import { ACCOUNT_PREFIX, decodePath, isCopy, isReading, type SwiftRequest } from './parsing.ts';
import { handleLink, LINK_PREFIX } from './public-links.ts';
import { handleReaderLists } from './reader-lists.ts';
import { errorResponse, notAllowed, unauthorized } from './responses.ts';
import { handleSearch } from './search.ts';
import { handleSession, SESSION_PATH } from './sessions.ts';
import { listSharers, withSharing } from './sharing.ts';
import { signatureTest, temporaryUrlResponse } from './temporary-urls.ts';
import { issueTicket, TICKETS_PATH } from './tickets/issue.ts';
import { handleTrash } from './trash.ts';
import { refuseUnsupported } from './unsupported.ts';
import { handleVersions } from './versions.ts';

interface Client {
  readonly core: core.ObjectCore;
  /** Set only after authentication, so that the access log never has a name that a client has merely claimed. */
  user: string | null;
  keyName: string | undefined;
}

export class Swift implements http.ProtocolHandler {
  private readonly core: core.ObjectCore;
  private readonly version: string;
  private readonly linkArchives = new ArchiveMemory(LINK_ARCHIVE_MEMORY_BYTES);

  /** `/info` reports the program's `version`. */
  constructor(objectCore: core.ObjectCore, version: string) {
    this.core = objectCore;
    this.version = version;
  }

  classify({ method, url, headers }: Pick<HttpRequest, 'method' | 'url' | 'headers'>) {
    const [path, query = ''] = split(url, '?');
    // All links together have one share of the connections, and so have all lists of accounts.
    if (path.startsWith(LINK_PREFIX)) return { account: LINK_PREFIX, operation: 'public_link' };
    if (/^\/v1\/?$/.test(path)) return { account: '/v1/', operation: 'other' };
    // Each token has its own share here, so that no other client can hold up a revocation.
    if (isCredentialPath(path) || path === SESSION_PATH || path === TICKETS_PATH)
      return { account: `/v1/keys ${tokenOf({ headers })?.slice(-16)}`, operation: 'other' };
    if (!/^\/v1\/[^/]/.test(path)) return { account: null, operation: endpointOf(path) ?? 'other' };
    // An invalid container or object name must not exempt the request from the account's limit.
    const account = decodePath(split(path.slice('/v1/'.length), '/')[0])?.split('/')[0] ?? null;
    if (query !== '' && isBulkDelete(method, new URLSearchParams(query))) return { account, operation: 'bulk_delete' };
    if (!METHODS.includes(method)) return { account, operation: 'other' };
    const [, , , container, ...name] = path.split(/\/|%2f/i);
    const verb = isCopy(method, headers) ? 'copy' : method.toLowerCase();
    return { account, operation: `${verb}_${container ? (name.join('/') ? 'object' : 'container') : 'account'}` };
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    const id = newTransactionId(this.core.clock.wallMs());
    const client: Client = { core: core.coreForRequest(this.core, request.keepAlive), user: null, keyName: undefined };
    const routed = this.route(request, client);
    const response = await (request.method === 'GET' ? routed.then(http.prefetch) : routed).catch(errorResponse);
    const ids = { 'x-trans-id': id, 'x-openstack-request-id': id };
    const code = response.status < 400 ? null : { [ERROR_CODE]: codeOfStatus(response.status) };
    return {
      ...response,
      requestId: id,
      user: response.user ?? client.user,
      keyName: response.keyName ?? client.keyName,
      headers: { ...browserHeaders(request.method), ...code, ...response.headers, ...ids },
    };
  }

  private async route(request: HttpRequest, client: Client): Promise<HttpResponse> {
    const [path = '', query = ''] = split(request.url, '?');
    const endpoint = endpointOf(path);
    if (endpoint === 'healthcheck') return text(200, 'OK');
    if (endpoint === 'info') return http.json(infoOf(this.version));
    if (isAstakosPath(path)) return handleAstakos(request, path, (token) => this.identify(token, client));
    if (endpoint === 'authenticate') return this.authenticate(request, client);
    if (path === SESSION_PATH) return handleSession(request, client.core, tokenOf(request));
    if (path === TICKETS_PATH) return this.issueTicket(request, client);
    if (path.startsWith(LINK_PREFIX))
      return handleLink(request, client.core, path.slice(LINK_PREFIX.length), this.linkArchives);
    if (/^\/v1\/?$/.test(path) && isReading(request.method) && request.headers['x-auth-token'] !== undefined)
      return this.listAccounts({ ...request, query: new URLSearchParams(query) }, client);
    if (isCredentialPath(path)) {
      const identity = await this.identify(tokenOf(request), client);
      return handleCredentials({ ...request, query: new URLSearchParams(query) }, path, client.core, identity);
    }
    const [root = '', ...segments] = path.slice(1).split('/');
    if (root !== 'v1') return text(404, 'Unknown path. Authenticate at /auth/v1.0.');
    const prefixed = await this.resourceOf(segments, client);
    if (prefixed === null) return badPath('Invalid UTF8 or contains NULL');
    if (prefixed.account === '') return badPath('Bad URL');
    const parsed = { ...request, query: new URLSearchParams(query) };
    if (request.headers.origin === undefined) return this.handleStorage(parsed, prefixed, client);
    // The user pays for the lookup of the CORS rules.
    await this.identify(tokenOf(request), client);
    return handleCrossOrigin(request, client.core, prefixed, () => this.handleStorage(parsed, prefixed, client));
  }

  /**
   * Returns the resource with the prefix on its account, or null for an invalid name. Swift decodes a path before it
   * splits it, so `%2F` separates like `/`.
   */
  private async resourceOf(segments: readonly string[], client: Client): Promise<core.Resource | null> {
    const names = segments.map(decodePath);
    if (!names.every((name) => name !== null)) return null;
    // Version 0.3.0 could create a container with a slash in its name. Such a container stays reachable.
    const [first = '', second = ''] = names;
    const mayBeLegacy = second.includes('/') && first.startsWith(ACCOUNT_PREFIX);
    const isLegacy = mayBeLegacy && (await core.peekContainer(client.core, first.slice(ACCOUNT_PREFIX.length), second));
    const [account = '', container, ...name] = isLegacy ? names : names.join('/').split('/');
    return { account, container: container || null, name: name.join('/') || null };
  }

  private async authenticate({ method, headers, origin }: HttpRequest, client: Client): Promise<HttpResponse> {
    if (!isReading(method)) return notAllowed(['GET', 'HEAD']);
    const [account = '', name = ''] = split(
      firstHeader(headers, 'x-auth-user') ?? firstHeader(headers, 'x-storage-user') ?? '',
      ':',
    );
    const key = http.headerText(firstHeader(headers, 'x-auth-key') ?? firstHeader(headers, 'x-storage-pass') ?? '');
    const issued = await this.core.authentication.authenticate(account, name, key);
    if (issued === 'busy')
      return { ...text(503, 'Too many authentication requests are in flight.'), headers: { 'retry-after': 1 } };
    if (issued === null)
      return unauthorized(account || 'unknown', 'X-Auth-User (ACCOUNT:USER) or X-Auth-Key is wrong.');
    client.user = `${account}:${name}`;
    client.keyName = issued.keyName;
    const { token, expiresInSeconds } = issued;
    const tokens = { 'x-auth-token': token, 'x-storage-token': token, 'x-auth-token-expires': expiresInSeconds };
    return {
      status: 200,
      headers: {
        'x-storage-url': `${origin}/v1/${ACCOUNT_PREFIX}${account}`,
        ...tokens,
        ...(issued.keyName && { 'x-auth-key-name': issued.keyName }),
      },
      body: '',
    };
  }

  private async identify(token: string | undefined, client: Client): Promise<core.Identity | null> {
    const identity = await this.core.authentication.identify(token);
    client.user = identity && `${identity.account}:${identity.user}`;
    client.keyName = identity?.keyName;
    core.chargeTo(client.core, identity?.account);
    return identity;
  }

  private async issueTicket(request: HttpRequest, client: Client): Promise<HttpResponse> {
    const token = tokenOf(request);
    const identity = await this.identify(token, client);
    if (token === undefined || identity === null) throw new core.ObjectError('unauthenticated');
    return issueTicket(request, { core: client.core, token, identity });
  }

  private async listAccounts(request: SwiftRequest, client: Client): Promise<HttpResponse> {
    const identity = await this.identify(firstHeader(request.headers, 'x-auth-token'), client);
    if (identity === null) throw new core.ObjectError('unauthenticated');
    return listSharers(request, client.core, identity);
  }

  private async handleStorage(request: SwiftRequest, prefixed: core.Resource, client: Client): Promise<HttpResponse> {
    const token = tokenOf(request);
    const hasPrefix = prefixed.account.startsWith(ACCOUNT_PREFIX);
    const identity = await this.identify(token, client);
    if (identity === null && (token !== undefined || !hasPrefix))
      return unauthorized(prefixed.account, 'X-Auth-Token is missing, invalid or expired. Authenticate at /auth/v1.0.');
    if (!hasPrefix) throw new core.ObjectError('forbidden');
    const resource = { ...prefixed, account: prefixed.account.slice(ACCOUNT_PREFIX.length) };
    const serve = () => this.handleResource(request, client, resource, token, identity);
    return withHashmapUploads(request, { core: client.core, identity, resource }, serve);
  }

  private async handleResource(
    request: SwiftRequest,
    client: Client,
    resource: core.Resource,
    token: string | undefined,
    identity: core.Identity | null,
  ): Promise<HttpResponse> {
    const { method, headers } = request;
    const ignoresSignature = method !== 'COPY' && core.isVirtual(this.core, resource);
    const isSignedWith = ignoresSignature ? null : signatureTest(request, resource);
    const context = await core.openRequest(
      client.core,
      { token, isSignedWith, referer: firstHeader(headers, 'referer') },
      identity,
      {
        action: actionOf(method, resource),
        permission: permissionOf(request, resource),
        conditionValues: conditionValuesOf(request, request.query),
        resource,
        mayDefer: resource.name !== null && isSmallUpload(request),
        trace: request.trace,
      },
    );
    const response =
      refuseUnsupported(request, resource, context.wallMs) ??
      handleTrash(request, context) ??
      handleReaderLists(request, context) ??
      handleSearch(request, context) ??
      withSharing(request, context, dispatch);
    return isSignedWith === null ? response : temporaryUrlResponse(await response, request, resource.name!);
  }
}

const badPath = (body: string) => withCode('invalid-argument', { ...text(412, ''), body });

const tokenOf = ({ headers }: Pick<HttpRequest, 'headers'>) =>
  firstHeader(headers, 'x-auth-token') ?? firstHeader(headers, 'x-storage-token');

function endpointOf(path: string): 'healthcheck' | 'info' | 'authenticate' | null {
  if (/^\/auth\/v1(\.0)?\/?$/.test(path) || isAstakosPath(path)) return 'authenticate';
  return path === '/healthcheck' ? 'healthcheck' : path === '/info' ? 'info' : null;
}

function actionOf(method: string, { name }: core.Resource): core.RequestContext['action'] {
  if (isReading(method)) return name === null ? 'browse' : 'read';
  // The path of a COPY is its source.
  return method === 'COPY' ? 'read' : 'write';
}

function permissionOf(request: SwiftRequest, resource: core.Resource): core.RequestContext['permission'] {
  if (resource.name === null) return isMoveCheck(request, resource) ? 's3:PutObject' : undefined;
  return request.method === 'DELETE' || request.method === 'MOVE' ? 's3:DeleteObject' : undefined;
}

function isBulkDelete(method: string, query: URLSearchParams): boolean {
  return (method === 'POST' || method === 'DELETE') && query.has('bulk-delete');
}

function dispatch(request: SwiftRequest, context: core.RequestContext): Promise<HttpResponse> {
  const { account, container, name } = context.resource;
  if (isBulkDelete(request.method, request.query)) return handleBulkDelete(request, context);
  if (container !== null && isFolderDelete(request))
    return handleFolderDelete(request, { ...context, resource: { account, container, name } });
  if (container !== null && isMoveRequest(request, context.resource))
    return handleMove(request, { ...context, resource: { account, container, name } });
  if (container === null) return handleAccount(request, context);
  if (name === null) return handleContainer(request, { ...context, resource: { account, container, name } });
  return handleVersions(request, { ...context, resource: { account, container, name } }, handleObject);
}

/** Swift's format, which clients check: 21 random hexadecimal digits, and the time in seconds. */
function newTransactionId(wallMs: number): string {
  const seconds = Math.floor(wallMs / 1000);
  return `tx${randomUUID().replaceAll('-', '').slice(0, 21)}-${seconds.toString(16).padStart(10, '0')}`;
}
