/** The words for a list of readers, so that the CLI, the files page and the gateway's errors agree. */
import type { ListedReader, Party, ReaderCause, ReaderLimit, ReaderRight } from './reader-lists.ts';

const RIGHTS: Readonly<Record<ReaderRight, string>> = {
  read: 'read',
  versions: 'read old versions',
  list: 'list',
  write: 'write',
  delete: 'delete',
  other: 'use other S3 actions',
};

const CAUSES: Readonly<Record<ReaderCause, string>> = {
  share: 'a share',
  link: 'a public link',
  'swift-acl': "the bucket's Swift ACL",
  'bucket-acl': "the bucket's S3 ACL",
  'object-acl': "the object's S3 ACL",
  policy: 'the bucket policy',
  'temporary-url': 'a temporary URL key',
};

/** `label` turns ACCOUNT or ACCOUNT:USER into the name to show. */
export function describeReader({ kind, name }: Party, label = (sharingName: string) => sharingName): string {
  if (kind === 'user') return label(name);
  if (kind === 'account' || kind === 'admins')
    return `${kind === 'admins' ? 'the admins' : 'all users'} of ${label(name)}`;
  if (kind === 'user-name') return `every user called ${name}`;
  if (kind === 'link') return 'anyone with the link';
  if (kind === 'temporary-url') return 'anyone with a temporary URL';
  return kind === 'users' ? 'everyone with an account' : 'anyone';
}

export const describeCause = ({ cause, group }: Pick<ListedReader, 'cause' | 'group'>): string =>
  group === undefined ? CAUSES[cause] : `a share with the group ${group}`;

/** Returns "read, write and delete". */
export const describeAccess = ({ rights }: Pick<ListedReader, 'rights'>): string =>
  rights
    .map((right) => RIGHTS[right])
    .join(', ')
    .replace(/, (?!.*,)/, ' and ');

/** Returns the empty text, or the limits in parentheses after a space. */
export function describeLimits({ limits = [] }: Pick<ListedReader, 'limits'>): string {
  const texts = limits.map(
    (limit) => describeLimit(limit) + (limit.principals ? ` for ${limit.principals.join(', ')}` : ''),
  );
  return texts.length === 0 ? '' : ` (${[...new Set(texts)].join('; ')})`;
}

function describeLimit(limit: ReaderLimit): string {
  if (limit.kind === 'except') return `except ${limit.names.join(', ')}`;
  if (limit.kind === 'condition') return `depending on ${limit.keys.join(', ')}`;
  if (limit.kind === 'names') return `${limit.effect === 'Allow' ? 'only' : 'except'} ${limit.patterns.join(', ')}`;
  if (limit.kind === 'suspended') return 'suspended for now';
  if (limit.kind === 'segments') return 'only with access to its segments';
  return limit.kind === 'referrer' ? `with the referrer ${limit.host}` : 'once the move has finished';
}

/** Returns a clause for each kind of access, such as "lab:erin, the admins of partner can read". */
export function describeReaders(readers: readonly ListedReader[]): string[] {
  const alike = Map.groupBy(readers, (reader) => describeAccess(reader) + describeLimits(reader));
  const nameOf = (reader: ListedReader) => (reader.group ? `the group ${reader.group}` : describeReader(reader));
  return Array.from(alike, ([access, each]) => `${[...new Set(each.map(nameOf))].join(', ')} can ${access}`);
}
