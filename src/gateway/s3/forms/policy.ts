/** The policy of a POST form: the signed document that limits what the form may upload. */
import { abbreviate } from '../../../base/index.ts';
import { S3Error } from '../errors.ts';

interface Condition {
  readonly operator: 'eq' | 'starts-with';
  /** In lower case. */
  readonly field: string;
  readonly value: string;
}

/** Inclusive. */
export interface SizeRange {
  readonly minBytes: number;
  readonly maxBytes: number;
}

export interface FormPolicy extends SizeRange {
  readonly expiresAtMs: number;
  readonly conditions: readonly Condition[];
}

export const ANY_SIZE: SizeRange = { minBytes: 0, maxBytes: Number.POSITIVE_INFINITY };

/** The fields that need no condition. A checksum can only make an upload fail. */
const UNCONDITIONAL = /^(awsaccesskeyid|policy|signature|x-amz-signature)$|^x-(ignore|amz-checksum)-/;

/** The limits of a form bound the size of `base64`, and no nested value is examined. */
export function parsePolicy(base64: string): FormPolicy {
  const { expiration, conditions: entries, ...others } = parseJson(Buffer.from(base64, 'base64').toString());
  const isTime = typeof expiration === 'string' && /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?Z$/.test(expiration);
  const expiresAtMs = isTime ? Date.parse(expiration) : Number.NaN;
  if (Number.isNaN(expiresAtMs)) throw invalid('needs "expiration" with a time such as 2030-01-31T12:00:00Z');
  if (!Array.isArray(entries)) throw invalid('needs "conditions" with a list');
  if (Object.keys(others).length > 0) throw invalid('must have only "expiration" and "conditions"');
  const parsed = entries.flatMap<Condition | SizeRange>(parseEntry);
  const ranges = parsed.filter((each) => 'minBytes' in each);
  return {
    expiresAtMs,
    conditions: parsed.filter((each) => 'field' in each),
    minBytes: Math.max(...ranges.map(({ minBytes }) => minBytes), ANY_SIZE.minBytes),
    maxBytes: Math.min(...ranges.map(({ maxBytes }) => maxBytes), ANY_SIZE.maxBytes),
  };
}

/** A policy may escape `$` and a vertical tab, which JSON may not. */
function parseJson(text: string): Record<string, unknown> {
  const json = text.replace(/\\./g, (escaped) => (escaped === '\\$' ? '$' : escaped === '\\v' ? '\\u000b' : escaped));
  try {
    const value: unknown = JSON.parse(json);
    if (isObject(value)) return value;
  } catch {
    // The error below covers this case.
  }
  throw invalid('must be a JSON object in base64');
}

function parseEntry(entry: unknown): Condition[] | SizeRange | Condition {
  if (isObject(entry) && Object.keys(entry).length > 0)
    return Object.entries(entry).map(([field, value]) => conditionOf('eq', field, value));
  if (!Array.isArray(entry) || entry.length !== 3 || typeof entry[0] !== 'string')
    throw invalid('has a condition that is neither {"FIELD": VALUE} nor a list of an operator and two operands');
  const [operator, first, second] = [entry[0].toLowerCase(), entry[1] as unknown, entry[2] as unknown];
  if (operator === 'content-length-range') return { minBytes: sizeOf(first), maxBytes: sizeOf(second) };
  if (operator !== 'eq' && operator !== 'starts-with')
    throw invalid('has an operator other than eq, starts-with and content-length-range');
  if (typeof first !== 'string' || !first.startsWith('$')) throw invalid(`needs "$FIELD" after "${operator}"`);
  return conditionOf(operator, first.slice(1), second);
}

function conditionOf(operator: Condition['operator'], field: string, value: unknown): Condition {
  if (typeof value !== 'string' && typeof value !== 'number')
    throw invalid(`needs a string in the condition on ${abbreviate(field, 64)}`);
  return { operator, field: field.toLowerCase(), value: String(value) };
}

function sizeOf(value: unknown): number {
  if ((typeof value === 'number' || typeof value === 'string') && /^\d{1,20}$/.test(String(value)))
    return Number(value);
  throw invalid('needs two numbers of bytes after "content-length-range"');
}

/** Throws unless the policy allows these fields now. `fields` must have the bucket of the request as `bucket`. */
export function enforcePolicy(policy: FormPolicy, fields: ReadonlyMap<string, string>, wallMs: number): void {
  const denied = (cause: string) => new S3Error('AccessDenied', `Invalid according to Policy: ${cause}`);
  if (wallMs > policy.expiresAtMs) throw denied('Policy expired.');
  for (const condition of policy.conditions) {
    const { operator, field, value } = condition;
    if (!isMet(condition, fields.get(field) ?? ''))
      throw denied(`Policy Condition failed: ${abbreviate(JSON.stringify([operator, `$${field}`, value]), 300)}`);
  }
  const covered = new Set(policy.conditions.map(({ field }) => field));
  const extra = [...fields.keys()].filter((field) => !covered.has(field) && !UNCONDITIONAL.test(field));
  if (extra.length > 0) throw denied(`Extra input fields: ${abbreviate(extra.join(', '), 300)}`);
}

function isMet({ operator, field, value }: Condition, actual: string): boolean {
  if (operator === 'eq') return actual === value;
  // A browser uses the last type of `image/png, text/html`.
  const items = field === 'content-type' ? actual.split(',').map((type) => type.trimStart()) : [actual];
  return items.every((item) => item.startsWith(value));
}

/** Passes the file through. Fails as soon as it is too long, and at its end if it is too short. */
export async function* withinRange(file: AsyncIterable<Uint8Array>, { minBytes, maxBytes }: SizeRange) {
  let bytes = 0;
  for await (const chunk of file) {
    bytes += chunk.byteLength;
    if (bytes > maxBytes) throw new S3Error('EntityTooLarge', `The policy allows a file of at most ${maxBytes} bytes.`);
    yield chunk;
  }
  if (bytes < minBytes) throw new S3Error('EntityTooSmall', `The policy needs a file of at least ${minBytes} bytes.`);
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const invalid = (problem: string) => new S3Error('InvalidPolicyDocument', `The policy of the form ${problem}.`);
