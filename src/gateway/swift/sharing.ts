/** The headers and listings with which Pithos shares objects. */

import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { conditionsOf, firstHeader, type HttpResponse } from '../object-http/exchange.ts';
import { BLOCK_HASH } from './hashmaps.ts';
import { formatContainers, formatObjects, formatSharers, listResponse, objectQueryOf } from './listing.ts';
import { parseMetadata } from './metadata.ts';
import { ACCOUNT_PREFIX, isReading, isTrue, type SwiftRequest } from './parsing.ts';
import { linkUrl } from './public-links.ts';
import { handleShares, isSharesRequest } from './readers.ts';
import { empty } from './responses.ts';
import { remainingAccessResponse, revoke } from './revocations.ts';

const FILTERED = { 'x-listing-filtered': 'true' };
const WRITING = ['PUT', 'POST', 'COPY', 'MOVE'];

type Handler = (request: SwiftRequest, context: core.RequestContext) => Promise<HttpResponse>;

/** Handles what a request has to do with sharing, and leaves the rest to `next`. */
export function withSharing(request: SwiftRequest, context: core.RequestContext, next: Handler): Promise<HttpResponse> {
  const { method, headers, query } = request;
  const { account, container, name } = context.resource;
  if (container !== null && name === null && isSharesRequest(request))
    return (query.get('shares') === 'revoke' ? revoke : handleShares)(request, {
      ...context,
      resource: { account, container, name },
    });
  if (
    WRITING.includes(method) &&
    (headers['x-object-sharing'] ?? headers['x-object-public'] ?? headers['x-if-sharing']) !== undefined
  )
    return change(request, context, next);
  if (!isReading(method)) return next(request, context);
  if (container === null || name === null) {
    const listsShares = method === 'GET' && (query.has('shared') || query.has('public'));
    if (listsShares && !core.isVirtual(context.core, context.resource)) return listShares(request, context);
    return core.isFiltered(context) ? listFiltered(request, context) : next(request, context);
  }
  if (method !== 'HEAD' || !core.hasSharing(context)) return next(request, context);
  return describe(request, { ...context, resource: { account, container, name } }, next);
}

async function change(request: SwiftRequest, context: core.RequestContext, next: Handler): Promise<HttpResponse> {
  const { method, headers, query } = request;
  const { account, container, name } = context.resource;
  let sharing = parseSharing(request, context);
  const expected = firstHeader(headers, 'x-if-sharing');
  if (expected !== undefined) {
    // A POST changes the object in a separate step, which the condition would not guard.
    const changesObject = method !== 'POST' || setsMetadata(request) || changesAttributes(request);
    if (name === null || changesObject || (sharing.grants ?? sharing.link) === undefined)
      throw invalid('X-If-Sharing needs a POST with ?update that changes only the share or link of a path.');
    sharing = { ...sharing, expectedGrants: expected === 'read=' ? '' : expected };
  }
  if (sharing.grants === undefined && sharing.link === undefined) return next(request, context);
  const grantsNothing = !sharing.grants?.length && !sharing.link;
  if (container === null || name === null) {
    if (grantsNothing) return next(request, context);
    throw invalid('Only objects and folders can be shared. For a whole container, use X-Container-Read and -Write.');
  }
  await core.checkShareEntries(context, sharing.grants);
  if (!grantsNothing) sharing = { ...sharing, ...(await core.accessFence(context)) };
  if (method !== 'POST') {
    if (query.get('delimiter') && !grantsNothing) throw invalid('A copy of a folder cannot share it. Use POST.');
    // Pithos clients send `X-Object-Public: False` with ordinary copies, also into the folders of others.
    const isSharingOptional = grantsNothing && sharing.grants === undefined;
    return next(request, query.get('delimiter') ? context : { ...context, sharing, isSharingOptional });
  }
  const target = { ...context, resource: { account, container, name } };
  core.enforceSharing(target, sharing);
  const updatesObject = setsMetadata(request) || (context.found.object !== null && changesAttributes(request));
  const response = updatesObject ? await next(request, context) : empty(202);
  if (response.status >= 300) return response;
  const conditions = updatesObject ? {} : conditionsOf(headers);
  return core.changeSharing(target, sharing, conditions).then(() => response, remainingAccessResponse);
}

/** Returns the account header that `X-If-Group: NAME=MEMBERS` requires. */
export function parseGroupCondition({ headers }: SwiftRequest, setsQuota: boolean) {
  const given = firstHeader(headers, 'x-if-group');
  if (given === undefined) return undefined;
  const [, name, members = ''] = /^([^=]+)=(.*)$/.exec(given) ?? [];
  if (name === undefined || setsQuota)
    throw invalid('X-If-Group must have the form NAME=MEMBERS, and excludes a quota.');
  const header = core.GROUP_HEADER + name.toLowerCase();
  return { [header]: core.normalizeGroup(header, members) };
}

const setsMetadata = ({ headers }: SwiftRequest) =>
  Object.keys(parseMetadata('object', headers)).length > 0 ||
  Object.keys(headers).some((name) => /^x-(remove-)?delete-/.test(name));

/** A POST without `?update` replaces all metadata, even with none. */
const changesAttributes = ({ headers, query }: SwiftRequest) =>
  !query.has('update') || Boolean(firstHeader(headers, 'content-type'));

/**
 * rclone sends the headers of a HEAD response back with its POSTs and copies. That must not turn an inherited share
 * into one that outlives the folder's. Only responses have `X-Object-Shared-By`, or a URL in `X-Object-Public`.
 */
function parseSharing({ headers }: SwiftRequest, context: core.RequestContext): core.SharingChange {
  const grants = headers['x-object-shared-by'] === undefined ? firstHeader(headers, 'x-object-sharing') : undefined;
  const published = firstHeader(headers, 'x-object-public');
  return {
    ...(grants !== undefined && { grants: core.parseGrants(grants) }),
    ...(grants !== undefined && isTrue(firstHeader(headers, 'x-allow-exposure')) && { allowsExposure: true }),
    ...(published !== undefined && !published.includes('/v1/') && parsePublic(published, context)),
  };
}

function parsePublic(value: string, context: core.RequestContext): core.SharingChange {
  if (/^(false|0|no|off|f|n|)$/i.test(value)) return { link: '' };
  const [, kind = '', after] = /^(\w+)(?:\s*;\s*expires-after=([1-9]\d{0,9}|never))?$/.exec(value.toLowerCase()) ?? [];
  if (kind !== 'folder' && !isTrue(kind))
    throw invalid(
      'X-Object-Public must be true or false, or have the form true|folder[; expires-after=SECONDS|never].',
    );
  const expiresAtMs = after && after !== 'never' ? Math.floor(context.wallMs) + Number(after) * 1000 : null;
  const link = core.newLink({ isFolder: kind === 'folder', expiresAtMs });
  return { link, ...(after === 'never' && { clearsExpiry: true }) };
}

/** Returns the headers of a link, or with underscores its fields in a listing. */
function linkFields(request: SwiftRequest, link: core.Link, separator: '-' | '_'): Record<string, string> {
  const name = (...suffix: string[]) => ['x', 'object', 'public', ...suffix].join(separator);
  return {
    [name()]: linkUrl(request, link),
    ...(link.isFolder && { [name('kind')]: 'folder' }),
    ...(link.expiresAtMs !== null && { [name('expires')]: new Date(link.expiresAtMs).toISOString() }),
  };
}

async function describe(request: SwiftRequest, context: core.ObjectContext, next: Handler): Promise<HttpResponse> {
  const view = await core.getSharing(context);
  const response = await next(request, context);
  if (view === null) return response;
  const headers = {
    ...(view.sharedBy && { 'x-object-shared-by': encodeURI(view.sharedBy) }),
    ...(view.grants && { 'x-object-sharing': view.grants }),
    ...(view.isPublic && { 'x-object-canned-acl': 'public-read', 'x-object-public': urlOf(request, context.resource) }),
    ...(view.link && linkFields(request, view.link, '-')),
    ...(view.allowedTo && { 'x-object-allowed-to': view.allowedTo }),
  };
  return { ...response, headers: { ...response.headers, ...headers } };
}

function urlOf({ origin }: SwiftRequest, { account, container, name }: core.ObjectKey): string {
  return `${origin}/v1/${[ACCOUNT_PREFIX + account, container, ...name.split('/')].map(encodeURIComponent).join('/')}`;
}

/** The counts are those of no object at all, because clients require the headers. */
function filteredHeaders({ container }: core.Resource): HttpResponse['headers'] {
  if (container === null)
    return { ...FILTERED, 'x-account-container-count': 0, 'x-account-object-count': 0, 'x-account-bytes-used': 0 };
  const blocks = { 'x-container-block-size': core.BLOCK_BYTES, 'x-container-block-hash': BLOCK_HASH };
  return { ...FILTERED, ...blocks, 'x-container-object-count': 0, 'x-container-bytes-used': 0 };
}

async function listFiltered(request: SwiftRequest, context: core.RequestContext): Promise<HttpResponse> {
  const { account, container } = context.resource;
  const headers = filteredHeaders(context.resource);
  if (request.method === 'HEAD') return empty(204, headers);
  if (container === null) return listContainers(request, context, headers, false);
  if (request.query.has('versions')) throw new core.ObjectError('forbidden', account);
  const target = { ...context, resource: { account, container, name: null } };
  return listResponse(
    request,
    headers,
    (query) => core.listSharedObjects(target, objectQueryOf(request, query)),
    (rows, form) => formatObjects(container, rows, form),
  );
}

/** `?shared` and `?public`. */
async function listShares(request: SwiftRequest, context: core.RequestContext): Promise<HttpResponse> {
  const { account, container } = context.resource;
  const linksOnly = !request.query.has('shared');
  if (container === null) return listContainers(request, context, FILTERED, linksOnly);
  if (context.found.container === null) throw new core.ObjectError('no-container');
  const target = { ...context, resource: { account, container, name: null } };
  const fieldsOf = ({ sharing: { grants, link, allowedTo } }: { sharing: core.SharingView }) => ({
    ...(grants && { x_object_sharing: grants }),
    ...(link && linkFields(request, link, '_')),
    ...(allowedTo && { x_object_allowed_to: allowedTo }),
  });
  return listResponse(
    request,
    FILTERED,
    (query) => core.listSharedPaths(target, linksOnly, objectQueryOf(request, query)),
    (rows, form) => formatObjects(container, rows, form, fieldsOf),
  );
}

function listContainers(
  request: SwiftRequest,
  context: core.RequestContext,
  headers: HttpResponse['headers'],
  linksOnly: boolean,
): Promise<HttpResponse> {
  return listResponse(
    request,
    headers,
    (query) => core.listSharedContainers(context, linksOnly, query),
    (rows, form) => formatContainers(ACCOUNT_PREFIX + context.resource.account, rows, form),
  );
}

/** `GET /v1/`: the accounts that share something with the user. */
export function listSharers(request: SwiftRequest, objectCore: core.ObjectCore, identity: core.Identity) {
  const list = async (query: core.ListQuery) => {
    if (query.prefix || query.delimiter || query.endMarker || query.reverse)
      throw invalid('The list of accounts takes only limit, marker and format.');
    const marker = query.marker.replace(new RegExp(`^${ACCOUNT_PREFIX}`), '');
    if (marker.includes('\0')) throw invalid('The marker must not have a zero byte.');
    const sharers = await core.listSharers(objectCore, identity, { ...query, marker });
    return sharers.map((sharer) => ({ ...sharer, name: ACCOUNT_PREFIX + sharer.name }));
  };
  return listResponse(request, {}, list, formatSharers);
}

function invalid(message: string): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', message);
}
