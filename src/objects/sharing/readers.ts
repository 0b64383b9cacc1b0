/**
 * Decides whether a share hides a file, and records its share entries and links in the form that delete markers store.
 *
 * A file is hidden if the share that decides for its name excludes an entry or a link of a folder above it, or admits
 * no user of another account. An entry or link is new unless the file has it already, or the user has seen it at the
 * destination. A hidden file never takes the latter. See ADR 66.
 */
import { hash } from 'node:crypto';
import { accessOf, admitsUsers, EVERY_USER, type Grant, isReservation, NO_GRANT } from './grants.ts';
import { isFolderLink, parseLink } from './links.ts';
import { linkedFoldersOf, nearestShare, pathsAbove, type SharedPath } from './paths.ts';

/** Begins the description of the readers of a file that is not hidden. No digest contains it. */
const NOT_HIDDEN = '+';

/** A name, with the shared paths of its bucket. */
export interface Location {
  readonly account: string;
  readonly container: string;
  readonly name: string;
  readonly find: (path: string) => SharedPath | null | undefined;
}

export interface PathReader {
  /** The audience of a grant, or the token of a link. */
  readonly id: string;
  /** The shared path that admits the reader. */
  readonly path: string;
  /** Null for a link. */
  readonly grant: Grant | null;
}

interface Arrival {
  readonly to: Location;
  /** The result of `describeReaders` for the file. A new file has no readers. */
  readonly had?: string | undefined;
  /** The folder whose readers the user has seen. */
  readonly shown?: Location | undefined;
}

export function findNewReaders({ to, had = '', shown }: Arrival): PathReader[] {
  const known = shown === undefined || describesHidden(had) ? had : `${had},${describeReaders(shown)}`;
  // A reservation stands for the share that is about to arrive.
  return entriesAt(to)
    .filter(({ grant }) => grant === null || admitsUsers(grant) || isReservation(grant))
    .filter((reader) => !isRecorded(known, { id: reader.id, isLink: reader.grant === null }));
}

/** `readers` is a result of `describeReaders`. A group counts by its name, because its members can change. */
export const isRecorded = (readers: string, { id, isLink }: { id: string; isLink: boolean }): boolean =>
  readers.includes(digestOf(id)) || (!isLink && readers.includes(digestOf(EVERY_USER)));

/** Returns the empty text for a name without a share or link. Digests keep tokens out of plain backups. */
export function describeReaders(location: Location): string {
  const digests = entriesAt(location).map(({ id }) => digestOf(id));
  return digests.length === 0 || isHidden(location) ? digests.join() : NOT_HIDDEN + digests.join();
}

/** Returns the description of the readers that both descriptions have. */
export function commonReaders(one: string, other: string): string {
  const digestsOf = (readers: string) => readers.replace(NOT_HIDDEN, '').split(',');
  return digestsOf(one)
    .filter((digest) => digestsOf(other).includes(digest))
    .join();
}

/** Returns the marker of a file whose later readers are unknown. It may have been hidden from all that it had. */
export function withUnknownReaders<Marker extends { readonly readers?: string }>(marker: Marker): Marker {
  return marker.readers ? { ...marker, readers: digestOf(NO_GRANT.audience) } : marker;
}

export const describesHidden = (readers: string): boolean => readers !== '' && !readers.startsWith(NOT_HIDDEN);

export function isHidden(location: Location): boolean {
  const { account, name, find } = location;
  const share = nearestShare(name, find);
  if (share === null) return false;
  if (share.grants.every((grant) => !admitsUsers(grant) || grant.audience.split(':')[0] === account)) return true;
  const linked = linkedPathsAt(location).map((path) => path.name);
  return pathsAbove(share.name)
    .slice(1)
    .flatMap((above) => find(above) ?? [])
    .some((path) => addsReaders(path.grants, share.grants) || (isFolderLink(path.link) && !linked.includes(path.name)));
}

/** An account means its admins, so it does not cover an entry for one of its users, who may be a member. */
export const accessIn = (grants: readonly Grant[], audience: string) => accessOf(grants, [audience, EVERY_USER]);

export const addsReaders = (grants: readonly Grant[], to: readonly Grant[]): boolean =>
  grants.some((grant) => admitsUsers(grant) && accessIn(to, grant.audience) === null);

/** Expired links count too. */
export function linkedPathsAt({ name, find }: Location): SharedPath[] {
  const own = find(name);
  return [...linkedFoldersOf(name, find), ...(own?.link && !isFolderLink(own.link) ? [own] : [])];
}

/** Includes the entries that admit no user. */
function entriesAt(location: Location): PathReader[] {
  const share = nearestShare(location.name, location.find);
  return [
    ...(share?.grants ?? []).map((grant) => ({ id: grant.audience, path: share!.name, grant })),
    ...linkedPathsAt(location).map(({ name, link }) => ({
      id: parseLink(link)?.token ?? link,
      path: name,
      grant: null,
    })),
  ];
}

const digestOf = (id: string): string => hash('sha256', id, 'base64url').slice(0, 8);
