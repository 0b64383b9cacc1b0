/** The rows of listings as XML. A page has a thousand, so each is one template instead of a tree. */

import { NOT_IN_XML } from '../../../base/index.ts';
import * as core from '../../../objects/index.ts';
import { S3Error } from '../errors.ts';
import { etagOf } from '../etags.ts';
import type { S3Classes } from '../storage-classes.ts';
import { isoSeconds, renderXml } from '../xml-output.ts';

/** Turns a key, or a part of one, into the text of an element. */
export type KeyEncoder = (key: string) => string;

const PLAIN = /^[\w./-]*$/;
/** Printable ASCII without `&`, `<` and `>`. */
const PLAIN_IN_XML = /^[ -%'-;=?-~]*$/;
const SPECIAL = new RegExp(`[&<>\\t\\n\\r]|${NOT_IN_XML.source}`, 'gu');
const AMBIGUOUS = new RegExp(`[%+]|${NOT_IN_XML.source}`, 'gu');
const ENTITIES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;' };

/**
 * As in S3, a character that XML forbids becomes a reference. A strict parser fails, and its client asks again with
 * `encoding-type=url`. A replacement character would name another object, and make the next page skip keys.
 */
const escapeKey: KeyEncoder = (key) =>
  PLAIN_IN_XML.test(key) ? key : key.replace(SPECIAL, (found) => ENTITIES[found] ?? `&#${found.codePointAt(0)};`);

const urlEncodeKey: KeyEncoder = (key) => (PLAIN.test(key) ? key : encodeURIComponent(key).replaceAll('%2F', '/'));

/** For the prefix of ListObjects, which some SDKs decode and boto3 does not. */
export const urlEncodeSparingly: KeyEncoder = (key) => escapeKey(key.replace(AMBIGUOUS, encodeURIComponent));

export function keyEncoder(encodingType: string | undefined): KeyEncoder {
  if (encodingType === undefined) return escapeKey;
  if (encodingType === 'url') return urlEncodeKey;
  throw new S3Error('InvalidArgument', 'encoding-type must be url.');
}

/** Renders the elements whose value is defined. */
export function renderKeys(keys: Readonly<Record<string, string | undefined>>, encode: KeyEncoder): string {
  return Object.entries(keys)
    .map(([name, key]) => (key === undefined ? '' : `<${name}>${encode(key)}</${name}>`))
    .join('');
}

/** `owner` is the account to show in each row. */
export function renderRows(
  rows: readonly (core.ListedObject | core.ListedVersion | core.Subdirectory)[],
  encode: KeyEncoder,
  owner: string | null,
  classes: S3Classes,
): string {
  const ownerXml = owner === null ? '' : renderXml({ Owner: { ID: owner, DisplayName: owner } });
  let [objects, prefixes] = ['', ''];
  // Neighbors are often from the same second.
  let [second, time] = [Number.NaN, ''];
  for (const row of rows) {
    if ('subdir' in row) {
      prefixes += `<CommonPrefixes><Prefix>${encode(row.subdir)}</Prefix></CommonPrefixes>`;
      continue;
    }
    if (Math.floor(row.modifiedAtMs / 1000) !== second) {
      second = Math.floor(row.modifiedAtMs / 1000);
      time = `</Key><LastModified>${isoSeconds(row.modifiedAtMs)}</LastModified>`;
    }
    const start = `<Key>${encode(row.name)}${time}`;
    const end = `${ownerXml}<StorageClass>${classes.get(row.class)}</StorageClass>`;
    const content = `<ETag>${etagOf(row)}</ETag><Size>${row.bytes}</Size>${end}`;
    if ('isLatest' in row) {
      const version = `${start}<VersionId>${core.idOf(row)}</VersionId><IsLatest>${row.isLatest}</IsLatest>`;
      objects += row.isMarker
        ? `<DeleteMarker>${version}${ownerXml}</DeleteMarker>`
        : `<Version>${version}${content}</Version>`;
    } else objects += `<Contents>${start}${content}</Contents>`;
  }
  return objects + prefixes;
}
