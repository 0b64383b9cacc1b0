/** Byte ranges in requests and responses. */
import parseRanges from 'range-parser';
import type { ByteRange, StoredObject } from '../../objects/index.ts';
import { firstHeader, type HttpRequest } from './exchange.ts';

/** More ranges are refused: each costs a part header, however small it is. */
const MAX_RANGES = 50;

/** Like `rangesOf`, for a download. `etag` is the one that the protocol shows, in quotes. */
export function requestedRanges(
  object: StoredObject,
  request: HttpRequest['headers'],
  etag = `"${object.etag}"`,
): ByteRange[] | null {
  if (!isUnchanged(object, etag, firstHeader(request, 'if-range'))) return null;
  const ranges = rangesOf(object.bytes, firstHeader(request, 'range'));
  // Swift sends the whole of a dynamic large object in place of several ranges.
  return object.large?.kind === 'dynamic' && ranges !== null && ranges.length > 1 ? null : ranges;
}

/**
 * Evaluates `If-Range` (RFC 9110, section 13.1.5): only the strong ETag or the exact `Last-Modified` date matches.
 * Clients return an ETag with or without quotes, as they received it. The segments of a dynamic large object change
 * without its date.
 */
function isUnchanged({ modifiedAtMs, large }: StoredObject, etag: string, validator: string | undefined): boolean {
  return (
    validator === undefined ||
    validator === etag ||
    `"${validator}"` === etag ||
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

export function contentRange({ start, end }: ByteRange, bytes: number): string {
  return `bytes ${start}-${end - 1}/${bytes}`;
}
