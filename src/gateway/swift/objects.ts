/** Requests for an object. */

import { extname } from 'node:path/posix';
import mime from 'mime';
import * as core from '../../objects/index.ts';
import { conditionsOf, decodeName, firstHeader, type HttpResponse, text } from '../object-http/exchange.ts';
import { rangesOf } from '../object-http/ranges.ts';
import { isFromRclone, resolvePurgedMarker } from '../object-http/rclone.ts';
import { hashList, hashmapResponse, putHashmap } from './hashmaps.ts';
import { deleteLargeObject, download, invalidSegmentsResponse, uploadManifest } from './large-objects.ts';
import { isUserMetadata, keepEmptyValues, parseExpiry, parseMetadata } from './metadata.ts';
import {
  ACCOUNT_PREFIX,
  isCopy,
  isReading,
  isTrue,
  otherEndHeader,
  parseObjectPath,
  type SwiftRequest,
} from './parsing.ts';
import { empty, errorResponse, notAllowed } from './responses.ts';
import { deletionLabel } from './trash.ts';
import { copyTargetConditions, uploadConditions } from './upload-conditions.ts';
import { deleteConditions, deletionResponse, versionHeaders, versionIn } from './versions.ts';

export const METHODS = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'COPY', 'MOVE'];
/** A body of this size is in flight before the server could refuse it. */
const SMALL_UPLOAD_BYTES = 64 << 10;

export async function handleObject(request: SwiftRequest, opened: core.ObjectContext): Promise<HttpResponse> {
  const { method, headers, query } = request;
  const keepsTags = isTrue(firstHeader(headers, 'x-object-keep-tags'));
  const context = keepsTags ? { ...opened, keepsTags } : opened;
  if (isReading(method) && query.has('hashmap')) return hashmapResponse(request, context);
  if (isReading(method)) return download(request, context);
  if (isCopy(method, headers)) return copy(request, context).catch((error) => failedCopyResponse(request, error));
  if (method === 'PUT') return upload(request, context);
  if (method === 'POST') {
    await core.updateObject(context, () => ({
      ...changeOf(request, context.wallMs),
      conditions: conditionsOf(headers),
      ...(query.has('update') && { isMerge: true }),
    }));
    return empty(202);
  }
  if (method !== 'DELETE') return notAllowed(METHODS);
  const conditions = deleteConditions(request);
  // Clients send the parameter for every object without an MD5, which need not have segments.
  if (query.get('multipart-manifest') === 'delete' && context.found.object?.slo !== undefined)
    return deleteLargeObject(request, context, conditions);
  const target = await resolvePurgedMarker(request, context, { name: `${context.resource.name}/` });
  return deletionResponse(await core.deleteObject(target, conditions, deletionLabel(request)));
}

/** rclone repeats a request that gets 409 for minutes, without a message. */
function failedCopyResponse(request: SwiftRequest, error: unknown): HttpResponse {
  const isFinal = error instanceof core.ObjectError && error.reason === 'move-exposes' && isFromRclone(request);
  return isFinal ? { ...errorResponse(error), status: 403 } : invalidSegmentsResponse(request, error);
}

/** An upload with an `ETag` does not count, because a missing container must be reported before a mismatch. */
export function isSmallUpload({ method, headers, query }: SwiftRequest): boolean {
  if (query.has('version-id') || query.has('hashmap') || query.has('multipart-manifest') || isCopy(method, headers))
    return false;
  if (method !== 'PUT' || ['expect', 'etag', 'if-match'].some((name) => headers[name] !== undefined)) return false;
  return Number(firstHeader(headers, 'content-length') ?? Number.NaN) <= SMALL_UPLOAD_BYTES;
}

async function upload(request: SwiftRequest, context: core.ObjectContext): Promise<HttpResponse> {
  const { headers, body, query } = request;
  const change = changeOf(request, context.wallMs);
  const declaredType = isTrue(firstHeader(headers, 'x-detect-content-type')) ? null : change.contentType;
  const [encoding, length] = [
    firstHeader(headers, 'transfer-encoding')?.toLowerCase(),
    firstHeader(headers, 'content-length'),
  ];
  if (encoding !== undefined && encoding !== 'chunked')
    return text(501, 'Only chunked transfer encoding is supported.');
  if ((encoding ?? length) === undefined) return text(411, 'Content-Length or chunked transfer encoding is required.');
  if (conditionsOf(headers).noneMatch?.includes('*') === false) return text(400, 'If-None-Match must be * on a write.');
  const contentType = declaredType ?? guessType(context.resource.name);
  if (query.has('hashmap')) {
    const result = await putHashmap(request, context, { ...change, contentType });
    return 'missing' in result
      ? hashList(409, result.missing, context)
      : created(result, { 'x-object-hash': result.merkle });
  }
  const declared = encoding === undefined ? Number(length) : null;
  const fields = { ...change, contentType, conditions: uploadConditions(headers), length: declared };
  const etag = firstHeader(headers, 'etag')?.replaceAll('"', '').toLowerCase();
  if (query.get('multipart-manifest') === 'put') {
    const respond = (committed: core.Committed) => created(committed, { etag: `"${committed.etag}"` });
    return uploadManifest(request, context, { ...fields, etag }, respond);
  }
  // rclone copies a static large object as a dynamic one, and repeats the headers of the source.
  if (headers['x-static-large-object'] !== undefined && !headers['x-object-manifest'])
    return text(400, 'X-Static-Large-Object is reserved. Upload a manifest with ?multipart-manifest=put.');
  const manifest = headers['x-object-manifest'] && (await core.manifestHeaders(context, fields.headers));
  return created(
    await core.putObject(context, { ...fields, headers: { ...fields.headers, ...manifest }, body, md5: etag }),
  );
}

/** `COPY` with `Destination` and `PUT` with `X-Copy-From` describe the same copy from either end, as for a move. */
async function copy(request: SwiftRequest, context: core.ObjectContext): Promise<HttpResponse> {
  const { method, headers, query } = request;
  if (Number(firstHeader(headers, 'content-length') ?? 0) > 0) return text(400, 'A copy request must not have a body.');
  const header = otherEndHeader(method, headers)!;
  const isMove = method === 'MOVE' || header === 'x-move-from';
  const excluded = isMove ? ['x-copy-from', 'x-source-version', 'range'].find((name) => headers[name]) : undefined;
  if (excluded !== undefined) return text(400, `A move must not have the header ${excluded}.`);
  const version = versionIn(request);
  if (isMove && version !== undefined) return text(400, 'A move takes the current version.');
  const sourceAccount = firstHeader(headers, 'x-source-account') || undefined;
  if (sourceAccount !== undefined && method !== 'PUT') return text(400, 'X-Source-Account needs a PUT.');
  const [path, prefixed] = [
    parseObjectPath(firstHeader(headers, header) ?? ''),
    firstHeader(headers, `${header}-account`) ?? sourceAccount,
  ];
  const account = prefixed === undefined ? context.resource.account : decodeName(prefixed)?.replace(ACCOUNT_PREFIX, '');
  if (path === null || !account) return text(412, `The header ${header} must have the form CONTAINER/OBJECT.`);
  const other = { account, ...path };
  const [from, to] = method === 'PUT' ? [other, context.resource] : [context.resource, other];
  const exposure = isTrue(firstHeader(headers, 'x-allow-exposure')) ? 'allow' : undefined;
  const keepsAccess = isTrue(firstHeader(headers, 'x-keep-access'));
  if (keepsAccess && (!isMove || from.account !== to.account))
    return text(400, 'X-Keep-Access needs a move within one account.');
  const keepsPolicy = firstHeader(headers, 'x-keep-policy') === 'true';
  const isFresh = isTrue(firstHeader(headers, 'x-fresh-metadata'));
  const asManifest = query.get('multipart-manifest') === 'get';
  const { source, ...committed } = await core.copyObject(
    context,
    { from, to, asManifest, isMove, version, keepsPolicy, keepsAccess, exposure },
    ({ bytes, metadata }, wallMs) => {
      // `If-None-Match: *` applies to the target, and HTTP's other conditions to the source.
      const { noneMatch, ...others } = conditionsOf(headers);
      const isCreateOnly = noneMatch?.includes('*') === true;
      const ranges = rangesOf(bytes, firstHeader(headers, 'range')) ?? [{ start: 0, end: bytes }];
      return {
        conditions: { ...copyTargetConditions(headers), ...(isCreateOnly && { noneMatch: ['*'] }) },
        fromConditions: noneMatch === undefined || isCreateOnly ? others : { ...others, noneMatch },
        ...changeOf(request, wallMs, metadata?.headers),
        isFresh,
        ...(headers['x-remove-delete-at'] !== undefined && { dropsExpiry: true as const }),
        range: ranges.length === 1 ? ranges[0]! : null,
      };
    },
  );
  const before = source.metadata?.headers ?? {};
  const metadata = core.mergeHeaders(isFresh ? {} : before, metadataOf(request, before));
  return created(committed, {
    ...Object.fromEntries(Object.entries(metadata).filter(([name]) => isUserMetadata(name))),
    'x-copied-from': encodeURI(`${from.container}/${from.name}`),
    'x-copied-from-account': encodeURI(`${ACCOUNT_PREFIX}${from.account}`),
    'x-copied-from-last-modified': new Date(source.modifiedAtMs).toUTCString(),
  });
}

function guessType(name: string): string {
  const type = mime.getType(extname(name)) ?? 'application/octet-stream';
  // Swift has the older name of this type.
  return type === 'audio/wav' ? 'audio/x-wav' : type;
}

function changeOf(request: SwiftRequest, wallMs: number, source?: core.Headers) {
  const contentType = firstHeader(request.headers, 'content-type') || null;
  return { headers: metadataOf(request, source), contentType, deleteAt: parseExpiry(request.headers, wallMs) };
}

/** In the merge and the move of Pithos, an empty value removes an entry. */
function metadataOf({ method, headers, query }: SwiftRequest, source?: core.Headers): core.Headers {
  const metadata = parseMetadata('object', headers);
  const isPithos = query.has('update') || method === 'MOVE' || headers['x-move-from'] !== undefined;
  return isPithos ? metadata : keepEmptyValues(metadata, headers, source);
}

function created(committed: core.Committed, headers: HttpResponse['headers'] = {}): HttpResponse {
  const { etag, modifiedAtMs } = committed;
  return empty(201, {
    etag,
    'last-modified': new Date(modifiedAtMs).toUTCString(),
    ...versionHeaders(committed),
    ...headers,
  });
}
