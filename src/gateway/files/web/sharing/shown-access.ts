/** What the share dialog shows: the entries that it edits, checked against the gateway's list of readers. */
import { describeCause, includesParty, type ReaderList } from '../../../../base/portable.ts';
import { Container } from '../../../../object-client/container.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { fetchOpenPathsBelow } from '../../../../object-client/reader-lists.ts';
import { indexReaders, withoutRemoved } from '../../../../object-client/share-listing.ts';
import { formatList } from '../../../web/format.ts';
import { ignoreRefusal } from '../errors.ts';
import type { Place } from '../places.ts';
import { type NamedShare, readAccess } from './access.ts';
import { describeDenials, describeOtherAccess, readReaders } from './other-access.ts';

const NAMESAKE = 'A folder has the same name as this file. The people that you add here also get that folder.';
const REFUSED = 'The bucket policy does not let you see who else has access.';

/** `stored` still has the entries of removed people, and a change must start from it. */
export async function readShownAccess(session: Session, place: Place) {
  const { account, bucket, name } = place;
  const stored = await readAccess(session, place);
  const [list, open, hasNamesake] = await Promise.all([
    readReaders(session, place).catch((error) => ignoreRefusal(error) ?? undefined),
    fetchOpenPathsBelow(session, { account, container: bucket, name: name.split('/')[0]! }),
    !name.endsWith('/') && new Container(session, account, bucket).hasObjects(`${name}/`),
  ]);
  const readersAt = indexReaders(open?.paths ?? []);
  const show = (share: NamedShare) => withoutRemoved(share, readersAt(bucket, share.name));
  const warnings = list === undefined ? [REFUSED] : [...describeOtherAccess(list), ...describeDenials(list)];
  return {
    stored,
    access: { ...stored, own: show(stored.own), parent: stored.parent && show(stored.parent) },
    list: list ?? null,
    warnings: hasNamesake ? [...warnings, NAMESAKE] : warnings,
  };
}

/** Returns a sentence if an entry that only reads has users who can write for another cause. */
export function describeWiderAccess(list: ReaderList | null, entry: string): string | null {
  const { readers = [] } = list ?? {};
  const own = readers.filter((reader) => reader.cause === 'share' && reader.entry === entry);
  const writers = readers.filter(({ rights }) => rights.includes('write'));
  if (own.some((reader) => writers.includes(reader))) return null;
  const wider = writers.filter((writer) => own.some((reader) => includesParty(writer, reader)));
  const causes = wider.map((writer) => {
    if (writer.cause !== 'share') return describeCause(writer);
    return writer.group ?? `the share with ${writer.kind === 'users' ? 'everyone' : writer.name}`;
  });
  const subject = own.length > 1 ? 'Some can' : 'Can';
  return causes.length === 0 ? null : `${subject} still edit through ${formatList([...new Set(causes)])}`;
}
