/** Parses the request headers that are stored with an account, a container or an object. */
import { ArchipelagoError } from '../../base/index.ts';
import {
  EMPTY_VALUE,
  GROUP_HEADER,
  type Headers,
  MANIFEST_HEADER,
  normalizeAcl,
  normalizeGroup,
  swiftHeadersProblem,
} from '../../objects/index.ts';
import { firstHeader, type HttpRequest } from '../object-http/exchange.ts';

/** The limit for one header. The HTTP parser limits their total. */
export const MAX_HEADER_BYTES = 8192;

const OBJECT_HEADERS = [
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'expires',
  'x-robots-tag',
  MANIFEST_HEADER,
];
const ACL_HEADERS = ['x-container-read', 'x-container-write'];

type Level = 'account' | 'container' | 'object';

export const isUserMetadata = (name: string) => name.startsWith('x-object-meta-');

/**
 * As in Swift, an object keeps user metadata that a request sends with an empty value. In a copy, an empty value
 * removes an entry of the `source`.
 */
export function keepEmptyValues(metadata: Headers, headers: HttpRequest['headers'], source: Headers = {}): Headers {
  const empty = Object.keys(metadata).filter(
    (name) => isUserMetadata(name) && firstHeader(headers, name) === '' && !(name in source),
  );
  return { ...metadata, ...Object.fromEntries(empty.map((name) => [name, EMPTY_VALUE])) };
}

/** Returns the metadata that a request sets. An empty value removes a header. */
export function parseMetadata(level: Level, headers: HttpRequest['headers']): Headers {
  const metadata: Record<string, string> = {};
  for (const name of Object.keys(headers)) {
    const value = firstHeader(headers, name) ?? '';
    if (value.length > MAX_HEADER_BYTES) throw invalid(`The header ${name} is longer than ${MAX_HEADER_BYTES} bytes.`);
    const removed = name.replace(/^x-remove-/, 'x-');
    if (removed !== name && isStored(level, removed)) metadata[removed] ??= '';
    else if (isStored(level, name)) metadata[name] = parseValue(name, value);
  }
  const problem = swiftHeadersProblem(metadata);
  if (problem !== null) throw invalid(problem);
  return metadata;
}

function parseValue(name: string, value: string): string {
  if (name.startsWith(GROUP_HEADER)) return value && normalizeGroup(name, value);
  return ACL_HEADERS.includes(name) ? parseAcl(name, value) : value;
}

function isStored(level: Level, name: string): boolean {
  if (level === 'account' && name.startsWith(GROUP_HEADER)) return true;
  if (name.startsWith(`x-${level}-meta-`)) return true;
  return (level === 'object' && OBJECT_HEADERS.includes(name)) || (level === 'container' && ACL_HEADERS.includes(name));
}

function parseAcl(name: string, value: string): string {
  const list = normalizeAcl(value, name === 'x-container-read');
  if (list === null)
    throw invalid(
      `${name} must be a list of ACCOUNT or ACCOUNT:USER. A read ACL may also have .r:HOST, .r:* and .rlistings.`,
    );
  return list;
}

/** The largest time with ten digits, in the year 2286. */
const LAST_SECOND = 9_999_999_999;

/** Returns the requested expiry time in Unix seconds, or null for none. */
export function parseExpiry(headers: HttpRequest['headers'], wallMs: number): number | null {
  const now = wallMs / 1000;
  const [after, at] = [firstHeader(headers, 'x-delete-after'), firstHeader(headers, 'x-delete-at')];
  if (after !== undefined && !/^\d+$/.test(after)) throw invalid('Non-integer X-Delete-After');
  if (after === undefined && at === undefined) return null;
  if (after === undefined && !/^\d+$/.test(at ?? '')) throw invalid('Non-integer X-Delete-At');
  const seconds = after === undefined ? Number(at) : Math.floor(now) + Number(after);
  if (seconds <= now) throw invalid('X-Delete-At in past');
  return Math.min(seconds, LAST_SECOND);
}

function invalid(message: string): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', message);
}
