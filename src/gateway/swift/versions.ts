/** Object versions in the spellings of Swift (`?version-id`, `?versions`) and Pithos (`?version`). */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { conditionsOf, firstHeader, type HttpResponse, json, text } from '../object-http/exchange.ts';
import { deleteLargeObject } from './large-objects.ts';
import { formatJson, formOf, listResponse, objectFields } from './listing.ts';
import { ACCOUNT_PREFIX, isCopy, isReading, isTrue, type SwiftRequest } from './parsing.ts';
import { empty, timestamp } from './responses.ts';
import { deletionLabel } from './trash.ts';

const MARKER_TYPE = 'application/x-deleted;swift_versions_deleted=1';
const MD5_OF_NOTHING = 'd41d8cd98f00b204e9800998ecf8427e';
const POLICY = 'x-container-policy-versioning';

type ObjectHandler = (request: SwiftRequest, context: core.ObjectContext) => Promise<HttpResponse>;

/** Handles what a request for an object says about versions, and leaves the rest to `next`. */
export async function handleVersions(request: SwiftRequest, context: core.ObjectContext, next: ObjectHandler) {
  const { method, headers, query } = request;
  // A copy selects the version of its source by itself.
  if (isCopy(method, headers)) return next(request, context);
  if (firstHeader(headers, 'x-source-version') && !isReading(method))
    throw invalid('X-Source-Version is only for copies.');
  if (pithosVersion(request) === 'list') return versionList(context);
  const version = versionIn(request);
  // Without versioning, `null` is the only version.
  if (version === undefined || (version === 'null' && context.found.container?.versioning === undefined))
    return handleCurrent(request, context, next);
  if (isReading(method)) {
    // Swift reserves the ids for owners, even that of the current version.
    if (version !== 'null' && query.get('version-id')) core.enforceVersionAccess(context);
    const { marker, ...opened } = await core.openVersion(context, version);
    if (marker === null) return withVersion(await next(request, opened), opened);
    return empty(404, { 'content-type': MARKER_TYPE, 'x-object-version-id': core.idOf(marker) });
  }
  if (method === 'PUT') return restore(request, context, version, next);
  if (method !== 'DELETE') throw invalid('A version can only be read, copied, restored or deleted.');
  if (isSwiftCommand(request) && context.found.container && core.servesTrash(context.found.container))
    return text(409, 'Use `archipelago objects empty-trash` or `rm --version-id`: this bucket has a trash.');
  if (query.get('multipart-manifest') === 'delete') {
    core.enforceVersionAccess(context);
    const opened = await core.openVersion(context, version);
    if (opened.found.object?.slo) return deleteLargeObject(request, opened, deleteConditions(request), version);
  }
  const remove = () => core.deleteVersion(context, version, deleteConditions(request));
  const deletion = deletionLabel(request);
  const { version: deleted, current = 'null' } = await core.withOwnSegments(context, { deletion, version }, remove);
  return empty(204, { 'x-object-version-id': deleted, 'x-object-current-version-id': current });
}

/** `swift delete --all` deletes every version by its id, with the same requests as an explicit `--version-id`. */
const isSwiftCommand = ({ headers }: SwiftRequest) =>
  firstHeader(headers, 'user-agent')?.startsWith('python-swiftclient');

async function handleCurrent(request: SwiftRequest, context: core.ObjectContext, next: ObjectHandler) {
  const handle = () => next(request, context);
  if (request.method === 'DELETE') return core.withOwnSegments(context, { deletion: deletionLabel(request) }, handle);
  return isReading(request.method) ? withVersion(await handle(), context) : handle();
}

/** Returns the version that a request selects. For a copy, it is that of the source. */
export function versionIn(request: SwiftRequest): core.VersionId | undefined {
  const source = isReading(request.method) ? undefined : firstHeader(request.headers, 'x-source-version');
  const given = request.query.get('version-id') || pithosVersion(request) || source;
  return given ? parseVersion(given) : undefined;
}

export function deleteConditions({ headers }: SwiftRequest): core.Conditions {
  const deleteAt = firstHeader(headers, 'x-if-delete-at');
  if (deleteAt !== undefined && !/^\d+$/.test(deleteAt)) throw invalid('X-If-Delete-At must be a number of seconds.');
  return { ...conditionsOf(headers), ...(deleteAt && { deleteAt: Number(deleteAt) }) };
}

/** As in Swift, a delete marker for an absent object is reported with 404. */
export function deletionResponse(removed: core.Removed | null): HttpResponse {
  const headers = removed === null ? {} : { 'x-object-version-id': removed.version };
  return removed?.wasAbsent ? text(404, 'The object does not exist.', headers) : empty(204, headers);
}

export function versionHeaders(record: core.VersionFields & { readonly modifiedAtMs: number }) {
  return {
    'x-object-version': core.numberOf(record),
    'x-object-version-timestamp': timestamp(record.modifiedAtMs),
    ...(record.isVersioned && { 'x-object-version-id': core.idOf(record) }),
  };
}

/** Returns whether a container request enables or suspends versioning, or undefined if it does neither. */
export function parseVersioning(headers: SwiftRequest['headers']): boolean | undefined {
  const [swift, pithos] = [firstHeader(headers, 'x-versions-enabled'), firstHeader(headers, POLICY)?.toLowerCase()];
  if (pithos && pithos !== 'auto' && pithos !== 'none') throw invalid(`${POLICY} must be auto or none.`);
  if (swift && !isTrue(swift) && !/^(false|0|no|off|f|n)$/i.test(swift))
    throw invalid('X-Versions-Enabled must be true or false.');
  return swift ? isTrue(swift) : pithos ? pithos === 'auto' : undefined;
}

export function versioningHeaders({ versioning }: Pick<core.ContainerRecord, 'versioning'>) {
  const isEnabled = versioning === 'enabled';
  return {
    [POLICY]: isEnabled ? 'auto' : 'none',
    ...(versioning !== undefined && { 'x-versions-enabled': isEnabled ? 'True' : 'False' }),
  };
}

/** As in Swift, this listing exists only as JSON. `headers` are those of the container. */
export async function versionListing(
  request: SwiftRequest,
  context: core.ContainerContext,
  headers: HttpResponse['headers'],
): Promise<HttpResponse> {
  const list = await core.versionLister(context);
  const { query } = request;
  const accept = firstHeader(request.headers, 'accept') ?? '*/*';
  const asJson = { ...request, headers: { accept: accept.replace('*/*', 'application/json') } };
  if (formOf(asJson) !== 'json') return text(406, 'A listing of versions is only available as application/json.');
  const given = query.get('version_marker');
  if (given && !query.get('marker')) throw invalid('version_marker needs marker.');
  const versionMarker = given ? parseVersion(given) : undefined;
  return listResponse(
    asJson,
    headers,
    (range) => list(range, versionMarker),
    (rows) => formatJson(rows, versionFields),
  );
}

function versionFields(row: core.ListedVersion) {
  const listed = row.isMarker ? { ...row, etag: MD5_OF_NOTHING, contentType: MARKER_TYPE } : row;
  // Only Swift has this listing, so it has none of Pithos' fields.
  const { x_object_hash: _, ...fields } = objectFields(listed, 'json');
  const { movedFrom } = row;
  const source = movedFrom && { moved_from: movedFrom.name, moved_from_version: String(movedFrom.version) };
  return { ...fields, version_id: String(core.idOf(row)), is_latest: row.isLatest, ...source };
}

async function versionList(context: core.ObjectContext): Promise<HttpResponse> {
  const versions = (await core.versionsOf(context)).reverse();
  return json({ versions: versions.map((each) => [core.numberOf(each), timestamp(each.modifiedAtMs)]) });
}

/** Swift's `PUT ?version-id` makes a version current. Here that is a copy, which shares the version's content. */
async function restore(
  request: SwiftRequest,
  context: core.ObjectContext,
  version: core.VersionId,
  next: ObjectHandler,
): Promise<HttpResponse> {
  core.enforceVersionAccess(context);
  if (version === 'null') throw invalid('Restore the null version with COPY ?version-id=null.');
  for await (const chunk of request.body ?? [])
    if (chunk.byteLength > 0) throw invalid('PUT ?version-id restores a version, and must not have a body.');
  const { match, noneMatch } = conditionsOf(request.headers);
  if ((match ?? noneMatch) !== undefined) throw invalid('PUT ?version-id takes no conditions.');
  const { container, name } = context.resource;
  const headers = { destination: `${encodeURIComponent(container)}/${encodeURIComponent(name)}` };
  const query = new URLSearchParams({ 'version-id': String(version) });
  if ((await core.restoreSegmentsOf(context, version)) !== 'replaced') query.set('multipart-manifest', 'get');
  return next({ ...request, method: 'COPY', headers, query }, context);
}

function withVersion(response: HttpResponse, { resource, found }: core.ObjectContext): HttpResponse {
  const { object, container } = found;
  if (object === null) return response;
  const id = core.idOf(object);
  const path = () => `/v1/${ACCOUNT_PREFIX}${resource.account}/${resource.container}/${resource.name}`;
  const headers = {
    ...response.headers,
    ...versionHeaders(object),
    ...(container?.versioning !== undefined && { 'x-object-version-id': id }),
    ...(id !== 'null' && {
      'content-location': `${path().split('/').map(encodeURIComponent).join('/')}?version-id=${id}`,
    }),
  };
  return { ...response, headers };
}

/** Web pages add `?version` to the URLs of public objects to bypass caches. A Pithos client sends a token. */
function pithosVersion({ method, headers, query }: SwiftRequest): string | null {
  return isReading(method) && headers['x-auth-token'] !== undefined ? query.get('version') : null;
}

/** Swift's ids are timestamps. They are valid here too, and select nothing. */
export function parseVersion(given: string): core.VersionId {
  if (given === 'null') return given;
  if (!/^\d+(\.\d+)?$/.test(given)) throw invalid('A version is a number, or null.');
  return core.parseLimit(given) ?? 0;
}

function invalid(message: string): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', message);
}
