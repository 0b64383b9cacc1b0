/** Version ids in requests and responses. An id is the number that Swift shows too, or `null`. */
import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { isRefusal, S3Error } from './errors.ts';
import { requestsBypass } from './lock-formats.ts';
import type { S3Request } from './request.ts';

export function parseVersionId(text: string | undefined): core.VersionId | undefined {
  if (text === undefined || text === 'null') return text;
  if (!/^[1-9]\d{0,15}$/.test(text) || !Number.isSafeInteger(Number(text)))
    throw new S3Error('InvalidArgument', 'The version id is invalid.');
  return Number(text);
}

export const versionIdOf = (request: S3Request) => parseVersionId(request.query.get('versionId'));

/** Returns a context whose object is the version that the request names. */
export async function selectVersion(request: S3Request, context: core.ObjectContext): Promise<core.ObjectContext> {
  const version = versionIdOf(request);
  if (version === undefined) return context;
  const { marker, ...selected } = await core.openVersion(context, version);
  if (marker !== null) {
    const headers = { ...markerHeaders(version), allow: 'DELETE', 'last-modified': httpTime(marker.modifiedAtMs) };
    throw new S3Error('MethodNotAllowed', 'The version is a delete marker.', { headers });
  }
  if (selected.found.container !== null && selected.found.object === null) throw new S3Error('NoSuchVersion');
  return selected;
}

/** Changes the attributes of the version that the request names. Returns the headers of the response. */
export function updateAttributes(request: S3Request, context: core.ObjectContext, change: core.AttributeChange) {
  return updateVersion(request, context, (version) =>
    core.changeAttributes(context, version, change, requestsBypass(request)),
  );
}

export async function updateVersion(
  request: S3Request,
  context: core.ObjectContext,
  change: (version: core.VersionId | undefined) => Promise<core.Committed>,
) {
  const version = versionIdOf(request);
  const changed = await change(version).catch((error: unknown) => {
    throw version !== undefined && isRefusal(error, 'no-object') ? new S3Error('NoSuchVersion') : error;
  });
  return versionHeaders(context, changed);
}

/** A bucket that never had versioning shows no version ids. */
export function versionHeaders({ found }: core.RequestContext, record: core.VersionFields | undefined) {
  return record && found.container?.versioning ? { 'x-amz-version-id': core.idOf(record) } : {};
}

/** The response to a write names no `null` version. */
export function newVersionHeaders(committed: core.VersionFields): HttpResponse['headers'] {
  return committed.isVersioned ? { 'x-amz-version-id': core.idOf(committed) } : {};
}

export const markerHeaders = (version: core.VersionId) => ({
  'x-amz-delete-marker': 'true',
  'x-amz-version-id': version,
});

export const httpTime = (ms: number): string => new Date(ms).toUTCString();
