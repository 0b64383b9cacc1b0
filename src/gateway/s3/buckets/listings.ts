/** ListObjects, ListObjectsV2 and ListObjectVersions. */

import * as core from '../../../objects/index.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { S3Error } from '../errors.ts';
import { bucketRoutes, type S3Request } from '../request.ts';
import { s3ClassesOf } from '../storage-classes.ts';
import { parseVersionId } from '../versions.ts';
import { renderXml, xmlResponse } from '../xml-output.ts';
import { decodeToken, encodeToken, parsePageSize } from './listing-query.ts';
import { keyEncoder, renderKeys, renderRows, urlEncodeSparingly } from './listing-xml.ts';

const MAX_KEYS = 1000;
const COMMON = ['prefix', 'delimiter', 'max-keys', 'encoding-type'];

export const LISTING_ROUTES = bucketRoutes([
  {
    operation: 'ListObjects',
    method: 'GET',
    parameters: [...COMMON, 'marker'],
    action: 'browse',
    permission: 's3:ListBucket',
    handle: listObjects,
  },
  {
    operation: 'ListObjectsV2',
    method: 'GET',
    subresource: 'list-type',
    parameters: [...COMMON, 'continuation-token', 'start-after', 'fetch-owner'],
    action: 'browse',
    permission: 's3:ListBucket',
    handle: listObjectsV2,
  },
  {
    operation: 'ListObjectVersions',
    method: 'GET',
    subresource: 'versions',
    parameters: [...COMMON, 'key-marker', 'version-id-marker'],
    action: 'read',
    permission: 's3:ListBucketVersions',
    handle: listVersions,
  },
]);

async function listObjects({ query }: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const listing = parseListing(query, query.get('marker') ?? '');
  const { prefix, marker, encode, encodingType } = listing;
  const { rows, last } = await core.listObjectPage(context, listing.page);
  return xmlResponse(
    'ListBucketResult',
    renderHead(context, listing, last) +
      renderKeys({ Prefix: prefix }, encodingType === undefined ? encode : urlEncodeSparingly) +
      renderKeys({ Marker: marker, NextMarker: nameOf(last) }, encode) +
      renderRows(rows, encode, context.resource.account, await s3ClassesOf(context, rows)),
  );
}

async function listObjectsV2({ query }: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  if (query.get('list-type') !== '2') throw new S3Error('InvalidArgument', 'list-type must be 2.');
  const [token, startAfter] = [query.get('continuation-token'), query.get('start-after')];
  const listing = parseListing(query, token ? decodeToken(token) : (startAfter ?? ''));
  const { rows, last } = await core.listObjectPage(context, listing.page);
  const owner = query.get('fetch-owner')?.toLowerCase() === 'true' ? context.resource.account : null;
  const nextToken = last === null ? undefined : encodeToken(nameOf(last)!);
  return xmlResponse(
    'ListBucketResult',
    renderHead(context, listing, last) +
      renderKeys({ Prefix: listing.prefix, StartAfter: startAfter || undefined }, listing.encode) +
      renderXml({ ContinuationToken: token, NextContinuationToken: nextToken, KeyCount: rows.length }) +
      renderRows(rows, listing.encode, owner, await s3ClassesOf(context, rows)),
  );
}

async function listVersions({ query }: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const listing = parseListing(query, query.get('key-marker') ?? '');
  const { prefix, marker, encode } = listing;
  const versionMarker = parseVersionId(query.get('version-id-marker') || undefined);
  if (versionMarker !== undefined && marker === '')
    throw new S3Error('InvalidArgument', 'version-id-marker needs key-marker.');
  const { rows, last } = await core.listVersionPage(context, listing.page, versionMarker);
  const nextVersion = last === null || 'subdir' in last ? undefined : core.idOf(last);
  return xmlResponse(
    'ListVersionsResult',
    renderHead(context, listing, last) +
      renderKeys({ Prefix: prefix, KeyMarker: marker, NextKeyMarker: nameOf(last) }, encode) +
      renderXml({ VersionIdMarker: versionMarker ?? '', NextVersionIdMarker: nextVersion }) +
      renderRows(rows, encode, context.resource.account, await s3ClassesOf(context, rows)),
  );
}

function parseListing(query: S3Request['query'], marker: string) {
  const [prefix, delimiter] = [query.get('prefix') ?? '', query.get('delimiter') ?? ''];
  const limit = parsePageSize('max-keys', query.get('max-keys'), MAX_KEYS);
  const encodingType = query.get('encoding-type') || undefined;
  return { prefix, marker, page: { prefix, delimiter, marker, limit }, encodingType, encode: keyEncoder(encodingType) };
}

type LastRow = core.ListingPage<core.ListedObject>['last'];

const nameOf = (row: LastRow) => (row === null ? undefined : 'subdir' in row ? row.subdir : row.name);

function renderHead({ resource }: core.ContainerContext, listing: ReturnType<typeof parseListing>, last: LastRow) {
  const { page, encodingType, encode } = listing;
  const head = {
    Name: resource.container,
    MaxKeys: page.limit,
    EncodingType: encodingType,
    IsTruncated: last !== null,
  };
  return renderXml(head) + renderKeys({ Delimiter: page.delimiter || undefined }, encode);
}
