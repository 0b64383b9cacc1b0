/** Parses the body of `PUT ?multipart-manifest=put`. */
import { ArchipelagoError } from '../../base/index.ts';
import {
  type ByteRange,
  type ObjectContext,
  parseSegmentPath,
  type RequestedEntry,
  takeTurn,
} from '../../objects/index.ts';
import { hasMoreValues } from './json-values.ts';

const TOO_SMALL = 'only the last segment can be empty, and inline data cannot';
/** Includes inline data. */
const MAX_ENTRIES = 10_000;
const TOO_MANY = `The manifest must not have more than ${MAX_ENTRIES} entries.`;
/** An entry has at most five. Millions fit into a body, and parsing them would block the event loop for a second. */
const MAX_VALUES = 6 * MAX_ENTRIES;
const ENTRIES_PER_TURN = 1000;
/** A response names no more invalid entries than this. */
const MAX_PROBLEMS = 100;

/** Fails with `invalid-argument`, and names the invalid entries. */
export async function parseManifest(body: Buffer, context: ObjectContext): Promise<RequestedEntry[]> {
  const self = context.resource;
  if (await hasMoreValues(body, MAX_VALUES, context)) throw invalid([TOO_MANY]);
  await takeTurn(context);
  const list = parseJson(body);
  if (!Array.isArray(list)) throw invalid(['The manifest must be a JSON array.']);
  if (list.length === 0) throw invalid(['The manifest must have at least one segment.']);
  if (list.length > MAX_ENTRIES) throw invalid([TOO_MANY]);
  const entries: RequestedEntry[] = [];
  const problems: string[] = [];
  for (const [index, value] of list.entries()) {
    if (index % ENTRIES_PER_TURN === 0) await takeTurn(context);
    const entry = parseEntry(value, index === list.length - 1);
    if (typeof entry === 'string') problems.push(`Index ${index}: ${entry}`);
    else if ('name' in entry && entry.container === self.container && entry.name === self.name)
      problems.push(`Index ${index}: the segment is the manifest itself`);
    else entries.push(entry);
    if (problems.length === MAX_PROBLEMS) break;
  }
  if (problems.length > 0) throw invalid(problems);
  if (entries.every((entry) => 'data' in entry))
    throw invalid(['At least one entry of the manifest must have a "path".']);
  return entries;
}

function parseJson(body: Buffer): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body));
  } catch {
    // The parser's message would quote the input.
    throw invalid(['The manifest is not JSON in UTF-8.']);
  }
}

/** Returns the entry, or its problem. */
function parseEntry(value: unknown, isLast: boolean): RequestedEntry | string {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return 'an entry must be a JSON object';
  if (!('data' in value || 'path' in value)) return 'an entry needs "path" or "data"';
  const allowed = 'data' in value ? ['data'] : ['path', 'etag', 'size_bytes', 'range'];
  const others = Object.keys(value).filter((key) => !allowed.includes(key));
  if (others.length > 0)
    return `unexpected keys ${others
      .sort()
      .map((key) => JSON.stringify(key))
      .join(', ')}`;
  return 'data' in value ? parseData(value.data) : parseSegment(value, isLast);
}

function parseData(data: unknown): RequestedEntry | string {
  const bytes = Buffer.from(typeof data === 'string' ? data : '', 'base64');
  const encoded = bytes.toString('base64');
  // The decoder skips what is not base64. Additional padding is allowed.
  if (typeof data !== 'string' || !data.startsWith(encoded) || /[^=]/.test(data.slice(encoded.length)))
    return '"data" is not base64';
  return bytes.byteLength === 0 ? TOO_SMALL : { data: encoded };
}

function parseSegment(fields: Record<string, unknown>, isLast: boolean): RequestedEntry | string {
  const { path, etag = null, size_bytes: size = null, range: rangeText = null } = fields;
  if (typeof path !== 'string') return '"path" is not a string';
  if (etag !== null && typeof etag !== 'string') return '"etag" is not a string';
  const key = path.isWellFormed() && !path.includes('\0') ? parseSegmentPath(path) : null;
  if (key === null) return '"path" must have the form /CONTAINER/OBJECT';
  if (size !== null && !/^-?\d{1,15}$/.test(typeof size === 'object' ? '' : String(size)))
    return '"size_bytes" is not an integer';
  const bytes = size === null ? null : Number(size);
  if (bytes !== null && bytes < 1 && !isLast) return TOO_SMALL;
  const range = rangeText === null || rangeText === '' ? null : parseRange(rangeText);
  if (typeof range === 'string') return range;
  if (bytes !== null && range?.(bytes) === null) return '"range" is outside the segment';
  return {
    ...key,
    ...(etag !== null && { etag: etag.replace(/^"(.*)"$/s, '$1') }),
    ...(bytes !== null && { bytes }),
    ...(range !== null && { range }),
  };
}

/** Returns a function as in `RequestedSegment`, or the problem. */
function parseRange(text: unknown): ((bytes: number) => ByteRange | null) | string {
  const [, first = '', last = ''] =
    /^(\d*)-(\d*)$/.exec(typeof text === 'string' ? text.replaceAll(' ', '') : '') ?? [];
  if (first + last === '' || (last !== '' && Number(last) < Number(first)))
    return '"range" must be one of FIRST-LAST, FIRST- and -COUNT';
  return (bytes) => {
    const start = first === '' ? Math.max(0, bytes - Number(last)) : Number(first);
    const end = first === '' || last === '' ? bytes : Math.min(bytes, Number(last) + 1);
    return start < end ? { start, end } : null;
  };
}

function invalid(problems: readonly string[]): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', problems.map((problem) => `${problem}\n`).join(''));
}
