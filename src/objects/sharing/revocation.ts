/**
 * Decides what a revocation or a hiding does to the shares and links at and below a path.
 *
 * The nearest share decides, so access that a folder loses must also leave each share inside it. Invariant: no change
 * gives an object a reader. A share that loses its last entry therefore becomes `.none` below another share or a link.
 */
import type { Headers } from '../core/records.ts';
import type { SharingChange } from './calls.ts';
import {
  type Access,
  accessOf,
  admitsUsers,
  audienceOf,
  EVERY_USER,
  GROUP_HEADER,
  type Grant,
  groupsOf,
  NO_GRANT,
} from './grants.ts';
import { folderPrefix, linkedFoldersOf, nearestShare, pathsAbove, type SharedPath } from './paths.ts';

/** A name, with the shared paths of its bucket. */
export interface SharedName {
  readonly name: string;
  readonly find: (path: string) => SharedPath | null | undefined;
}

/** The lists have audiences. An account includes its users, and read access includes write access. */
export interface Revocation {
  readonly read: readonly string[] | 'all';
  readonly write: readonly string[];
  readonly endsLinks: boolean;
  /** The access that the request leaves, or grants, at the path. It also stays below. */
  readonly kept: readonly Grant[];
  /** No ACL or policy may open the path. */
  readonly hides: boolean;
}

export const revokesAny = ({ read, write, endsLinks, hides }: Revocation): boolean =>
  read.length + write.length > 0 || endsLinks || hides;

const isHiding = (grants: readonly Grant[]): boolean => grants.length > 0 && !grants.some(admitsUsers);

/** Both spellings of a folder count as its own path. */
export const isWithin = (path: string, folder: string): boolean => `${path}/`.startsWith(folderPrefix(folder));

const shareAbove = ({ name, find }: SharedName) => nearestShare(name, (path) => (path === name ? null : find(path)));

/** Whether a share or a folder link would reach the path if it had no share of its own. */
export function isOpenFromAbove(target: SharedName): boolean {
  const { name, find } = target;
  const linked = linkedFoldersOf(name, (path) => (path === name ? null : find(path)));
  return shareAbove(target) !== null || linked.some((path) => folderPrefix(path.name) !== folderPrefix(name));
}

/** Returns the entries that the path has after a change to `grants`. */
export function keepHidden(target: SharedName, grants: readonly Grant[]): readonly Grant[] {
  const before = target.find(target.name)?.grants ?? [];
  if (grants.length > 0 || before.length === 0 || !isOpenFromAbove(target)) return grants;
  return isHiding(before) ? before : [NO_GRANT];
}

/** Returns the access that `grants` give to every user of the audience. `headers` are those of the sharing account. */
export function accessOfAudience(grants: readonly Grant[], audience: string, headers: Headers): Access | null {
  return accessOf(grants, [audience, EVERY_USER, ...groupsWith((member) => member === audience, headers)]);
}

/** Returns the audiences of the groups that have such a member. */
export const groupsWith = (matches: (member: string) => boolean, headers: Headers): string[] =>
  groupsOf(headers)
    .map(([header]) => `@${header.slice(GROUP_HEADER.length)}`)
    .filter((group) => expandGroup(group, headers).some(matches));

/** Returns the audiences of a group's members, or any other audience itself. */
export const expandGroup = (audience: string, headers: Headers): string[] =>
  audience.startsWith('@') ? (headers[GROUP_HEADER + audience.slice(1)]?.split(',').map(audienceOf) ?? []) : [audience];

/**
 * Returns what the path loses if its share is replaced by `grants`. A first share with users is a grant, and revokes
 * nothing. A hiding revokes the entries of all shares above.
 */
export function revocationByChange(
  target: SharedName,
  grants: readonly Grant[] | undefined,
  { link, allowsExposure }: SharingChange,
  headers: Headers,
): Revocation {
  const hides = grants !== undefined && isHiding(grants);
  const kept = grants?.length === 0 && allowsExposure ? (shareAbove(target)?.grants ?? []) : (grants ?? []);
  const paths = grants === undefined ? [] : hides ? pathsAbove(target.name) : [target.name];
  const before = paths.flatMap((path) => target.find(path)?.grants.filter(admitsUsers) ?? []);
  const lost = (isLost: (had: Access, left: Access | null) => boolean) =>
    before.flatMap(({ access, audience }) =>
      isLost(access, accessOfAudience(kept, audience, headers)) ? audience : [],
    );
  return {
    read: lost((_, left) => left === null),
    write: lost((had, left) => had === 'write' && left !== 'write'),
    endsLinks: link === '',
    kept,
    hides,
  };
}

/** Returns all meanings of an entry, because a revocation must not miss the intended one. */
export function audiencesNamedBy(entry: string, account: string): string[] {
  const audience = audienceOf(entry);
  const [first, own = audience === entry ? first : undefined] = audience.split(':');
  if (own === undefined || (audience.includes(':') && first !== account)) return [audience];
  return [...new Set([audience, `${account}:${own}`, `@${own.toLowerCase()}`])];
}

export const isAmong = (audience: string, revoked: readonly string[]): boolean =>
  revoked.some((each) => audience === each || audience.startsWith(`${each}:`));

/** Returns the same list if nothing is revoked. An entry that also admits other users stays. */
export function withoutRevoked(grants: readonly Grant[], revocation: Revocation, headers: Headers): readonly Grant[] {
  const { read, write, kept } = revocation;
  const rest = grants.flatMap((grant): Grant | Grant[] => {
    if (!admitsUsers(grant)) return grant;
    const left = accessOfAudience(kept, grant.audience, headers);
    if (left === null && (read === 'all' || isAmong(grant.audience, read))) return [];
    if (grant.access === 'read' || left === 'write' || !isAmong(grant.audience, write)) return grant;
    return left === null ? [] : { ...grant, access: 'read' };
  });
  return rest.length === grants.length && rest.every((grant, index) => grant === grants[index]) ? grants : rest;
}

export const givesRevoked = ({ grants, link }: SharedPath, revocation: Revocation, headers: Headers): boolean =>
  (revocation.endsLinks && link !== '') || withoutRevoked(grants, revocation, headers) !== grants;
