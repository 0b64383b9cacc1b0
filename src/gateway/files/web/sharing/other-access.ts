/** The access that the share dialog cannot change. Without it, an item could seem more private than it is. */
import {
  describeAccess,
  describeCause,
  describeLimits,
  describeReader,
  type ListedReader,
  type ReaderList,
} from '../../../../base/portable.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { fetchReaders } from '../../../../object-client/reader-lists.ts';
import { formatList } from '../../../web/format.ts';
import type { Place } from '../places.ts';
import { labelText } from './labels.ts';

const MAX_NAMED = 10;

export const OLD_SERVER = 'The server is being upgraded, and cannot list everyone who has access yet.';

/** Returns null if the node is of version 0.7.0. */
export const readReaders = (session: Session, { account, bucket, name }: Place): Promise<ReaderList | null> =>
  fetchReaders(session, { account, container: bucket, name });

export const isBySharing = ({ cause }: ListedReader): boolean => cause === 'share' || cause === 'link';

/** A group stands for its members. */
export function nameReaders(readers: readonly ListedReader[]): string[] {
  const nameOf = (reader: ListedReader) =>
    reader.group === undefined ? describeReader(reader, labelText) : `the group ${reader.group}`;
  return [...new Set(readers.map(nameOf))];
}

/** Returns a sentence for each kind of access by an ACL of the bucket, its policy or a temporary URL. */
export function describeOtherAccess(list: ReaderList | null): string[] {
  if (list === null) return [OLD_SERVER];
  const others = list.readers.filter((reader) => !isBySharing(reader) && reader.cause !== 'object-acl');
  const alike = Map.groupBy(
    others,
    (reader) => describeCause(reader) + describeAccess(reader) + describeLimits(reader),
  );
  return Array.from(alike.values(), (readers) => {
    const [first, names] = [readers[0]!, formatList(nameReaders(readers), MAX_NAMED)];
    const clause = first.cause === 'temporary-url' ? `${names} can` : `${describeCause(first)} lets ${names}`;
    return `${clause[0]!.toUpperCase()}${clause.slice(1)} ${describeAccess(first)}${describeLimits(first)}.`;
  });
}

/** Describes the ACLs and the policy of a whole bucket. */
export async function readOtherAccess(session: Session, bucket: Omit<Place, 'name'>) {
  const list = await readReaders(session, { ...bucket, name: '' });
  const readers = list?.readers.filter(({ cause }) => cause !== 'temporary-url') ?? [];
  return { warnings: describeOtherAccess(list && { ...list, readers }) };
}

/** Returns a sentence for each way in which the bucket policy restricts the shares and links. */
export function describeDenials(list: ReaderList | null): string[] {
  const [denied = [], readers = []] = [list?.denied.filter(isBySharing), list?.readers.filter(isBySharing)];
  const isLimited = ({ limits = [] }: ListedReader) =>
    limits.some(({ kind }) => ['except', 'condition', 'names'].includes(kind));
  const say = (verb: string, each: readonly ListedReader[]) => {
    const names = new Set(each.map((reader) => describeReader(reader, labelText)));
    return names.size === 0 ? [] : `The bucket policy ${verb} ${formatList([...names], MAX_NAMED)}.`;
  };
  const isManifest = readers.some(({ limits }) => limits?.some(({ kind }) => kind === 'segments'));
  return [
    say('blocks', denied),
    say('restricts', readers.filter(isLimited)),
    isManifest ? 'This file was uploaded in segments. Only people who can read those too can download it.' : [],
  ].flat();
}
