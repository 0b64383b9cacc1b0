/** Responses to GET and HEAD of an object: preconditions, and the whole content or one or more ranges. */
import { randomBytes } from 'node:crypto';
import parseRanges from 'range-parser';
import { type ByteRange, evaluateConditions, type StoredObject } from '../../objects/index.ts';
import { conditionsOf, firstHeader, type HttpRequest, type HttpResponse } from '../object-http/exchange.ts';
import { timestamp } from './responses.ts';

/** More ranges are refused: each costs a part header, however small it is. */
const MAX_RANGES = 50;

/** `parts` replaces the ranges of the request. */
export function downloadResponse(object: StoredObject, request: HttpRequest['headers'], parts?: readonly ByteRange[]) {
  const { bytes, contentType, etag, hasMd5, modifiedAtMs, metadata, large } = object;
  const headers = {
    ...(metadata && { ...metadata.headers, 'x-timestamp': timestamp(modifiedAtMs) }),
    ...(metadata?.deleteAt && { 'x-delete-at': String(metadata.deleteAt) }),
    'accept-ranges': 'bytes',
    'content-type': contentType,
    // Swift clients compare an MD5 without quotes, and expect quotes around any other ETag.
    etag: hasMd5 ? etag : `"${etag}"`,
    'last-modified': new Date(modifiedAtMs).toUTCString(),
    // Clients compare any other object with its ETag.
    ...(!hasMd5 && large?.kind !== 'dynamic' && { 'x-static-large-object': 'True' }),
    ...(large?.kind === 'static' && { 'x-manifest-etag': large.manifest.etag }),
  };
  const verdict = evaluateConditions(conditionsOf(request), object);
  if (verdict !== 'met') return { status: verdict === 'unmet' ? 412 : 304, headers };
  const ranges = parts ?? requestedRanges(object, request);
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

function requestedRanges(object: StoredObject, request: HttpRequest['headers']): ByteRange[] | null {
  if (!isUnchanged(object, firstHeader(request, 'if-range'))) return null;
  const ranges = rangesOf(object.bytes, firstHeader(request, 'range'));
  // Swift sends the whole of a dynamic large object in place of several ranges.
  return object.large?.kind === 'dynamic' && ranges !== null && ranges.length > 1 ? null : ranges;
}

/**
 * Evaluates `If-Range` (RFC 9110, section 13.1.5): only the strong ETag or the exact `Last-Modified` date matches.
 * Clients return an ETag with or without quotes, as they received it. The segments of a dynamic large object change
 * without its date.
 */
function isUnchanged({ etag, modifiedAtMs, large }: StoredObject, validator: string | undefined): boolean {
  return (
    validator === undefined ||
    validator === etag ||
    validator === `"${etag}"` ||
    (large?.kind !== 'dynamic' && validator === new Date(modifiedAtMs).toUTCString())
  );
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

/**
 * rclone copies and renames a static large object by its segments, and fails if it has none. Its HEAD request therefore
 * shows such an object as an ordinary one without a checksum. Its GET needs the flag, or it would expect an MD5.
 */
export function adaptToRclone(request: HttpRequest, object: StoredObject, headers: HttpResponse['headers']) {
  const isRclone = firstHeader(request.headers, 'user-agent')?.startsWith('rclone/');
  if (!isRclone || request.method !== 'HEAD' || object.hasMd5 || object.large !== undefined) return headers;
  const { etag: _etag, 'x-static-large-object': _flag, ...others } = headers;
  return others;
}
