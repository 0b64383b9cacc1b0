/** Responses to GET and HEAD of an object: preconditions, and the whole content or one or more ranges. */
import { randomBytes } from 'node:crypto';
import { type ByteRange, evaluateConditions, type StoredObject } from '../../objects/index.ts';
import { conditionsOf, type HttpRequest, type HttpResponse } from '../object-http/exchange.ts';
import { contentRange, requestedRanges } from '../object-http/ranges.ts';
import { isFromRclone } from '../object-http/rclone.ts';
import { timestamp } from './responses.ts';

/** `parts` replaces the ranges of the request. */
export function downloadResponse(object: StoredObject, request: HttpRequest['headers'], parts?: readonly ByteRange[]) {
  const { bytes, contentType, etag, hasMd5, modifiedAtMs, metadata, large } = object;
  const deleteAt = metadata?.deleteAt ?? (large?.manifest ?? object).record?.pausedDeleteAt;
  const headers = {
    ...(metadata && { ...metadata.headers, 'x-timestamp': timestamp(modifiedAtMs) }),
    ...(deleteAt && { 'x-delete-at': String(deleteAt) }),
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
  if (!isFromRclone(request) || request.method !== 'HEAD' || object.hasMd5 || object.large !== undefined)
    return headers;
  const { etag: _etag, 'x-static-large-object': _flag, ...others } = headers;
  return others;
}
