/** CopyObject. The copy shares the blocks of its source, unless it is in another storage class. */

import * as core from '../../objects/index.ts';
import { type HttpResponse, split } from '../object-http/exchange.ts';
import { type BodyChecksum, createChecksum, parseAlgorithm } from './body/checksums.ts';
import { accountOf, checkOwner } from './contexts.ts';
import { isRefusal, S3Error } from './errors.ts';
import { etagOf, parseConditions } from './etags.ts';
import { expirationHeaders } from './expiration.ts';
import { attributesOf, parseMetadata } from './metadata.ts';
import { checksumType, writeConditions } from './objects.ts';
import { headerOf, objectRoutes, type S3Request } from './request.ts';
import { requestedClass } from './storage-classes.ts';
import { splitCopySource } from './target.ts';
import { ENCRYPTION_ALGORITHM, ENCRYPTION_HEADER } from './unsupported.ts';
import { newVersionHeaders, parseVersionId } from './versions.ts';
import { isoSeconds, xmlResponse } from './xml-output.ts';

export const COPY_ROUTES = objectRoutes([
  {
    operation: 'CopyObject',
    method: 'PUT',
    isConditional: true,
    reportsEncryption: true,
    header: 'x-amz-copy-source',
    action: 'write',
    permission: 's3:PutObject',
    handle: copyObject,
  },
]);

export interface CopySource {
  readonly from: core.ObjectKey;
  readonly version: core.VersionId | undefined;
  readonly fromConditions: core.Conditions;
}

/** Parses `x-amz-copy-source`, which is `[/]BUCKET/KEY[?versionId=ID]`, and the conditions on it. */
export async function copySourceOf(request: S3Request): Promise<CopySource> {
  const { path, query } = splitCopySource(headerOf(request, 'x-amz-copy-source'));
  if (path === null) throw new S3Error('InvalidURI');
  const [container, name] = split(path, '/');
  if (!container || !name || query?.startsWith('versionId=') === false)
    throw new S3Error('InvalidArgument', 'x-amz-copy-source must be BUCKET/KEY[?versionId=ID], percent-encoded.');
  const account = await accountOf(request, container);
  checkOwner(request, 'x-amz-source-expected-bucket-owner', account);
  return {
    from: { account, container, name },
    version: parseVersionId(query?.slice('versionId='.length)),
    fromConditions: parseConditions(request.headers, 'x-amz-copy-source-'),
  };
}

async function copyObject(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  if (request.body.length) throw new S3Error('InvalidRequest', 'A copy request must not have a body.');
  if (request.headers['x-amz-copy-source-range'] !== undefined)
    throw new S3Error('InvalidRequest', 'Only a part of a multipart upload can be copied from a range.');
  const { from, version, fromConditions } = await copySourceOf(request);
  const to = context.resource;
  const isFresh = replaces(request, 'x-amz-metadata-directive');
  const replacesTags = replaces(request, 'x-amz-tagging-directive');
  const isInPlace = from.account === to.account && from.container === to.container && from.name === to.name;
  const checksummer = checksummerOf(request);
  const encrypts = request.headers[ENCRYPTION_HEADER] === ENCRYPTION_ALGORITHM;
  const requested = await requestedClass(request);
  const isChange = isFresh || replacesTags || checksummer !== null || encrypts || requested.class !== undefined;
  if (isInPlace && version === undefined && !isChange)
    throw new S3Error(
      'InvalidRequest',
      'A copy onto its own source must replace the metadata, or name a storage class or a version.',
    );
  const { tags = [], ...attributes } = attributesOf(request);
  const options = {
    ...(isFresh ? parseMetadata(request) : { headers: {}, contentType: null }),
    deleteAt: null,
    isFresh,
    // An S3 client can neither see nor remove Swift's expiry time, so only the object itself keeps it.
    ...(!(isInPlace && version === undefined) && { dropsExpiry: true as const }),
    attributes: { ...attributes, ...(replacesTags && { tags }) },
    conditions: writeConditions(request, context),
    fromConditions,
    // As in S3, a copy onto its own source does not inherit the class either.
    ...(isInPlace && { class: core.classOf(context.found.container) }),
    ...requested,
  };
  const { source, ...committed } = await core
    .copyObject(context, { from, to, version, createChecksum: checksummer?.create }, ({ bytes }) => ({
      ...options,
      range: { start: 0, end: bytes },
    }))
    .catch((error: unknown) => {
      throw version !== undefined && isRefusal(error, 'no-object') ? new S3Error('NoSuchVersion') : error;
    });
  const sourceRecord = source.large?.manifest.record ?? source.record;
  // The index may have copied a newer source than the one that was opened.
  const checksum = checksummer?.result ?? (committed.etag === source.etag ? source.record?.checksum : undefined);
  const checksumFields = checksum && {
    [`Checksum${checksum.algorithm}`]: checksum.value,
    ChecksumType: checksumType(checksum),
  };
  return xmlResponse(
    'CopyObjectResult',
    { LastModified: isoSeconds(committed.modifiedAtMs), ETag: etagOf(committed), ...checksumFields },
    {
      ...newVersionHeaders(committed),
      ...(committed.lifecycle && (await expirationHeaders(context, committed.lifecycle))),
      ...(sourceRecord?.isVersioned && { 'x-amz-copy-source-version-id': core.idOf(sourceRecord) }),
    },
  );
}

/** Returns null unless the request asks for a new checksum. `result` is that of the last attempt. */
function checksummerOf(request: S3Request) {
  const name = headerOf(request, 'x-amz-checksum-algorithm');
  if (name === undefined) return null;
  const algorithm = parseAlgorithm(name);
  const checksummer = {
    result: undefined as BodyChecksum | undefined,
    create() {
      const running = createChecksum(algorithm);
      return {
        update: (bytes: Uint8Array) => running.update(bytes),
        digest() {
          checksummer.result = { algorithm, value: running.digest() };
          return checksummer.result;
        },
      };
    },
  };
  return checksummer;
}

function replaces(request: S3Request, directive: string): boolean {
  const value = headerOf(request, directive) ?? 'COPY';
  if (value !== 'COPY' && value !== 'REPLACE')
    throw new S3Error('InvalidArgument', `${directive} must be COPY or REPLACE.`);
  return value === 'REPLACE';
}
