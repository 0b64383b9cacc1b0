/**
 * Requests for features that this server does not implement. Without its parameter or header, each is an ordinary
 * request with another effect: `PUT ?acl` would replace the object by its ACL. They are refused, never ignored.
 */

import { abbreviate, DEFAULT_S3_CLASS } from '../../base/index.ts';
import { V2_PARAMETERS } from './auth/signature-v2.ts';
import { BODY_HEADERS } from './body/body.ts';
import { isSubresource } from './download-parameters.ts';
import { S3Error } from './errors.ts';
import { headerOf, type Route, type S3Request } from './request.ts';
import { CLASS_HEADER } from './storage-classes.ts';

/**
 * The parameters of signature version 2, with the headers that boto3 repeats in a presigned URL, and the name of the
 * operation, which SDKs add for their logs.
 */
const COMMON_PARAMETERS = new Set([...V2_PARAMETERS, 'content-md5', 'content-type', 'x-id']);

/** The `x-amz-*` headers that are implemented, or that request nothing. In alphabetical order. */
const KNOWN_HEADERS = new Set(
  [
    'acl',
    'algorithm',
    'api-version',
    'bucket-object-lock-enabled',
    'bypass-governance-retention',
    'cf-id',
    'checksum-algorithm',
    'checksum-mode',
    'checksum-type',
    'copy-source',
    'copy-source-if-match',
    'copy-source-if-modified-since',
    'copy-source-if-none-match',
    'copy-source-if-unmodified-since',
    'copy-source-range',
    'credential',
    'date',
    'expires',
    'expected-bucket-owner',
    'grant-full-control',
    'grant-read',
    'grant-read-acp',
    'grant-write',
    'grant-write-acp',
    'max-parts',
    'metadata-directive',
    'mp-object-size',
    'object-annotation-directive',
    'object-attributes',
    'object-lock-legal-hold',
    'object-lock-mode',
    'object-lock-retain-until-date',
    'optional-object-attributes',
    'part-number-marker',
    'request-payer',
    'signature',
    'signedheaders',
    'source-expected-bucket-owner',
    'tagging',
    'tagging-directive',
    'te',
    'transition-default-minimum-object-size',
    'user-agent',
  ]
    .map((name) => `x-amz-${name}`)
    .concat(BODY_HEADERS),
);

/** The headers that any request may have with their default value. */
const DEFAULT_VALUES = new Map([[CLASS_HEADER, DEFAULT_S3_CLASS]]);

/** The only unimplemented headers that ask a download for something: decryption, or the rights of a session. */
const REFUSED_IN_DOWNLOADS = /^x-amz-(server-side-encryption|security-token$|s3session-token$)/;

export const ENCRYPTION_HEADER = 'x-amz-server-side-encryption';
/** SSE-S3, which an encrypted store applies to every object. */
export const ENCRYPTION_ALGORITHM = 'AES256';

/** It concerns only SSE-KMS, so it has no effect with SSE-S3. */
const BUCKET_KEY_HEADER = `${ENCRYPTION_HEADER}-bucket-key-enabled`;

type RequestKind = 'download' | 'upload' | 'other';

const isDownload = ({ level, method, subresource }: Route) =>
  level === 'object' && subresource === undefined && (method === 'GET' || method === 'HEAD');

export function refuseUnsupported(request: S3Request, route: Route): void {
  if (route.subresource === 'encryption' && !request.core.data.isEncrypted) throw notEncrypted(route.operation);
  for (const [name, value] of request.query)
    if (!isKnownParameter(route, name, value)) throw notImplemented(`the parameter ${name} for ${route.operation}`);
  // The fragment would replace the whole object or part.
  if (request.method === 'PUT' && request.headers['content-range'] !== undefined)
    throw notImplemented('Content-Range in an upload');
  const isChange = request.method !== 'GET' && request.method !== 'HEAD';
  if (isChange && !route.isConditional && (request.headers['if-match'] ?? request.headers['if-none-match']))
    throw notImplemented(`conditions for ${route.operation}`);
  refuseUnsupportedHeaders(request, isDownload(route) ? 'download' : route.reportsEncryption ? 'upload' : 'other');
}

export function refuseUnsupportedHeaders(request: Pick<S3Request, 'headers' | 'core'>, kind: RequestKind): void {
  for (const name in request.headers) {
    if (!name.startsWith('x-amz-') || KNOWN_HEADERS.has(name) || name.startsWith('x-amz-meta-')) continue;
    if (kind === 'download' && !REFUSED_IN_DOWNLOADS.test(name)) continue;
    if (kind === 'upload' && isUploadHeader(request, name)) continue;
    const value = headerOf(request, name);
    if (name === ENCRYPTION_HEADER && value === ENCRYPTION_ALGORITHM) checkEncryptionHeader(request, kind);
    else if (value !== '' && value !== DEFAULT_VALUES.get(name)) throw notImplemented(`${name}: ${value}`);
  }
}

const isUploadHeader = ({ core }: Pick<S3Request, 'core'>, name: string): boolean =>
  name === CLASS_HEADER || (name === BUCKET_KEY_HEADER && core.data.isEncrypted);

function checkEncryptionHeader({ core }: Pick<S3Request, 'core'>, kind: RequestKind): void {
  if (!core.data.isEncrypted) throw notEncrypted(`${ENCRYPTION_HEADER}: ${ENCRYPTION_ALGORITHM}`);
  if (kind !== 'upload')
    throw new S3Error('InvalidArgument', `Only an upload or a copy can have the header ${ENCRYPTION_HEADER}.`);
}

const notEncrypted = (what: string): S3Error =>
  notImplemented(`${what}, because its store is not encrypted. That needs a cluster that was created with a key file`);

function isKnownParameter(route: Route, name: string, value: string): boolean {
  const { subresource, parameters } = route;
  if (parameters === 'any' || name === subresource || parameters?.includes(name)) return true;
  if (COMMON_PARAMETERS.has(name) || /^x-amz-/i.test(name)) return true;
  return isDownload(route) && !isSubresource(name, value);
}

export const notImplemented = (what: string): S3Error =>
  new S3Error('NotImplemented', `This server does not implement ${abbreviate(what, 200)}.`);
