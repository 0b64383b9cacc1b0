/** The preconditions on the object that an upload, a copy or a move replaces. */
import { ArchipelagoError } from '../../base/index.ts';
import { type Conditions, exactTime } from '../../objects/index.ts';
import { conditionsOf, firstHeader, type HttpRequest } from '../object-http/exchange.ts';

export function uploadConditions(headers: HttpRequest['headers']): Conditions {
  return { ...conditionsOf(headers), ...timeCondition(headers) };
}

/** `X-If-Target-Match` stands in for `If-Match`, which a copy applies to its source. */
export function copyTargetConditions(headers: HttpRequest['headers']): Conditions {
  const etag = firstHeader(headers, 'x-if-target-match');
  return { ...(etag !== undefined && { match: [etag.replace(/^"(.*)"$/, '$1')] }), ...timeCondition(headers) };
}

/** `X-If-Timestamp` replaces `If-Unmodified-Since`, which would miss a change within the same second. */
function timeCondition(headers: HttpRequest['headers']): Conditions {
  const seconds = firstHeader(headers, 'x-if-timestamp');
  if (seconds === undefined) return {};
  if (!/^\d{1,12}(\.\d+)?$/.test(seconds))
    throw new ArchipelagoError('invalid-argument', "X-If-Timestamp must be the value of the object's X-Timestamp.");
  return { unmodifiedSinceMs: exactTime(Math.round(1000 * Number(seconds))) };
}
