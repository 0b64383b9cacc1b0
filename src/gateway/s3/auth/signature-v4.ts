/** AWS signature version 4: in the `Authorization` header, in a presigned URL, on chunks, and on a form's policy. */
import { hash } from 'node:crypto';
import { firstHeader } from '../../object-http/exchange.ts';
import { S3Error } from '../errors.ts';
import { canonicalPaths, canonicalQuery } from './canonical.ts';
import { type HmacKey, hmac } from './hmac.ts';
import {
  AMZ_PREFIX,
  CDN_REQUEST_ID,
  CONTENT_SHA256,
  checkExpiry,
  checkRequestTime,
  encodingsOf,
  isSameSignature,
  MAX_SKEW_MS,
  MAX_URL_SECONDS,
  type Signature,
  type SignedRequest,
  signedValue,
  UNSIGNED_PAYLOAD,
} from './signed-request.ts';
import { SigningKeys } from './signing-keys.ts';

export const ALGORITHM = 'AWS4-HMAC-SHA256';
const V4_PARAMETERS = ['Algorithm', 'Credential', 'Date', 'Expires', 'SignedHeaders', 'Signature'].map(
  (name) => `X-Amz-${name}`,
);

const EMPTY_SHA256 = hash('sha256', '');
/** The region is free. Its length is limited because it is part of a cache key. */
const CREDENTIAL = /^([^/]*)\/(\d{8}\/[^/]{0,64}\/s3\/aws4_request)$/;
const TIMESTAMP = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/;

const signingKeys = new SigningKeys();

type MalformedCode = 'AuthorizationHeaderMalformed' | 'AuthorizationQueryParametersError' | 'InvalidArgument';

interface Credential {
  readonly accessKey: string;
  /** `DATE/REGION/s3/aws4_request`. */
  readonly scope: string;
}

/** The parts of a request's signature, wherever they are. */
interface Fields extends Credential {
  /** As in `20260131T120000Z`. */
  readonly timestamp: string;
  readonly signedHeaders: string;
  readonly signature: string;
  /** The value that stands for the body. */
  readonly payload: string;
}

/** `parameters` is the header's value after the name of the algorithm. */
export function headerSignatureV4(request: SignedRequest, parameters: string, wallMs: number): Signature {
  const { headers } = request;
  const { credential, signedHeaders, signature } = parseAuthorization(parameters);
  const date = firstHeader(headers, 'x-amz-date') ?? firstHeader(headers, 'date') ?? '';
  const isTimestamp = TIMESTAMP.test(date);
  const signedMs = isTimestamp ? parseTimestamp(date) : Date.parse(date);
  checkRequestTime(signedMs, wallMs);
  const timestamp = isTimestamp ? date : new Date(signedMs).toISOString().replace(/[-:]|\.\d+/g, '');
  const { accessKey, scope } = parseCredential(credential, timestamp, 'AuthorizationHeaderMalformed');
  const payload = firstHeader(headers, CONTENT_SHA256) ?? payloadWithoutHeader(request);
  const fields = { accessKey, scope, timestamp, signedHeaders, signature, payload };
  return {
    accessKey,
    isSignedWith: signatureTest(request, fields),
    chunkSignatures: (secretKey) => new ChunkSignatures(signingKeys.get(secretKey, scope), fields),
  };
}

function parseAuthorization(parameters: string): { credential: string; signedHeaders: string; signature: string } {
  const parts = parameters.split(',').map((part) => part.trim());
  const field = (prefix: string) => {
    const part = parts.length === 3 ? parts.find((each) => each.startsWith(prefix)) : undefined;
    if (part !== undefined) return part.slice(prefix.length);
    const message = 'The Authorization header must have exactly Credential, SignedHeaders and Signature.';
    throw new S3Error('AuthorizationHeaderMalformed', message);
  };
  return { credential: field('Credential='), signedHeaders: field('SignedHeaders='), signature: field('Signature=') };
}

/** General-purpose signers, such as curl's, omit the header. That is harmless only without a body. */
function payloadWithoutHeader({ headers }: SignedRequest): string {
  if (headers['transfer-encoding'] === undefined && Number(headers['content-length'] ?? 0) === 0) return EMPTY_SHA256;
  throw new S3Error('InvalidRequest', `A signed request with a body needs the header ${CONTENT_SHA256}.`);
}

export function urlSignatureV4(request: SignedRequest, wallMs: number): Signature {
  const code = 'AuthorizationQueryParametersError';
  const values = V4_PARAMETERS.map((name) => request.query.get(name));
  if (values.includes(undefined)) throw new S3Error(code, `A presigned URL needs ${V4_PARAMETERS.join(', ')}.`);
  const [algorithm, credential = '', timestamp = '', expires = '', signedHeaders = '', signature = ''] = values;
  if (algorithm !== ALGORITHM) throw new S3Error(code, `X-Amz-Algorithm must be ${ALGORITHM}.`);
  const signedMs = parseTimestamp(timestamp);
  if (Number.isNaN(signedMs)) throw new S3Error(code, 'X-Amz-Date must have the form 20260131T120000Z.');
  if (!/^-?\d+$/.test(expires) || Number(expires) > MAX_URL_SECONDS)
    throw new S3Error(code, `X-Amz-Expires must be a number of seconds up to ${MAX_URL_SECONDS}, which is 7 days.`);
  const { accessKey, scope } = parseCredential(credential, timestamp, code);
  if (signedMs > wallMs + MAX_SKEW_MS)
    throw new S3Error('AccessDenied', 'The URL is not valid yet. Check the clock of the host that presigned it.');
  checkExpiry(Number(expires) > 0 ? signedMs + 1000 * Number(expires) : 0, wallMs);
  const isSigned = signedHeaders.split(';').includes(CONTENT_SHA256) || request.headers[CONTENT_SHA256] === undefined;
  const payload = (isSigned ? firstHeader(request.allHeaders, CONTENT_SHA256) : undefined) ?? UNSIGNED_PAYLOAD;
  const query = new Map(request.query);
  query.delete('X-Amz-Signature');
  const fields = { accessKey, scope, timestamp, signedHeaders, signature, payload };
  return { accessKey, isSignedWith: signatureTest({ ...request, query }, fields) };
}

/** The signature of a POST form. It covers only the policy, which has its own expiry. */
export function policySignatureV4(policy: string, credential: string, timestamp: string, signature: string): Signature {
  const { accessKey, scope } = parseCredential(credential, timestamp, 'InvalidArgument');
  return {
    accessKey,
    isSignedWith: (secretKey) => isSameSignature(signature, hmac(signingKeys.get(secretKey, scope), policy)),
  };
}

function parseCredential(credential: string, timestamp: string, code: MalformedCode): Credential {
  const [, accessKey, scope] = CREDENTIAL.exec(credential) ?? [];
  if (accessKey === undefined || scope === undefined)
    throw new S3Error(code, 'The credential must have the form ACCESS_KEY/YYYYMMDD/REGION/s3/aws4_request.');
  // Otherwise the signing key of one day would be valid for ever.
  if (scope.slice(0, 8) !== timestamp.slice(0, 8))
    throw new S3Error(code, 'The date in the credential must be the date of the request.');
  return { accessKey, scope };
}

/** Returns NaN for an invalid time. */
function parseTimestamp(timestamp: string): number {
  return TIMESTAMP.test(timestamp) ? Date.parse(timestamp.replace(TIMESTAMP, '$1-$2-$3T$4:$5:$6Z')) : Number.NaN;
}

function signatureTest(request: SignedRequest, fields: Fields): Signature['isSignedWith'] {
  const { scope, timestamp, signedHeaders, signature, payload } = fields;
  const names = signedHeaders.split(';');
  refuseUnsignedHeaders(request, new Set(names), names.length);
  const query = canonicalQuery(request);
  return (secretKey) => {
    const key = signingKeys.get(secretKey, scope);
    for (const { host, path: rawPath } of request.locations) {
      let headers = '';
      for (const name of names)
        headers += `${name}:${name === 'host' ? host : signedValue(request, name).replace(/[ \t]+/g, ' ')}\n`;
      for (const path of canonicalPaths(rawPath)) {
        for (const bytes of encodingsOf(
          `${request.method}\n${path}\n${query}\n${headers}\n${signedHeaders}\n${payload}`,
        ))
          if (isSameSignature(signature, hmac(key, `${ALGORITHM}\n${timestamp}\n${scope}\n${hash('sha256', bytes)}`)))
            return true;
      }
    }
    return false;
  };
}

/** An unsigned header would let the holder of a presigned URL change its meaning, for example into a copy. */
function refuseUnsignedHeaders({ headers }: SignedRequest, signed: ReadonlySet<string>, listed: number): void {
  // A repeated name would multiply the text to hash.
  if (signed.size !== listed) throw new S3Error('InvalidArgument', 'SignedHeaders must name each header once.');
  const refuse = (name: string) => new S3Error('AccessDenied', `The header ${name} is not signed. Sign or omit it.`);
  if (!signed.has('host')) throw refuse('host');
  for (const name in headers)
    if (name.startsWith(AMZ_PREFIX) && name !== CONTENT_SHA256 && name !== CDN_REQUEST_ID && !signed.has(name))
      throw refuse(name);
}

/** Verifies the signatures in an `aws-chunked` body. Each one covers its predecessor, starting with the request's. */
export class ChunkSignatures {
  private readonly key: HmacKey;
  private readonly context: string;
  private previous: string;

  constructor(key: HmacKey, { timestamp, scope, signature }: Pick<Fields, 'timestamp' | 'scope' | 'signature'>) {
    this.key = key;
    this.context = `${timestamp}\n${scope}`;
    this.previous = signature;
  }

  verifyChunk(sha256: string, signature: string): void {
    this.verify('PAYLOAD', `${EMPTY_SHA256}\n${sha256}`, signature);
  }

  verifyTrailer(text: string, signature: string): void {
    this.verify('TRAILER', hash('sha256', text), signature);
  }

  private verify(kind: 'PAYLOAD' | 'TRAILER', content: string, signature: string): void {
    const expected = hmac(this.key, `${ALGORITHM}-${kind}\n${this.context}\n${this.previous}\n${content}`);
    if (!isSameSignature(signature, expected))
      throw new S3Error('SignatureDoesNotMatch', 'A part of the body does not match its signature. Send it again.');
    this.previous = expected;
  }
}
