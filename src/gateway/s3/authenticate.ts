/** Finds the user who signed an S3 request, and opens its body. */
import type { Identity, ObjectCore, RequestContext, Signer } from '../../objects/index.ts';
import { firstHeader, type HttpRequest, split } from '../object-http/exchange.ts';
import { headerSignatureV2, urlSignatureV2 } from './auth/signature-v2.ts';
import { ALGORITHM, headerSignatureV4, urlSignatureV4 } from './auth/signature-v4.ts';
import { type Signature, type SignedRequest, withQueryHeaders } from './auth/signed-request.ts';
import { openBody, type S3Body } from './body/body.ts';
import { S3Error } from './errors.ts';
import { bucketInHost, type Target } from './target.ts';

export interface Caller {
  /** Null for an anonymous request. */
  readonly identity: Identity | null;
  readonly credentials: RequestContext['credentials'];
}

export interface Authenticated extends Caller {
  /** Includes the `x-amz-*` parameters of the query. */
  readonly headers: HttpRequest['headers'];
  readonly body: S3Body;
}

/** `domain` is the host name below which each bucket has its own. */
export async function authenticate(
  request: HttpRequest,
  target: Target,
  core: ObjectCore,
  domain: string | null,
): Promise<Authenticated> {
  const { method, headers, rawHeaders } = request;
  const { query, repeated } = target;
  const allHeaders = withQueryHeaders(headers, query);
  const locations = locationsOf(request, target, domain);
  const bucket = target.isVirtualHost ? target.bucket : null;
  const signed = { method, headers, rawHeaders, allHeaders, query, repeated, locations, bucket };
  const signature = signatureOf(signed, core.clock.wallMs());
  const signer =
    signature && accepted(await core.authentication.identifySigner(signature.accessKey, signature.isSignedWith));
  const chain = signature?.chunkSignatures;
  const body = openBody(signed, request.body, signer && chain ? () => chain(signer.secretKey) : null);
  const { identity, credentials } = callerOf(signer, request);
  return { identity, credentials, headers: allHeaders, body };
}

/** Returns null for an anonymous request. */
function signatureOf(request: SignedRequest, wallMs: number): Signature | null {
  const { query } = request;
  const authorization = firstHeader(request.headers, 'authorization') || undefined;
  const isV4Url = query.has('X-Amz-Algorithm') || query.has('X-Amz-Credential') || query.has('X-Amz-Signature');
  const isV2Url = query.has('AWSAccessKeyId');
  if (Number(authorization !== undefined) + Number(isV4Url) + Number(isV2Url) > 1)
    throw new S3Error('InvalidArgument', 'The request has several signatures. Sign either its URL or its headers.');
  if (isV4Url) return urlSignatureV4(request, wallMs);
  if (isV2Url) return urlSignatureV2(request, wallMs);
  if (authorization === undefined) return null;
  const [scheme, parameters = ''] = split(authorization, ' ');
  if (scheme === ALGORITHM) return headerSignatureV4(request, parameters, wallMs);
  if (scheme === 'AWS') return headerSignatureV2(request, parameters, wallMs);
  const code = scheme === 'AWS4-ECDSA-P256-SHA256' ? 'NotImplemented' : 'InvalidArgument';
  throw new S3Error(code, `The Authorization header has an unsupported type. Use ${ALGORITHM}.`);
}

/** A reverse proxy may have replaced the host that the client signed, and removed the start of the path. */
function locationsOf(request: HttpRequest, target: Target, domain: string | null): SignedRequest['locations'] {
  const received = { host: firstHeader(request.headers, 'host') ?? '', path: target.rawPath };
  const [host, prefix] = split(request.origin.slice(request.origin.indexOf('//') + 2), '/');
  // A signature for a virtual host must never count for a path with a bucket, nor the reverse: it names another object.
  if (target.isVirtualHost || bucketInHost({ host }, domain) !== null) return [received];
  const external = { host, path: prefix === undefined ? received.path : `/${prefix}${received.path}` };
  return host === received.host ? [external] : [received, external];
}

export function accepted(result: Signer | 'unknown' | 'mismatch'): Signer {
  if (result === 'unknown') throw new S3Error('InvalidAccessKeyId');
  if (result === 'mismatch') throw new S3Error('SignatureDoesNotMatch');
  return result;
}

export function callerOf(signer: Signer | null, { headers }: Pick<HttpRequest, 'headers'>): Caller {
  const referer = firstHeader(headers, 'referer');
  if (signer === null) return { identity: null, credentials: { token: undefined, isSignedWith: null, referer } };
  return { identity: signer.identity, credentials: { token: undefined, signer, isSignedWith: null, referer } };
}
