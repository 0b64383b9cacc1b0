/**
 * Recognizes the responses by which S3 services report a limit. S3 defines no error for a quota, so some services use
 * `AccessDenied`, and name the cause only in the message.
 */

/**
 * - `space`: the bucket, its account or its server takes no more data.
 * - `rate`: the request may succeed in a moment.
 * - `usage`: the account has used up its downloads or requests, as with the daily caps of Backblaze B2.
 */
export type Limit = 'space' | 'rate' | 'usage';

export interface Refusal {
  readonly status: number;
  /** The error code. */
  readonly name: string;
  readonly message: string;
}

/** Longer messages are cut, to bound the time of the patterns. */
const MAX_MESSAGE_CHARACTERS = 1000;
/** Keys, ARNs and the like, in which a user may have put any word. */
const IDENTIFIER = /\S*[/_-]\S*/g;
const RATE_NAMES = /RateLimit|TooManyRequests|Throttl|SlowDown/;
const SPACE_NAMES = /Quota|StorageFull|Insufficient(Storage|Capacity)|StorageLimit|(Cap|Capacity)Exceeded/;
const EXCEEDED = /\b(exceed|reached|exhausted|over quota)/i;
const LIMIT = /\b(quota|cap|capacity|limit)\b/i;
const RATE = /\b(rate|per second)\b/i;
const USAGE = /\b(download|bandwidth|egress|traffic|transactions?|requests? quota)\b/i;
const SPACE = /\b(quota|storage|capacity)\b/i;
const FULL = /\b(bucket|disk|storage) (is )?full\b/i;
const LACKING = /\b(no|out of|insufficient|not enough) (disk |free )?(space|storage)\b(?! class)/i;

/** Only the refusal of an upload can mean a lack of space by its message. */
export function limitOf({ status, name, message }: Refusal, isUpload: boolean): Limit | null {
  const text = message.slice(0, MAX_MESSAGE_CHARACTERS).replace(IDENTIFIER, '');
  const isExceeded = EXCEEDED.test(text) && LIMIT.test(text);
  if (status === 507) return 'space';
  if (isExceeded && RATE.test(text)) return 'rate';
  if (isExceeded && USAGE.test(text)) return status === 429 || status >= 500 ? 'rate' : 'usage';
  if (status === 429 || RATE_NAMES.test(name)) return 'rate';
  if (SPACE_NAMES.test(name)) return 'space';
  return isUpload && ((isExceeded && SPACE.test(text)) || FULL.test(text) || LACKING.test(text)) ? 'space' : null;
}
