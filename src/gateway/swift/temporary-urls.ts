/** Swift's temporary URLs. They need no token, and are signed with a key of the account or the container. */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { BlockList } from 'node:net';
import { withoutTrailingSlashes } from '../../base/index.ts';
import type { Resource } from '../../objects/index.ts';
import { knownAddressOf } from '../object-http/condition-values.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { ACCOUNT_PREFIX, isReading, type SwiftRequest } from './parsing.ts';

export const DIGESTS = ['sha256', 'sha512'] as const;
export const SIGNED_METHODS = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'];
/** A URL that is signed for one of these methods also allows HEAD. */
const METHODS_WITH_HEAD = ['HEAD', 'GET', 'POST', 'PUT'];

/** Returns the test that the core applies to each stored key, or null if the request has no temporary URL. */
export function signatureTest(request: SwiftRequest, { account, container, name }: Resource) {
  const { query } = request;
  if (!query.has('temp_url_sig') && !query.has('temp_url_expires')) return null;
  const [signed, prefix, range] = ['sig', 'prefix', 'ip_range'].map((parameter) => query.get(`temp_url_${parameter}`));
  const expires = expiryOf(query);
  if (container === null || name === null || !signed || !SIGNED_METHODS.includes(request.method)) return () => false;
  if (!name.startsWith(prefix ?? '') || (range != null && !isWithin(knownAddressOf(request), range)))
    return () => false;
  const path = `/v1/${ACCOUNT_PREFIX}${account}/${container}/${prefix ?? name}`;
  const methods = request.method === 'HEAD' ? METHODS_WITH_HEAD : [request.method];
  const texts = methods.map(
    (method) =>
      `${range == null ? '' : `ip=${range}\n`}${method}\n${expires}\n${prefix == null ? '' : 'prefix:'}${path}`,
  );
  return (key: string, wallMs: number) =>
    expires * 1000 >= wallMs && texts.some((text) => isSignature(signed, key, text));
}

/** Returns the expiry in Unix seconds. It may be given as a number or a date; anything else yields 0. */
function expiryOf(query: URLSearchParams): number {
  const given = query.get('temp_url_expires') ?? '';
  if (/^\d{1,12}$/.test(given)) return Number(given);
  return /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/.test(given) ? Date.parse(given) / 1000 || 0 : 0;
}

/** A signature is either hex, whose length identifies the digest, or `DIGEST:BASE64`. */
function isSignature(signed: string, key: string, text: string): boolean {
  const [, named, base64 = ''] = /^(sha\d+):(.+)$/.exec(signed) ?? [];
  const given = named === undefined ? Buffer.from(signed, 'hex') : Buffer.from(base64, 'base64');
  const digest = DIGESTS.find((each) =>
    named === undefined ? Number(each.slice(3)) === 4 * signed.length : each === named,
  );
  if (digest === undefined) return false;
  // Each character of a stored header is one byte.
  const expected = createHmac(digest, Buffer.from(key, 'latin1')).update(text).digest();
  return given.byteLength === expected.byteLength && timingSafeEqual(given, expected);
}

function isWithin(address: string, range: string): boolean {
  // An empty prefix length must not be read as 0, which would admit every client.
  const [, network = '', bits] = /^([^/]+)(?:\/(\d+))?$/.exec(range) ?? [];
  const client = address.replace(/^::ffff:/, '');
  const kindOf = (ip: string) => (ip.includes(':') ? 'ipv6' : 'ipv4');
  const list = new BlockList();
  try {
    list.addSubnet(network, Number(bits ?? (kindOf(network) === 'ipv4' ? 32 : 128)), kindOf(network));
    return list.check(client, kindOf(client));
  } catch {
    // An invalid range contains no address.
    return false;
  }
}

/**
 * Hides the object's private metadata from the holder of a temporary URL, and serves the object as an attachment unless
 * the URL overrides that.
 */
export function temporaryUrlResponse(
  response: HttpResponse,
  { method, query }: SwiftRequest,
  object: string,
): HttpResponse {
  const shown = Object.entries(response.headers).filter(
    ([name]) => !name.startsWith('x-object-meta-') || name.startsWith('x-object-meta-public-'),
  );
  const headers = Object.fromEntries(shown);
  if (!isReading(method) || response.status >= 300) return { ...response, headers };
  const disposition = dispositionOf(query, object, headers['content-disposition']);
  return {
    ...response,
    headers: {
      ...headers,
      'content-disposition': disposition,
      expires: new Date(expiryOf(query) * 1000).toUTCString(),
    },
  };
}

export const filenameParameters = (name: string): string =>
  `filename="${encodeURIComponent(name).replaceAll('%20', ' ')}"; filename*=UTF-8''${encodeURIComponent(name)}`;

function dispositionOf(query: URLSearchParams, object: string, own: string | number | undefined): string {
  const filename = query.get('filename');
  if (query.has('inline')) return filename ? `inline; ${filenameParameters(filename)}` : 'inline';
  if (filename) return `attachment; ${filenameParameters(filename)}`;
  return own === undefined
    ? `attachment; ${filenameParameters(withoutTrailingSlashes(object).split('/').at(-1) ?? '')}`
    : String(own);
}
