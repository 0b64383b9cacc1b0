/** What both signature versions share: the parts of a request that they sign, and the limits on its time. */
import { timingSafeEqual } from 'node:crypto';
import type { HttpRequest } from '../../object-http/exchange.ts';
import { S3Error } from '../errors.ts';
import type { Target } from '../target.ts';
import type { ChunkSignatures } from './signature-v4.ts';

export const AMZ_PREFIX = 'x-amz-';
/** CloudFront adds its request id after the client has signed. It requests nothing. */
export const CDN_REQUEST_ID = 'x-amz-cf-id';
export const MAX_SKEW_MS = 15 * 60_000;
export const MAX_URL_SECONDS = 7 * 24 * 3600;
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/;
const CONTROL = /[^\t -~\x80-\xff]/;

export interface SignedRequest extends Pick<HttpRequest, 'method' | 'headers' | 'rawHeaders'> {
  /** The host and the path that the client may have used, the most likely pair first. Paths are not decoded. */
  readonly locations: readonly { readonly host: string; readonly path: string }[];
  readonly query: Target['query'];
  readonly repeated: Target['repeated'];
  /** `headers`, and the parameters that count as headers. */
  readonly allHeaders: HttpRequest['headers'];
  /** The bucket of a virtual host. */
  readonly bucket: string | null;
}

/** A signature that is well-formed and current, but not verified yet. */
export interface Signature {
  readonly accessKey: string;
  readonly isSignedWith: (secretKey: string) => boolean;
  /** Present if the signature can start a chain of chunk signatures. */
  readonly chunkSignatures?: (secretKey: string) => ChunkSignatures;
}

/** Adds the `x-amz-*` parameters of the query to the headers. Presigned URLs carry headers there. */
export function withQueryHeaders(headers: HttpRequest['headers'], query: Target['query']): HttpRequest['headers'] {
  let merged: Record<string, string | string[] | undefined> | undefined;
  for (const [spelling, text] of query) {
    const name = spelling.toLowerCase();
    if (!name.startsWith(AMZ_PREFIX)) continue;
    const value = bytesOf(text);
    // A line break would also let one parameter stand for several headers in a signature of version 2.
    if (!HEADER_NAME.test(name) || CONTROL.test(value))
      throw new S3Error('InvalidArgument', 'Each x-amz-* parameter must be valid as a header.');
    merged ??= { ...headers };
    if ((merged[name] ?? value) !== value)
      throw new S3Error('AccessDenied', `The request has two different values of ${name}. Send only the URL's.`);
    merged[name] = value;
  }
  return merged ?? headers;
}

/** Returns one character for each byte of the text in UTF-8, as in a header. */
export const bytesOf = (text: string): string => Buffer.from(text).toString('latin1');

/** Returns a header as clients sign it. They join repeated headers with a comma, to which Node adds a blank. */
export function signedValue({ headers, rawHeaders }: SignedRequest, name: string): string {
  const value = headers[name];
  if (typeof value !== 'string') return Array.isArray(value) ? value.join(',') : '';
  if (rawHeaders === undefined || !value.includes(', ')) return value;
  return rawHeaders.filter((_, index) => index % 2 === 1 && rawHeaders[index - 1]!.toLowerCase() === name).join(',');
}

/**
 * Returns the bytes that a client may have signed for a text in which each character is one byte of the request. Some
 * clients send a header in Latin-1, but sign it in UTF-8.
 */
export function encodingsOf(text: string): (string | Buffer)[] {
  return /[\x80-\xff]/.test(text) ? [Buffer.from(text, 'latin1'), text] : [text];
}

/** Compares in constant time. */
export function isSameSignature(given: string, expected: string): boolean {
  const [left, right] = [Buffer.from(given), Buffer.from(expected)];
  return left.byteLength === right.byteLength && timingSafeEqual(left, right);
}

/** Checks the time of a request that is signed in its `Authorization` header. NaN stands for a missing time. */
export function checkRequestTime(signedMs: number, wallMs: number): void {
  if (!(signedMs >= 0)) throw new S3Error('AccessDenied', 'A signed request needs a valid x-amz-date or Date header.');
  if (Math.abs(signedMs - wallMs) <= MAX_SKEW_MS) return;
  throw new S3Error('RequestTimeTooSkewed', undefined, { fields: { ServerTime: new Date(wallMs).toISOString() } });
}

export function checkExpiry(expiresMs: number, wallMs: number): void {
  if (wallMs >= expiresMs) throw new S3Error('AccessDenied', 'Request has expired. Presign a new URL.');
}

export const CONTENT_SHA256 = 'x-amz-content-sha256';

export const UNSIGNED_PAYLOAD = 'UNSIGNED-PAYLOAD';
