/** The bucket, the key and the parameters in the URL of a request. */
import { decodeName, firstHeader, type HttpRequest, split } from '../object-http/exchange.ts';
import { isForeignParameter, isSubresource } from './download-parameters.ts';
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
  /** The further values of repeated parameters that a download ignores. A signature covers them too. */
  readonly repeated: readonly Parameter[];
}

export type Parameter = readonly [name: string, value: string];
type Query = Pick<Target, 'query' | 'repeated'>;

const NO_PARAMETERS: Query = { query: new Map(), repeated: [] };

/** `domain` is the host name below which each bucket has its own. */
export function parseTarget(
  { method, url, headers }: Pick<HttpRequest, 'method' | 'url' | 'headers'>,
  domain: string | null,
): Target {
  const [rawPath, rawQuery = ''] = split(url, '?');
  if (!rawPath.startsWith('/')) throw new S3Error('InvalidURI', 'The path must start with a slash.');
  const hosted = bucketInHost(headers, domain);
  const [bucket, key = ''] = hosted === null ? split(rawPath.slice(1), '/') : [hosted, rawPath.slice(1)];
  if (bucket === '' && key !== '') throw new S3Error('InvalidBucketName', 'The bucket name must not be empty.');
  const { query, repeated } = parseQuery(rawQuery, key !== '' && (method === 'GET' || method === 'HEAD'));
  return {
    rawPath,
    rawQuery,
    isVirtualHost: hosted !== null,
    bucket: decode(bucket) || null,
    key: decode(key) || null,
    query,
    repeated,
  };
}

export function bucketInHost(headers: HttpRequest['headers'], domain: string | null): string | null {
  if (domain === null) return null;
  const host = (firstHeader(headers, 'host') ?? '').replace(/\.?(:\d+)?$/, '').toLowerCase();
  return host.endsWith(`.${domain}`) ? host.slice(0, -domain.length - 1) || null : null;
}

/**
 * A repeated parameter is refused: the signature sorts the values, so it does not cover which one counts. Only those
 * that a download ignores may be repeated or badly encoded.
 */
function parseQuery(rawQuery: string, readsObject: boolean): Query {
  if (rawQuery === '') return NO_PARAMETERS;
  const pairs = rawQuery
    .replaceAll('+', ' ')
    .split('&')
    .filter((pair) => pair !== '')
    .map((pair) => {
      const [rawName, rawValue = ''] = split(pair, '=');
      const [name, value] = [decodeName(rawName), decodeName(rawValue)];
      return { name: name ?? rawName, value: value ?? rawValue, isValid: name !== null && value !== null };
    });
  const isDownload = readsObject && !pairs.some(({ name, value }) => isSubresource(name, value));
  const query = new Map<string, string>();
  const repeated: Parameter[] = [];
  for (const { name, value, isValid } of pairs) {
    const isIgnored = isDownload && isForeignParameter(name);
    if (!isValid && !isIgnored) throw new S3Error('InvalidURI');
    if (!query.has(name)) query.set(name, value);
    else if (isIgnored) repeated.push([name, value]);
    else if (query.get(name) !== value) throw new S3Error('InvalidArgument', 'A parameter is repeated.');
  }
  return { query, repeated };
}

/**
 * Splits `x-amz-copy-source` into `BUCKET/KEY` and its query. The path is null if it is badly encoded. A `+` is a
 * space, as in AWS: Go clients encode the header like a form value.
 */
export function splitCopySource(header = ''): { path: string | null; query: string | undefined } {
  const [path, query] = split(header, '?');
  return { path: decodeName(path.replaceAll('+', ' '))?.replace(/^\//, '') ?? null, query };
}

function decode(part: string): string {
  const text = decodeName(part);
  if (text === null) throw new S3Error('InvalidURI');
  return text;
}
