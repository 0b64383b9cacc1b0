/** Cross-origin resource sharing: the matcher and the response headers that S3 and Swift share. */
import { firstHeader, type HttpRequest, type HttpResponse } from './exchange.ts';

/** In an origin or a header name, the first `*` stands for any text. */
export interface CorsRule {
  readonly origins: readonly string[];
  readonly methods: readonly string[];
  /** The request headers that a preflight may ask for. */
  readonly headers: readonly string[];
  readonly exposedHeaders: readonly string[];
  readonly maxAgeSeconds?: number;
}

/** The request that a browser has sent, or asks about in a preflight. */
export interface CorsRequest {
  readonly origin: string;
  readonly method: string;
  /** In lower case. */
  readonly headers: readonly string[];
}

/** A preflight needs no credentials, so the work of matching it against all rules must be small. */
const MAX_REQUESTED_HEADERS = 128;
const VARY = 'Origin, Access-Control-Request-Headers, Access-Control-Request-Method';

export const isPreflight = ({ method, headers }: Pick<HttpRequest, 'method' | 'headers'>): boolean =>
  method === 'OPTIONS' && Boolean(headers.origin) && Boolean(headers['access-control-request-method']);

/** Returns null for a request without an origin. */
export function corsRequestOf({ method, headers }: Pick<HttpRequest, 'method' | 'headers'>): CorsRequest | null {
  const origin = firstHeader(headers, 'origin');
  if (!origin) return null;
  const names = method === 'OPTIONS' ? (firstHeader(headers, 'access-control-request-headers') ?? '') : '';
  return {
    origin,
    method: firstHeader(headers, 'access-control-request-method') || method,
    headers: names
      .split(',')
      .map((name) => name.trim().toLowerCase())
      .filter((name) => name !== ''),
  };
}

function matches(pattern: string, text: string): boolean {
  const star = pattern.indexOf('*');
  if (star === -1) return pattern === text;
  return (
    text.length >= pattern.length - 1 &&
    text.startsWith(pattern.slice(0, star)) &&
    text.endsWith(pattern.slice(star + 1))
  );
}

/** Returns the first rule that allows the origin, the method and all headers. */
export function findCorsRule(rules: readonly CorsRule[], { origin, method, headers }: CorsRequest): CorsRule | null {
  if (headers.length > MAX_REQUESTED_HEADERS) return null;
  const allows = (rule: CorsRule) => {
    if (!rule.methods.includes(method) || !rule.origins.some((pattern) => matches(pattern, origin))) return false;
    const patterns = rule.headers.map((pattern) => pattern.toLowerCase());
    return headers.every((name) => patterns.some((pattern) => matches(pattern, name)));
  };
  return rules.find(allows) ?? null;
}

/** Returns the headers with which a rule allows a request. */
export function corsHeaders(rule: CorsRule, { origin, headers }: CorsRequest): HttpResponse['headers'] {
  return {
    'access-control-allow-origin': rule.origins.includes('*') ? '*' : origin,
    'access-control-allow-methods': rule.methods.join(', '),
    ...(headers.length > 0 && { 'access-control-allow-headers': headers.join(', ') }),
    ...(rule.exposedHeaders.length > 0 && { 'access-control-expose-headers': rule.exposedHeaders.join(', ') }),
    ...(rule.maxAgeSeconds !== undefined && { 'access-control-max-age': rule.maxAgeSeconds }),
  };
}

const COMMON_HEADERS = { 'x-content-type-options': 'nosniff' };
const CACHEABLE_HEADERS = { ...COMMON_HEADERS, vary: 'Origin' };

/**
 * Returns the headers for browsers that every response has. A browser caches what `<img>` has loaded without an origin.
 * Without `Vary` it would return that to `fetch`, which needs the CORS headers. The rules may be set only later.
 */
export const browserHeaders = (method: string): HttpResponse['headers'] =>
  method === 'GET' || method === 'HEAD' ? CACHEABLE_HEADERS : COMMON_HEADERS;

/** A response that allows nothing needs `Vary` too, or a cache would serve it to an allowed origin. */
export function withCors(response: HttpResponse, allowed: HttpResponse['headers'] = {}): HttpResponse {
  const { vary } = response.headers;
  return { ...response, headers: { ...response.headers, ...allowed, vary: vary ? `${vary}, ${VARY}` : VARY } };
}
