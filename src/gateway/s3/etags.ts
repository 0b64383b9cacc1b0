/**
 * ETags and the conditions on them. Clients take an ETag without a dash for the MD5 of the content, so that of a Swift
 * large object gets a suffix, as if it had been uploaded in parts.
 */
import type * as core from '../../objects/index.ts';
import { conditionsOf, type HttpRequest } from '../object-http/exchange.ts';

const LARGE_SUFFIX = '-1';

/** Returns the ETag in its quotes. */
export function etagOf({ etag, sloEtag, large }: Pick<core.StoredObject, 'etag' | 'sloEtag' | 'large'>): string {
  return large === undefined && sloEtag === undefined ? `"${etag}"` : `"${sloEtag ?? etag}${LARGE_SUFFIX}"`;
}

/** Returns the ETags of the object core that a client's ETags may stand for. */
const storedEtags = (etags: readonly string[]): string[] =>
  etags.flatMap((etag) => (etag.endsWith(LARGE_SUFFIX) ? [etag, etag.slice(0, -LARGE_SUFFIX.length)] : etag));

/** `prefix` selects other headers than `If-Match` and its relatives, such as `x-amz-copy-source-`. */
export function parseConditions(headers: HttpRequest['headers'], prefix = ''): core.Conditions {
  const { match, noneMatch, unmodifiedSinceMs, ...others } = conditionsOf(headers, prefix);
  return {
    ...others,
    // `If-Match` overrides `If-Unmodified-Since` (RFC 9110, section 13.1.4).
    ...(match ? { match: storedEtags(match) } : unmodifiedSinceMs !== undefined && { unmodifiedSinceMs }),
    ...(noneMatch && { noneMatch: storedEtags(noneMatch) }),
  };
}
