/** The preconditions of an upload. */
import { ArchipelagoError } from '../../base/index.ts';
import { type Conditions, exactTime } from '../../objects/index.ts';
import { conditionsOf, firstHeader, type HttpRequest } from '../object-http/exchange.ts';

/** `X-If-Timestamp` replaces `If-Unmodified-Since`, which would miss a change within the same second. */
export function uploadConditions(headers: HttpRequest['headers']): Conditions {
  const seconds = firstHeader(headers, 'x-if-timestamp');
  if (seconds === undefined) return conditionsOf(headers);
  if (!/^\d{1,12}(\.\d+)?$/.test(seconds))
    throw new ArchipelagoError('invalid-argument', "X-If-Timestamp must be the value of the object's X-Timestamp.");
  return { ...conditionsOf(headers), unmodifiedSinceMs: exactTime(Math.round(1000 * Number(seconds))) };
}
