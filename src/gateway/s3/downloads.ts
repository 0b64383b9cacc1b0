/** GetObject and HeadObject. */

import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { contentRange, requestedRanges } from '../object-http/ranges.ts';
import { isRefusal, S3Error } from './errors.ts';
import { etagOf, parseConditions } from './etags.ts';
import { expirationHeaders } from './expiration.ts';
import { lockHeaders } from './lock-formats.ts';
import { checkValue, metadataHeaders, STANDARD_HEADERS } from './metadata.ts';
import { partResponse } from './multipart/object-parts.ts';
import { checksumHeaders } from './objects.ts';
import { headerOf, objectRoutes, type S3Request } from './request.ts';
import { classHeaders } from './storage-classes.ts';
import { httpTime, markerHeaders, selectVersion, versionHeaders } from './versions.ts';

/** The parameter `response-NAME` replaces each of these headers. */
const REPLACEABLE = [...STANDARD_HEADERS, 'content-type'];

const DOWNLOAD = {
  parameters: ['partNumber', 'versionId', ...REPLACEABLE.map((name) => `response-${name}`)],
  reportsEncryption: true,
  action: 'read',
  permission: 's3:GetObject',
  versionPermission: 's3:GetObjectVersion',
  handle: download,
} as const;

export const DOWNLOAD_ROUTES = objectRoutes([
  { ...DOWNLOAD, operation: 'GetObject', method: 'GET' },
  { ...DOWNLOAD, operation: 'HeadObject', method: 'HEAD' },
]);

/** Returns the version that the request names, and its context. */
export async function openObject(request: S3Request, opened: core.ObjectContext) {
  const context = await selectVersion(request, opened);
  return { context, object: await core.getObject(context).catch((error: unknown) => explainAbsence(context, error)) };
}

async function download(request: S3Request, opened: core.ObjectContext): Promise<HttpResponse> {
  const { context, object } = await openObject(request, opened);
  const { bytes } = object;
  const etag = etagOf(object);
  // The version that a request names may be noncurrent, and then has another expiry.
  const subject = core.lifecycleSubject(
    context.found.container,
    object.name,
    context === opened ? context.found.object : null,
  );
  const expiration = subject && (await expirationHeaders(context, subject));
  const classified = object.class !== undefined && (await classHeaders(request, object));
  const headers = {
    ...objectHeaders(context, object),
    ...expiration,
    ...classified,
    etag,
    ...replacedHeaders(request),
  };
  const verdict = core.evaluateConditions(parseConditions(request.headers), object);
  if (verdict === 'unmet') throw new S3Error('PreconditionFailed');
  if (verdict === 'known') return { status: 304, headers };
  if (request.query.has('partNumber')) return partResponse(request, object, headers);
  const ranges = requestedRanges(object, request.headers, etag);
  // S3 sends the whole object in place of several ranges.
  if (ranges === null || ranges.length > 1) {
    const wantsChecksum = headerOf(request, 'x-amz-checksum-mode') === 'ENABLED';
    const checksum = wantsChecksum && checksumHeaders(object.record?.checksum);
    return { status: 200, headers: { ...headers, ...checksum, 'content-length': bytes }, body: object.read(0, bytes) };
  }
  const [range] = ranges;
  if (range === undefined)
    throw new S3Error('InvalidRange', undefined, { headers: { 'content-range': `bytes */${bytes}` } });
  return {
    status: 206,
    headers: { ...headers, 'content-length': range.end - range.start, 'content-range': contentRange(range, bytes) },
    body: object.read(range.start, range.end),
  };
}

function objectHeaders(context: core.ObjectContext, object: core.StoredObject): HttpResponse['headers'] {
  const { contentType, modifiedAtMs, metadata } = object;
  const tags = metadata?.attributes?.tags;
  return {
    ...(metadata && metadataHeaders(metadata.headers)),
    'accept-ranges': 'bytes',
    'content-type': contentType,
    'last-modified': httpTime(modifiedAtMs),
    ...versionHeaders(context, context.found.object ?? undefined),
    ...(tags && core.isAllowed(context, 'read', 's3:GetObjectTagging') && { 'x-amz-tagging-count': tags.length }),
    ...(metadata?.attributes && lockHeaders(context, metadata.attributes)),
  };
}

/** Otherwise anybody could have a public object served as a web page. */
function replacedHeaders({ query, identity }: S3Request): HttpResponse['headers'] {
  const headers: Record<string, string> = {};
  for (const name of query.size === 0 ? [] : REPLACEABLE) {
    const value = query.get(`response-${name}`);
    if (!value) continue;
    if (identity === null) throw new S3Error('InvalidRequest', `Only a signed request can have response-${name}.`);
    headers[name] = checkValue(`response-${name}`, Buffer.from(value).toString('latin1'));
  }
  return headers;
}

async function explainAbsence(context: core.ObjectContext, error: unknown): Promise<never> {
  const marker = isRefusal(error, 'no-object') ? await core.currentMarker(context) : null;
  throw marker === null ? error : new S3Error('NoSuchKey', undefined, { headers: markerHeaders(marker) });
}
