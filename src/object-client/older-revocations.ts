/** A revocation at a gateway of version 0.7.0, which changes only one path in each request, and guards nothing. */
import { Container } from './container.ts';
import { ignoreCodes } from './failures.ts';
import { type Group, keyOfGrantee, listGroups, retryUnmet } from './groups.ts';
import { listPages, type Session } from './protocol.ts';
import { fetchReaders } from './reader-lists.ts';
import { revokeEnded } from './readers.ts';
import type { Revocation } from './revocations.ts';
import {
  NO_USER,
  type Path,
  postShare,
  remainingAccessError,
  type Share,
  type ShareRow,
  shareOf,
  sharingHeader,
} from './share-requests.ts';

type NamedShare = Share & { readonly name: string };

const isWithin = (name: string, folder: string) => `${name}/`.startsWith(folder.replace(/\/?$/, '/'));
const isEntryOf = (entry: string, wider: string) => `${keyOfGrantee(entry)}:`.startsWith(`${keyOfGrantee(wider)}:`);
const entriesOf = ({ read, write }: Share) => [...read, ...write];

export async function revokeOnOlderNode(session: Session, path: Path, named: Revocation): Promise<string[]> {
  const { account, container } = path;
  const meaningsOf = (entry: string) =>
    /^[\w-][\w.-]*$/.test(entry) ? [entry, `${account}:${entry}`, `${account}:${entry.toLowerCase()}`] : [entry];
  const read = named.read === 'all' ? named.read : named.read.flatMap(meaningsOf);
  const revocation = { ...named, read, write: named.write.flatMap(meaningsOf) };
  const opens = read !== 'all' && read.includes(NO_USER);
  await revokeEnded(new Container(session, account, container), path.name, revocation);
  const removed: string[] = [];
  await retryUnmet(async () => {
    const shares = await listAround(session, path);
    for (const share of shares.filter(({ name }) => isWithin(name, path.name)).reverse()) {
      const ended = selectEntries(share, revocation, isEntryOf);
      const isOpened = opens && isWithin(path.name, share.name);
      if (isOpened && share.read.includes(NO_USER)) ended.read.push(NO_USER);
      const rest = (right: 'read' | 'write') => share[right].filter((entry) => !ended[right].includes(entry));
      const isOpenAbove = shares.some(({ name }) => name.length < share.name.length && isWithin(share.name, name));
      const staysHidden = rest('read').length + rest('write').length === 0 && isOpenAbove && !isOpened;
      const headers = {
        ...(entriesOf(ended).length > 0 && sharingHeader(staysHidden ? [NO_USER] : rest('read'), rest('write'))),
        ...(named.links && share.publicUrl !== null && { 'x-object-public': 'false' }),
      };
      await postShare(session, { path: { ...path, name: share.name }, headers, expected: share });
      removed.push(...entriesOf(ended));
    }
  });
  // No listing shows the public ACL of an object.
  if (named.links) await postShare(session, { path, headers: { 'x-object-public': 'false' } });
  const remaining = findRemaining(
    path,
    await listAround(session, path),
    await listGroups(session, account),
    revocation,
  );
  if (remaining.length > 0) throw remainingAccessError(path, remaining);
  const isUnmatched = (entry: string) => !removed.some((each) => meaningsOf(entry).some((own) => isEntryOf(each, own)));
  return [...(named.read === 'all' ? [] : named.read), ...named.write].filter(isUnmatched);
}

/** Follows the request that hides a path. A newer gateway has taken the outer entries from the inner shares itself. */
export async function completeHiding(session: Session, path: Path): Promise<void> {
  if ((await fetchReaders(session, path).catch(ignoreCodes('forbidden'))) !== null) return;
  const above = (await listAround(session, path)).filter(({ name }) => isWithin(path.name, name));
  const read = above.flatMap(entriesOf).filter((entry) => entry !== NO_USER);
  if (read.length > 0) await revokeOnOlderNode(session, path, { read, write: [], links: false });
}

/** In key order, in which a path precedes those below it. */
async function listAround(session: Session, path: Path): Promise<NamedShare[]> {
  const shares: NamedShare[] = [];
  const query = { shared: '', prefix: path.name.split('/')[0]! };
  for await (const { rows } of listPages<ShareRow>(session, path, [path.account, path.container], query))
    shares.push(...rows.map((row) => ({ ...shareOf({ ...path, name: row.name }, row), name: row.name })));
  return shares;
}

/** Returns the share with only the entries that match a revoked one. */
function selectEntries(share: Share, { read, write }: Revocation, matches: (entry: string, other: string) => boolean) {
  const select = (entries: readonly string[], more: readonly string[]) =>
    entries.filter(
      (entry) => entry !== NO_USER && (read === 'all' || [...read, ...more].some((each) => matches(entry, each))),
    );
  return { ...share, read: select(share.read, []), write: select(share.write, write) };
}

/** Describes the shares and links that still give the access. ACLs and policies are not examined. */
function findRemaining(path: Path, shares: readonly NamedShare[], groups: readonly Group[], revocation: Revocation) {
  const withMembers = (entry: string) => [
    entry,
    ...(groups.find(({ name }) => `${path.account}:${name}` === keyOfGrantee(entry))?.members ?? []),
  ];
  const overlaps = (entry: string, revoked: string) =>
    revoked !== NO_USER &&
    (entry === '*' ||
      withMembers(entry).some((a) => withMembers(revoked).some((b) => isEntryOf(a, b) || isEntryOf(b, a))));
  const above = shares.filter(({ name }) => isWithin(path.name, name));
  const nearest = above.findLastIndex((share) => entriesOf(share).length > 0);
  const inner = shares.filter(({ name }) => isWithin(name, path.name));
  return [...new Set([...above.slice(Math.max(nearest, 0)), ...inner])].flatMap((share) => {
    const link = revocation.links && share.isFolderLink ? ['anyone with the link'] : [];
    const readers = [...entriesOf(selectEntries(share, revocation, overlaps)), ...link];
    return readers.map((reader) => `${reader} still has access to ${JSON.stringify(share.name)}.`);
  });
}
