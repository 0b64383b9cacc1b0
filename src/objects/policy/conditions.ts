/** The `Condition` element of a statement. */
import { BlockList, isIP } from 'node:net';
import { InvalidPolicy, type Json, listOf, membersOf, quote, stringsOf } from './document.ts';
import { type BucketPermission, PERMISSIONS } from './permissions.ts';
import type { Matcher } from './wildcards.ts';

const KEY_TYPES = {
  'aws:Referer': 'string',
  'aws:SecureTransport': 'boolean',
  'aws:SourceIp': 'address',
  'aws:UserAgent': 'string',
  's3:delimiter': 'string',
  's3:prefix': 'string',
  's3:x-amz-acl': 'string',
  's3:x-amz-copy-source': 'string',
  's3:x-amz-metadata-directive': 'string',
  's3:x-amz-server-side-encryption': 'string',
} as const;

export const TAG_KEY = 's3:ExistingObjectTag/';

export type ConditionKey = keyof typeof KEY_TYPES | `${typeof TAG_KEY}${string}`;

/**
 * Returns the value of a condition key for one request, or undefined if the request has none. Null means that the
 * request continues another one, which has met the conditions on this key.
 */
export type ConditionValues = (key: ConditionKey) => string | undefined | null;

export interface Condition {
  readonly key: ConditionKey;
  readonly isMet: (value: string | undefined) => boolean;
  /** Whether only clients from a private or small network meet it. */
  readonly limitsNetwork: boolean;
}

/** The rest of a value is not compared. No name is this long, and a client chooses its other headers freely anyway. */
const MAX_VALUE_LENGTH = 2048;
/** A range with a shorter prefix counts as public, as in S3. */
const MIN_PRIVATE_BITS = { ipv4: 8, ipv6: 32 };
const OPERATOR = /^(?:String(Not)?(Equals|EqualsIgnoreCase|Like)|(Not)?(IpAddress)|(Bool))(IfExists)?$/;

/** A listing without such a parameter has the empty value, so that `StringEquals` with "" matches it. */
const isListingKey = (key: ConditionKey) => key === 's3:prefix' || key === 's3:delimiter';

/** Whether a request that needs the permission can have a value for the key. */
export function isKeyOf(key: ConditionKey, permission: BucketPermission): boolean {
  if (isListingKey(key)) return permission.startsWith('s3:ListBucket');
  if (key === 's3:x-amz-acl') return permission.startsWith('s3:Put');
  if (key === 's3:x-amz-server-side-encryption') return permission === 's3:PutObject';
  return key.startsWith('aws:') || PERMISSIONS[permission].level === 'object';
}

/** All conditions of a statement must be met. One value of a condition must match, or none if it is negated. */
export function parseConditions(block: Json, compile: (pattern: string) => Matcher, isDeny: boolean): Condition[] {
  return [...membersOf(block, 'Condition')].flatMap(([operator, keys]) =>
    [...membersOf(keys, `The condition ${quote(operator)}`)].map(([key, values]) =>
      parseCondition(operator, parseKey(key), values, compile, isDeny),
    ),
  );
}

/** Condition keys ignore case, except in the name of a tag. */
function parseKey(given: string): ConditionKey {
  const lower = given.toLowerCase();
  if (lower.startsWith(TAG_KEY.toLowerCase()) && given.length > TAG_KEY.length)
    return `${TAG_KEY}${given.slice(TAG_KEY.length)}`;
  const key = (Object.keys(KEY_TYPES) as ConditionKey[]).find((known) => known.toLowerCase() === lower);
  if (key === undefined) throw new InvalidPolicy(`The condition key ${quote(given)} is not supported.`);
  return key;
}

function parseCondition(
  operator: string,
  key: ConditionKey,
  given: Json,
  compile: (pattern: string) => Matcher,
  isDeny: boolean,
) {
  const isAbsent = (value: string | undefined) => value === undefined || (value === '' && isListingKey(key));
  const element = `The condition on ${quote(key)}`;
  // An unknown address meets the condition of every Deny and of no Allow, whatever the operator.
  const isUnknown = (value: string | undefined) => key === 'aws:SourceIp' && value !== undefined && isIP(value) === 0;
  if (operator === 'Null') {
    const wanted = booleansOf(given, element);
    const isMet = (value: string | undefined) => (isUnknown(value) ? isDeny : wanted.includes(String(isAbsent(value))));
    return { key, isMet, limitsNetwork: false };
  }
  const [known, notString, comparison, notAddress, address, , ifExists] = OPERATOR.exec(operator) ?? [];
  if (known === undefined) throw new InvalidPolicy(`The condition operator ${quote(operator)} is not supported.`);
  const type = comparison ? 'string' : address ? 'address' : 'boolean';
  if (type !== (KEY_TYPES[key as keyof typeof KEY_TYPES] ?? 'string'))
    throw new InvalidPolicy(`The condition operator ${operator} does not apply to ${quote(key)}.`);
  const texts = type === 'boolean' ? booleansOf(given, element) : stringsOf(given, element);
  const ranges = type === 'address' ? texts.map(parseRange) : null;
  const matches = ranges === null ? textMatcher(comparison, texts, compile) : addressMatcher(ranges);
  const isNegated = (notString ?? notAddress) !== undefined;
  const isMetIfAbsent = isNegated || ifExists !== undefined;
  return {
    key,
    isMet(value: string | undefined) {
      if (isUnknown(value)) return isDeny;
      // The listing without a prefix has all keys, so `IfExists` can deny it but does not allow it.
      if (isDeny && ifExists !== undefined && !isNegated && isAbsent(value)) return true;
      return value === undefined ? isMetIfAbsent : matches(value.slice(0, MAX_VALUE_LENGTH)) !== isNegated;
    },
    limitsNetwork: !isMetIfAbsent && ranges?.every(({ bits, family }) => bits >= MIN_PRIVATE_BITS[family]) === true,
  };
}

function booleansOf(given: Json, element: string): string[] {
  return listOf(given, element).map((each) => {
    const text = typeof each === 'object' ? '' : String(each).toLowerCase();
    if (text !== 'true' && text !== 'false') throw new InvalidPolicy(`${element} must be true or false.`);
    return text;
  });
}

function textMatcher(comparison: string | undefined, texts: string[], compile: (pattern: string) => Matcher): Matcher {
  if (comparison === 'Like') {
    const patterns = texts.map((text) => compile(text));
    return (value) => patterns.some((matches) => matches(value));
  }
  const normalize = (text: string) => (comparison === 'EqualsIgnoreCase' ? text.toLowerCase() : text);
  const wanted = new Set(texts.map(normalize));
  return (value) => wanted.has(normalize(value));
}

const familyOf = (address: string) => (address.includes(':') ? 'ipv6' : 'ipv4');

function parseRange(range: string) {
  const [, network = '', length] = /^([\da-f:.]+)(?:\/(\d{1,3}))?$/i.exec(range) ?? [];
  const family = familyOf(network);
  const maxBits = family === 'ipv4' ? 32 : 128;
  const bits = Number(length ?? maxBits);
  if (isIP(network) === 0 || bits > maxBits)
    throw new InvalidPolicy(`${quote(range)} is neither an IP address nor a CIDR range.`);
  return { network, bits, family } as const;
}

/** `BlockList` would match an IPv4 address against an IPv6 range such as `::/0`, so each family has its own list. */
function addressMatcher(ranges: readonly ReturnType<typeof parseRange>[]): Matcher {
  const lists = { ipv4: new BlockList(), ipv6: new BlockList() };
  for (const { network, bits, family } of ranges) lists[family].addSubnet(network, bits, family);
  return (value) => {
    const address = value.replace(/^::ffff:(?=\d+\.)/i, '');
    return isIP(address) !== 0 && lists[familyOf(address)].check(address, familyOf(address));
  };
}
