/** AWS signature version 2: in the `Authorization` header, in a presigned URL, and on a form's policy. */
import { createHmac } from 'node:crypto';
import { firstHeader } from '../../object-http/exchange.ts';
import { S3Error } from '../errors.ts';
import { byName, canonicalPaths } from './canonical.ts';
import {
  AMZ_PREFIX,
  bytesOf,
  CDN_REQUEST_ID,
  checkExpiry,
  checkRequestTime,
  encodingsOf,
  isSameSignature,
  MAX_SKEW_MS,
  MAX_URL_SECONDS,
  type Signature,
  type SignedRequest,
  signedValue,
} from './signed-request.ts';

export const V2_PARAMETERS = ['AWSAccessKeyId', 'Expires', 'Signature'];

/**
 * The only query parameters that version 2 signs. Every subresource that a route has must be here, even if clients do
 * not sign it: otherwise the holder of a URL for PutObject could append `&retention`.
 */
export const SIGNED_PARAMETERS: ReadonlySet<string> = new Set(
  `accelerate acl analytics attributes cors delete encryption inventory legal-hold lifecycle location logging metrics
  notification object-lock ownershipControls partNumber policy policyStatus publicAccessBlock replication requestPayment
  response-cache-control response-content-disposition response-content-encoding response-content-language
  response-content-type response-expires restore retention select select-type tagging torrent uploadId uploads versionId
  versioning versions website`.split(/\s+/),
);

/** `parameters` is the header's value after `AWS `. */
export function headerSignatureV2(request: SignedRequest, parameters: string, wallMs: number): Signature {
  const [accessKey = '', signature, ...rest] = parameters.split(':');
  if (!signature || rest.length > 0)
    throw new S3Error('InvalidArgument', 'The Authorization header must have the form AWS ACCESS_KEY:SIGNATURE.');
  const date = firstHeader(request.headers, 'date');
  const amzDate = firstHeader(request.headers, 'x-amz-date');
  checkRequestTime(Date.parse(amzDate ?? date ?? ''), wallMs);
  // `x-amz-date` replaces `Date`, but some clients sign both.
  const dates = amzDate === undefined ? [date!] : date === undefined ? [''] : ['', date];
  return { accessKey, isSignedWith: signatureTest(request, dates, signature) };
}

export function urlSignatureV2(request: SignedRequest, wallMs: number): Signature {
  const [accessKey, expires, signature] = V2_PARAMETERS.map((name) => request.query.get(name));
  if (accessKey === undefined || signature === undefined || expires === undefined || !/^\d+$/.test(expires))
    throw new S3Error('AccessDenied', 'A presigned URL needs AWSAccessKeyId, Signature, and Expires in seconds.');
  checkExpiry(1000 * Number(expires), wallMs);
  if (1000 * (Number(expires) - MAX_URL_SECONDS) > wallMs + MAX_SKEW_MS)
    throw new S3Error('AccessDenied', 'The URL expires in more than 7 days. Presign it for a shorter time.');
  // A `+` that the client has not escaped was decoded as a blank.
  return { accessKey, isSignedWith: signatureTest(request, [expires], signature.replaceAll(' ', '+')) };
}

export function policySignatureV2(policy: string, accessKey: string, signature: string): Signature {
  return { accessKey, isSignedWith: (secretKey) => isSameSignature(signature, sign(secretKey, policy)) };
}

function signatureTest(request: SignedRequest, dates: readonly string[], signature: string): Signature['isSignedWith'] {
  const start = `${request.method}\n${signedValue(request, 'content-md5')}\n${signedValue(request, 'content-type')}`;
  const [headers, subresources] = [canonicalHeaders(request), canonicalSubresources(request)];
  const texts = resourcesOf(request).flatMap((resource) =>
    dates.flatMap((date) => encodingsOf(`${start}\n${date}\n${headers}${resource}${subresources}`)),
  );
  return (secretKey) => texts.some((text) => isSameSignature(signature, sign(secretKey, text)));
}

/** Includes the query parameters that count as headers. */
function canonicalHeaders(request: SignedRequest): string {
  const { headers, allHeaders } = request;
  return Object.keys(allHeaders)
    .filter((name) => name.startsWith(AMZ_PREFIX) && name !== CDN_REQUEST_ID)
    .sort()
    .map((name) => `${name}:${name in headers ? signedValue(request, name) : allHeaders[name]}\n`)
    .join('');
}

function canonicalSubresources({ query }: SignedRequest): string {
  const signed = [...query]
    .filter(([name]) => SIGNED_PARAMETERS.has(name))
    .sort(byName)
    .map(([name, value]) => (value === '' ? name : `${name}=${bytesOf(value)}`));
  return signed.length === 0 ? '' : `?${signed.join('&')}`;
}

/** The signed path always starts with the bucket. boto3 signs a bucket with a slash that it does not send. */
function resourcesOf({ locations, bucket }: SignedRequest): string[] {
  const paths = locations.flatMap(({ path }) => canonicalPaths(bucket === null ? path : `/${bucket}${path}`));
  return [...new Set(paths)].flatMap((path) => (/^\/[^/]+$/.test(path) ? [path, `${path}/`] : [path]));
}

const sign = (secretKey: string, text: string | Buffer) => createHmac('sha1', secretKey).update(text).digest('base64');
