/** PutObject and DeleteObject. */

import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { resolvePurgedMarker } from '../object-http/rclone.ts';
import { declaredMd5 } from './documents.ts';
import { isRefusal, S3Error } from './errors.ts';
import { etagOf, parseConditions } from './etags.ts';
import { expirationHeaders } from './expiration.ts';
import { requestsBypass } from './lock-formats.ts';
import { describeObject } from './metadata.ts';
import { empty, headerOf, objectRoutes, type S3Request } from './request.ts';
import { requestedClass } from './storage-classes.ts';
import { markerHeaders, newVersionHeaders, versionIdOf } from './versions.ts';

/** A body of this size is in flight before the server could refuse it. */
const SMALL_UPLOAD_BYTES = 64 << 10;

export const OBJECT_ROUTES = objectRoutes([
  {
    operation: 'PutObject',
    method: 'PUT',
    isConditional: true,
    reportsEncryption: true,
    action: 'write',
    permission: 's3:PutObject',
    mayDefer: ({ body, headers }) =>
      (body.length ?? Number.NaN) <= SMALL_UPLOAD_BYTES &&
      headers['if-match'] === undefined &&
      (headers['if-none-match'] ?? '*') === '*',
    handle: putObject,
  },
  {
    operation: 'DeleteObject',
    method: 'DELETE',
    isConditional: true,
    parameters: ['versionId'],
    action: 'write',
    permission: 's3:DeleteObject',
    versionPermission: 's3:DeleteObjectVersion',
    handle: deleteObject,
  },
]);

async function putObject(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  const { body } = request;
  if ((headerOf(request, 'content-length') ?? headerOf(request, 'transfer-encoding')) === undefined)
    throw new S3Error('MissingContentLength');
  const committed = await core.putObject(context, {
    ...describeObject(request),
    ...(await requestedClass(request)),
    conditions: writeConditions(request, context),
    body: body.chunks,
    length: body.length,
    md5: declaredMd5(request),
    checksum: () => body.checksum(),
  });
  const headers = uploadHeaders(committed, body.checksum());
  return empty(
    200,
    committed.lifecycle ? { ...headers, ...(await expirationHeaders(context, committed.lifecycle)) } : headers,
  );
}

export function uploadHeaders(committed: core.Committed, checksum: core.Checksum | undefined): HttpResponse['headers'] {
  return { etag: etagOf(committed), ...newVersionHeaders(committed), ...checksumHeaders(checksum) };
}

/** Returns the conditions on the object that a request replaces. `If-Match` needs one. */
export function writeConditions(request: S3Request, { found }: core.ObjectContext): core.Conditions {
  const conditions = parseConditions(request.headers);
  if (conditions.match !== undefined && found.container !== null && found.object === null)
    throw new S3Error('NoSuchKey');
  return conditions;
}

export function checksumHeaders(checksum: core.Checksum | undefined): HttpResponse['headers'] {
  if (checksum === undefined) return {};
  const { algorithm, value } = checksum;
  return { [`x-amz-checksum-${algorithm.toLowerCase()}`]: value, 'x-amz-checksum-type': checksumType(checksum) };
}

export const checksumType = ({ value }: core.Checksum) => (value.includes('-') ? 'COMPOSITE' : 'FULL_OBJECT');

async function deleteObject(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  const version = versionIdOf(request);
  const { name } = context.resource;
  const target = name.endsWith('//')
    ? await resolvePurgedMarker(request, context, { name: name.slice(0, -1), version })
    : context;
  const marker = await removeObject(request, target, version, parseConditions(request.headers));
  if (marker !== null) return empty(204, markerHeaders(marker));
  return empty(204, version === undefined ? {} : { 'x-amz-version-id': version });
}

/** Returns the delete marker that was added or deleted, or null. Deleting what does not exist succeeds. */
export async function removeObject(
  request: S3Request,
  context: core.ObjectContext,
  version: core.VersionId | undefined,
  conditions: core.Conditions,
): Promise<core.VersionId | null> {
  try {
    if (version === undefined) return (await core.deleteObject(context, conditions))?.version ?? null;
    return (await core.deleteVersion(context, version, conditions, requestsBypass(request))).wasMarker ? version : null;
  } catch (error) {
    if (isRefusal(error, 'no-object')) return null;
    throw error;
  }
}
