/** Responses to GET and HEAD of an object: preconditions, and the whole content or one or more ranges. */
import { createHash, randomBytes } from 'node:crypto';
import parseRanges from 'range-parser';
import { evaluateConditions, type StoredObject } from '../../objects/index.ts';
import { conditionsOf, firstHeader, type HttpRequest, type HttpResponse } from '../object-http/exchange.ts';
import { timestamp } from './responses.ts';

/** More ranges are refused: each costs a part header, however small it is. */
const MAX_RANGES = 50;

const NO_SEGMENTS = Buffer.from('[]');

export function downloadResponse(stored: StoredObject, request: HttpRequest['headers'], query: URLSearchParams) {
  const object = !stored.hasMd5 && query.get('multipart-manifest') === 'get' ? manifestOf(stored) : stored;
  const { bytes, contentType, etag, hasMd5, modifiedAtMs, metadata } = object;
  const headers = {
    ...(metadata && { ...metadata.headers, 'x-timestamp': timestamp(modifiedAtMs) }),
    ...(metadata?.deleteAt && { 'x-delete-at': String(metadata.deleteAt) }),
    'accept-ranges': 'bytes',
    'content-type': contentType,
    // Swift clients compare an MD5 without quotes, and expect quotes around any other ETag.
    etag: hasMd5 ? etag : `"${etag}"`,
    'last-modified': new Date(modifiedAtMs).toUTCString(),
    ...(!stored.hasMd5 && { 'x-static-large-object': 'True' }),
  };
  const verdict = evaluateConditions(conditionsOf(request), object);
  if (verdict !== 'met') return { status: verdict === 'unmet' ? 412 : 304, headers };
  const ranges = isUnchanged(object, firstHeader(request, 'if-range'))
    ? rangesOf(bytes, firstHeader(request, 'range'))
    : null;
  if (ranges === null)
    return { status: 200, headers: { ...headers, 'content-length': bytes }, body: object.read(0, bytes) };
  const [first, ...others] = ranges;
  if (first === undefined) return { status: 416, headers: { ...headers, 'content-range': `bytes */${bytes}` } };
  if (others.length > 0) return { status: 206, ...multipartBody(object, ranges, headers) };
  const length = first.end - first.start;
  return {
    status: 206,
    headers: { ...headers, 'content-length': length, 'content-range': contentRange(first, bytes) },
    body: object.read(first.start, first.end),
  };
}

/**
 * An object without an MD5 is presented as a static large object, so clients fetch its manifest to find the segments
 * that they must delete with it. It has none. The manifest must carry `X-Static-Large-Object` too, or `swift download
 * --skip-identical` saves it as the object's content.
 */
function manifestOf({ name, modifiedAtMs, metadata }: StoredObject): StoredObject {
  const { 'content-encoding': _, ...headers } = metadata?.headers ?? {};
  return {
    name,
    modifiedAtMs,
    bytes: NO_SEGMENTS.byteLength,
    contentType: 'application/json; charset=utf-8',
    etag: createHash('md5').update(NO_SEGMENTS).digest('hex'),
    hasMd5: true,
    ...(metadata && { metadata: { ...metadata, headers } }),
    async *read(start, end) {
      yield NO_SEGMENTS.subarray(start, end);
    },
  };
}

/**
 * Evaluates `If-Range` (RFC 9110, section 13.1.5): only the strong ETag or the exact `Last-Modified` date matches.
 * Clients return an ETag with or without quotes, as they received it.
 */
function isUnchanged({ etag, modifiedAtMs }: StoredObject, validator: string | undefined): boolean {
  return (
    validator === undefined ||
    validator === etag ||
    validator === `"${etag}"` ||
    validator === new Date(modifiedAtMs).toUTCString()
  );
}

interface ByteRange {
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
}

/** Returns null for the whole object, and an empty list if no range is satisfiable. */
export function rangesOf(bytes: number, header: string | undefined): ByteRange[] | null {
  if (header === undefined) return null;
  const normalized = header.replace(/\s/g, '').toLowerCase();
  // A suffix range longer than the object means the whole object, which the parser does not handle.
  const found = parseRanges(
    bytes,
    normalized.replace(/([=,])-(\d+)/g, (suffix, before, count) =>
      Number(count) >= bytes && bytes > 0 ? `${before}0-` : suffix,
    ),
  );
  if (found === -2 || (found !== -1 && found.type !== 'bytes')) return null;
  if (found === -1 || found.length > MAX_RANGES) return [];
  return found.map(({ start, end }) => ({ start, end: end + 1 }));
}

function contentRange({ start, end }: ByteRange, bytes: number): string {
  return `bytes ${start}-${end - 1}/${bytes}`;
}

function multipartBody(
  object: StoredObject,
  ranges: readonly ByteRange[],
  headers: HttpResponse['headers'],
): Omit<HttpResponse, 'status'> {
  const boundary = randomBytes(16).toString('hex');
  const heads = ranges.map((range) =>
    Buffer.from(
      `--${boundary}\r\ncontent-type: ${object.contentType}\r\ncontent-range: ` +
        `${contentRange(range, object.bytes)}\r\n\r\n`,
      'latin1',
    ),
  );
  const after = Buffer.from('\r\n');
  const last = Buffer.from(`--${boundary}--`);
  const length = ranges.reduce(
    (sum, { start, end }, place) => sum + heads[place]!.byteLength + end - start + after.byteLength,
    last.byteLength,
  );
  async function* body(): AsyncGenerator<Uint8Array> {
    for (const [place, { start, end }] of ranges.entries()) {
      // A part header waits for its first chunk: a response that has not started can still report a read error.
      let head = heads[place];
      for await (const piece of object.read(start, end)) {
        if (head !== undefined) yield head;
        head = undefined;
        yield piece;
      }
      yield after;
    }
    yield last;
  }
  return {
    headers: { ...headers, 'content-length': length, 'content-type': `multipart/byteranges; boundary=${boundary}` },
    body: body(),
  };
}
