/** The bucket, the key and the parameters in the URL of a request. */
import { decodeName, firstHeader, type HttpRequest, split } from '../object-http/exchange.ts';
import { S3Error } from './errors.ts';

export interface Target {
  /** As the client sent and signed them. */
  readonly rawPath: string;
  readonly rawQuery: string;
  /** Whether the host name has the bucket, and the path only the key. */
  readonly isVirtualHost: boolean;
  readonly bucket: string | null;
  /** Decoded exactly once. `..` and `//` are ordinary parts of it. */
  readonly key: string | null;
  /** A parameter without a value has an empty one. */
  readonly query: ReadonlyMap<string, string>;
}

const NO_PARAMETERS: Target['query'] = new Map();

/** `domain` is the host name below which each bucket has its own. */
export function parseTarget({ url, headers }: Pick<HttpRequest, 'url' | 'headers'>, domain: string | null): Target {
  const [rawPath, rawQuery = ''] = split(url, '?');
  if (!rawPath.startsWith('/')) throw new S3Error('InvalidURI', 'The path must start with a slash.');
  const hosted = bucketInHost(headers, domain);
  const [bucket, key = ''] = hosted === null ? split(rawPath.slice(1), '/') : [hosted, rawPath.slice(1)];
  if (bucket === '' && key !== '') throw new S3Error('InvalidBucketName', 'The bucket name must not be empty.');
  return {
    rawPath,
    rawQuery,
    isVirtualHost: hosted !== null,
    bucket: decode(bucket) || null,
    key: decode(key) || null,
    query: parseQuery(rawQuery),
  };
}

export function bucketInHost(headers: HttpRequest['headers'], domain: string | null): string | null {
  if (domain === null) return null;
  const host = (firstHeader(headers, 'host') ?? '').replace(/\.?(:\d+)?$/, '').toLowerCase();
  return host.endsWith(`.${domain}`) ? host.slice(0, -domain.length - 1) || null : null;
}

/** A repeated parameter is refused: the signature sorts the values, so it does not cover which one counts. */
function parseQuery(rawQuery: string): Target['query'] {
  if (rawQuery === '') return NO_PARAMETERS;
  const query = new Map<string, string>();
  for (const pair of rawQuery.replaceAll('+', ' ').split('&')) {
    if (pair === '') continue;
    const [rawName, rawValue = ''] = split(pair, '=');
    const [name, value] = [decode(rawName), decode(rawValue)];
    if ((query.get(name) ?? value) !== value) throw new S3Error('InvalidArgument', 'A parameter is repeated.');
    query.set(name, value);
  }
  return query;
}

export function decode(part: string): string {
  const text = decodeName(part);
  if (text === null) throw new S3Error('InvalidURI');
  return text;
}
