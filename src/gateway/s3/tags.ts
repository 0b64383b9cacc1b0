/** Tag sets, as objects, buckets and lifecycle rules have them. */
import type { Tag } from '../../objects/index.ts';
import { S3Error } from './errors.ts';
import type { XmlElement } from './xml-input.ts';
import type { XmlTree } from './xml-output.ts';

export const MAX_OBJECT_TAGS = 10;
/** In UTF-16 code units, as S3 counts them. */
const MAX_KEY_LENGTH = 128;
const MAX_VALUE_LENGTH = 256;

/** Parses a `Tagging` element. The result is sorted by key. */
export function parseTagging(tagging: XmlElement, maxTags: number): Tag[] {
  return parseTagSet(tagging.only('TagSet').required('TagSet'), maxTags);
}

export function parseTagSet(tagSet: XmlElement, maxTags: number): Tag[] {
  return checkTags(tagSet.only('Tag').children.map(parseTag), maxTags);
}

export function parseTag(tag: XmlElement): Tag {
  return { key: tag.only('Key', 'Value').requiredText('Key'), value: tag.requiredText('Value') };
}

/** Parses `x-amz-tagging`, which has the syntax of a query. It may be empty. */
export function parseTagHeader(text: string): Tag[] {
  return checkTags(
    Array.from(new URLSearchParams(`&${text}`), ([key, value]) => ({ key, value })),
    MAX_OBJECT_TAGS,
  );
}

export const renderTag = ({ key, value }: Tag): XmlTree => ({ Key: key, Value: value });

export const renderTagging = (tags: readonly Tag[]): XmlTree => ({ TagSet: { Tag: tags.map(renderTag) } });

export function checkTags(tags: readonly Tag[], maxTags: number): Tag[] {
  const invalid = (message: string) => new S3Error('InvalidTag', message);
  if (tags.length > maxTags) throw invalid(`There must not be more than ${maxTags} tags.`);
  if (new Set(tags.map(({ key }) => key)).size < tags.length) throw invalid('Two tags have the same key.');
  for (const { key, value } of tags) {
    if (key === '' || key.length > MAX_KEY_LENGTH)
      throw invalid(`The key of a tag must have 1 to ${MAX_KEY_LENGTH} characters.`);
    if (value.length > MAX_VALUE_LENGTH)
      throw invalid(`The value of a tag must not have more than ${MAX_VALUE_LENGTH} characters.`);
    if (/[\p{Cc}\ufffd-\uffff]/u.test(key + value)) throw invalid('A tag must be UTF-8 without control characters.');
  }
  return tags.toSorted((a, b) => (a.key < b.key ? -1 : 1));
}
