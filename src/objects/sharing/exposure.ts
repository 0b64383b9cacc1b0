/** The entries with which a move reserves the new path of a share, and keeps its old path closed. See ADR 57. */
import { hash } from 'node:crypto';
import { admitsUsers, type Grant, isReservation, NO_GRANT, RESERVED } from './grants.ts';
import { nearestShare, type SharedPath } from './paths.ts';
import { accessIn, addsReaders, type Location, linkedPathsAt } from './readers.ts';

/**
 * Stays at the old path of a moved or deleted share. Unlike a user's own `.none`, it yields to a share that moves or
 * returns there.
 */
export const VACATED: Grant = { ...NO_GRANT, audience: `${NO_GRANT.audience}:moved` };

/** One end of a move. */
export type MoveEnd = Location;

/** How the bucket policies differ between the two names. */
export interface PolicyChange {
  readonly addsAllow: boolean;
  readonly losesDeny: boolean;
}

/** Holds the new path of a share, and admits no user, until the objects have arrived. */
export function reservationFor(container: string, path: string): Grant {
  return { ...NO_GRANT, audience: RESERVED + hash('sha256', `${container}\0${path}`).slice(0, 32) };
}

export const hasGrant = (path: SharedPath | null | undefined, { audience }: Grant): boolean =>
  path?.grants.some((grant) => grant.audience === audience) ?? false;

/** Returns the entries that a user has set. */
export const ownGrants = (path: SharedPath | null | undefined): Grant[] =>
  (path?.grants ?? []).filter((grant) => !isReservation(grant) && grant.audience !== VACATED.audience);

const addsAccess = (grants: readonly Grant[], to: readonly Grant[]): boolean =>
  addsReaders(grants, to) ||
  grants.some((grant) => admitsUsers(grant) && grant.access === 'write' && accessIn(to, grant.audience) !== 'write');

export const isSameShare = (a: readonly Grant[], b: readonly Grant[]): boolean =>
  a.length > 0 && b.length > 0 && !addsAccess(a, b) && !addsAccess(b, a);

const grantsAt = ({ name, find }: MoveEnd) => nearestShare(name, find)?.grants ?? [];

/** Returns the entries that must stay at a path whose share leaves, for its old versions and late uploads. */
export function remainderOf(end: MoveEnd, grants: readonly Grant[]): Grant[] {
  const without = { ...end, find: (path: string) => (path === end.name ? null : end.find(path)) };
  const opens = addsAccess(grantsAt(without), grants) || linkedPathsAt(without).length > 0;
  return grants.length > 0 && opens ? [VACATED] : [];
}

/** Returns the path of `other` for which `path` is reserved, if the two names correspond below them. */
export function originOf(end: MoveEnd, path: string, other: MoveEnd): string | null {
  const [rest, reserved] = [end.name.slice(path.length), end.find(path)];
  if (!reserved?.grants.some(isReservation) || end.account !== other.account || !other.name.endsWith(rest)) return null;
  const origin = other.name.slice(0, other.name.length - rest.length);
  return hasGrant(reserved, reservationFor(other.container, origin)) ? origin : null;
}

/** Returns the end as it will be when the shares of `other` have arrived. `unknown` stands for those of other moves. */
export function settled<End extends MoveEnd>(end: End, other: MoveEnd, unknown: Grant): End {
  const find = (name: string) => {
    const path = end.find(name);
    if (!path?.grants.some(isReservation)) return path;
    const origin = originOf(end, name, other);
    if (origin === null) return { ...path, grants: [unknown] };
    const arriving = other.find(origin);
    return arriving ? withArrival(path, arriving) : path;
  };
  return { ...end, find };
}

export function withArrival(present: SharedPath, { grants, link, isFolder }: SharedPath): SharedPath {
  const kept = present.grants.filter((grant) => !isReservation(grant));
  if (grants.length === 0) return { ...present, grants: kept, link: link || present.link };
  return { ...present, grants, link: link || present.link, isFolder };
}

/** Whether a move would carry shares or links out of the reach of a Deny that limits them. */
export const escapesDeny = (from: MoveEnd, { losesDeny }: PolicyChange): boolean =>
  losesDeny && (grantsAt(from).some(admitsUsers) || linkedPathsAt(from).length > 0);
