/** The XML form of lifecycle rules. An unknown element is refused: without it a rule might delete more. */
import { DAY_MS } from '../../base/index.ts';
import { type LifecycleFilter, type LifecycleRule, MAX_NAME_BYTES } from '../../objects/index.ts';
import { S3Error } from './errors.ts';
import { checkTags, MAX_OBJECT_TAGS, parseTag, renderTag } from './tags.ts';
import { notImplemented } from './unsupported.ts';
import { malformed, type XmlElement } from './xml-input.ts';
import { isoTime, type XmlTree } from './xml-output.ts';

const MAX_RULES = 1000;
const MAX_ID_LENGTH = 255;
/** About 2,700 years. A later expiry could not be written as an HTTP date. */
const MAX_DAYS = 1_000_000;
const MAX_KEPT_VERSIONS = 100;
const CONDITIONS = ['Prefix', 'Tag', 'ObjectSizeGreaterThan', 'ObjectSizeLessThan'];
const ACTIONS = ['Expiration', 'NoncurrentVersionExpiration', 'AbortIncompleteMultipartUpload'];
const TRANSITIONS = ['Transition', 'NoncurrentVersionTransition'];

const invalid = (message: string) => new S3Error('InvalidArgument', message);

/** `newId` names the rules that have no id. */
export function parseLifecycle(configuration: XmlElement, newId: () => string): LifecycleRule[] {
  const elements = configuration.only('Rule').children;
  if (elements.length === 0 || elements.length > MAX_RULES)
    throw malformed(`A lifecycle configuration must have 1 to ${MAX_RULES} rules.`);
  const rules = elements.map((element) => parseRule(element, newId));
  if (new Set(rules.map(({ id }) => id)).size < rules.length) throw invalid('Two rules have the same ID.');
  return rules;
}

function parseRule(rule: XmlElement, newId: () => string): LifecycleRule {
  rule.only('ID', 'Status', 'Prefix', 'Filter', ...ACTIONS, ...TRANSITIONS);
  const transitions = TRANSITIONS.flatMap((name) => rule.all(name));
  // An invalid request is reported before an unsupported one.
  for (const transition of transitions) dateOf(transition);
  if (transitions.length > 0) throw notImplemented('lifecycle transitions');
  const id = rule.textOf('ID') || newId();
  if (id.length > MAX_ID_LENGTH) throw invalid(`The ID of a rule must not exceed ${MAX_ID_LENGTH} characters.`);
  const status = rule.requiredText('Status');
  if (status !== 'Enabled' && status !== 'Disabled') throw malformed('Status must be Enabled or Disabled.');
  const [expiration, noncurrent, abort] = ACTIONS.map((name) => rule.optional(name));
  if (!expiration && !noncurrent && !abort) throw new S3Error('InvalidRequest', 'A rule must have an action.');
  const parsed: LifecycleRule = {
    id,
    isEnabled: status === 'Enabled',
    ...parseSelection(rule),
    ...(expiration && { expiration: parseExpiration(expiration) }),
    ...(noncurrent && { noncurrent: parseNoncurrent(noncurrent) }),
    ...(abort && { abortUploadDays: integerOf(abort.only('DaysAfterInitiation'), 'DaysAfterInitiation', 1, MAX_DAYS) }),
  };
  const { prefix: _prefix, ...others } = parsed.filter;
  if (Object.keys(others).length > 0 && (abort || parsed.expiration?.removesMarkers))
    throw new S3Error('InvalidRequest', 'A rule for delete markers or unfinished uploads can filter only by prefix.');
  return parsed;
}

function parseSelection(rule: XmlElement): Pick<LifecycleRule, 'filter' | 'hasBarePrefix'> {
  const filter = rule.optional('Filter');
  if (rule.optional('Prefix') !== undefined) {
    if (filter !== undefined) throw malformed('A rule must not have both Prefix and Filter.');
    return { filter: parseConditions(rule), hasBarePrefix: true };
  }
  if (filter === undefined) return { filter: {} };
  if (filter.only('And', ...CONDITIONS).children.length > 1)
    throw malformed('A Filter with several conditions must have them in And.');
  const and = filter.optional('And')?.only(...CONDITIONS);
  if (and?.children.length === 0)
    throw malformed('And must have a condition. To select every object, use an empty Filter.');
  return { filter: parseConditions(and ?? filter) };
}

function parseConditions(parent: XmlElement): LifecycleFilter {
  const prefix = parent.textOf('Prefix');
  if (Buffer.byteLength(prefix ?? '') > MAX_NAME_BYTES)
    throw invalid(`Prefix must not exceed ${MAX_NAME_BYTES} bytes.`);
  const tags = parent.all('Tag').map(parseTag);
  checkTags(tags, MAX_OBJECT_TAGS);
  const sizeOf = (name: string, least: number) =>
    parent.optional(name) && integerOf(parent, name, least, Number.MAX_SAFE_INTEGER);
  const largerThanBytes = sizeOf('ObjectSizeGreaterThan', 0);
  const smallerThanBytes = sizeOf('ObjectSizeLessThan', (largerThanBytes ?? 0) + 1);
  return {
    ...(prefix !== undefined && { prefix }),
    ...(tags.length > 0 && { tags }),
    ...(largerThanBytes !== undefined && { largerThanBytes }),
    ...(smallerThanBytes !== undefined && { smallerThanBytes }),
  };
}

function parseExpiration(expiration: XmlElement): NonNullable<LifecycleRule['expiration']> {
  const flag = expiration.only('Days', 'Date', 'ExpiredObjectDeleteMarker').textOf('ExpiredObjectDeleteMarker')?.trim();
  if (flag !== undefined && flag !== 'true' && flag !== 'false')
    throw malformed('ExpiredObjectDeleteMarker must be true or false.');
  const dateMs = dateOf(expiration);
  const days = expiration.optional('Days') && integerOf(expiration, 'Days', 1, MAX_DAYS);
  // Some clients add the flag as false to every rule.
  const count = [dateMs, days, flag === 'true' ? flag : undefined].filter((each) => each !== undefined).length;
  if (count > 1 || (count === 0 && flag === undefined))
    throw malformed('Expiration must have one of Days, Date and ExpiredObjectDeleteMarker.');
  return days !== undefined ? { days } : dateMs !== undefined ? { dateMs } : { removesMarkers: flag === 'true' };
}

function parseNoncurrent(action: XmlElement): NonNullable<LifecycleRule['noncurrent']> {
  const kept = action.only('NoncurrentDays', 'NewerNoncurrentVersions').optional('NewerNoncurrentVersions');
  return {
    days: integerOf(action, 'NoncurrentDays', 1, MAX_DAYS),
    ...(kept && { keptVersions: integerOf(action, kept.name, 1, MAX_KEPT_VERSIONS) }),
  };
}

function integerOf(parent: XmlElement, name: string, least: number, most: number): number {
  const text = parent.requiredText(name).trim();
  if (!/^-?\d{1,20}$/.test(text)) throw malformed(`${name} must be an integer.`);
  if (Number(text) < least || Number(text) > most) throw invalid(`${name} must be between ${least} and ${most}.`);
  return Math.abs(Number(text));
}

function dateOf(parent: XmlElement): number | undefined {
  const text = parent.textOf('Date')?.trim();
  if (text === undefined) return undefined;
  const day = /^(\d{4}-\d\d-\d\d)(T00:00:00(\.0{1,9})?(Z|\+00:00))?$/.exec(text)?.[1];
  const ms = Date.parse(day ?? '');
  // `Date.parse` takes February 30 for a day in March.
  if (ms % DAY_MS !== 0 || !isoTime(ms).startsWith(day!))
    throw invalid('Date must be a midnight UTC, such as 2030-01-31T00:00:00Z.');
  return ms;
}

export const renderLifecycle = (rules: readonly LifecycleRule[]): XmlTree => ({ Rule: rules.map(renderRule) });

function renderRule(rule: LifecycleRule): XmlTree {
  const { id, isEnabled, filter, hasBarePrefix, expiration, noncurrent, abortUploadDays } = rule;
  return {
    ID: id,
    ...(hasBarePrefix ? { Prefix: filter.prefix } : { Filter: renderFilter(filter) }),
    Status: isEnabled ? 'Enabled' : 'Disabled',
    Expiration: expiration && {
      Days: expiration.days,
      Date: expiration.dateMs === undefined ? undefined : isoTime(expiration.dateMs),
      ExpiredObjectDeleteMarker: expiration.removesMarkers,
    },
    NoncurrentVersionExpiration: noncurrent && {
      NoncurrentDays: noncurrent.days,
      NewerNoncurrentVersions: noncurrent.keptVersions,
    },
    AbortIncompleteMultipartUpload:
      abortUploadDays === undefined ? undefined : { DaysAfterInitiation: abortUploadDays },
  };
}

function renderFilter({ prefix, tags = [], largerThanBytes, smallerThanBytes }: LifecycleFilter): XmlTree {
  const conditions = {
    Prefix: prefix,
    Tag: tags.map(renderTag),
    ObjectSizeGreaterThan: largerThanBytes,
    ObjectSizeLessThan: smallerThanBytes,
  };
  const count = Object.values(conditions)
    .flat()
    .filter((each) => each !== undefined).length;
  return count > 1 ? { And: conditions } : conditions;
}
