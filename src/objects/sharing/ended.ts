/**
 * The grants and the link that a deletion has ended, and that a restore from the trash can return. They admit no user,
 * and appear in no listing and no backup.
 */
import { admitsUsers, audienceOf, type Grant } from './grants.ts';
import type { EndedAccess, SharedPath } from './paths.ts';

const NOTHING_ENDED: EndedAccess = { grants: [], grantsVersion: 0, link: '', linkVersion: 0, resetAtMs: 0 };

/** What a user has revoked. An account includes its users, and read access includes write access. */
export interface EndedRevocation {
  readonly read: readonly string[] | 'all';
  readonly write: readonly string[];
  readonly endsLinks: boolean;
}

export const isLive = ({ grants, link }: SharedPath): boolean => grants.length > 0 || link !== '';

export function withoutEnded({ ended: _, ...path }: SharedPath): SharedPath {
  return path;
}

export function withEnded(path: SharedPath, change: Partial<EndedAccess>): SharedPath {
  const ended = { ...NOTHING_ENDED, ...path.ended, ...change };
  return ended.grants.length === 0 && ended.link === '' ? withoutEnded(path) : { ...path, ended };
}

/** Returns the path as it was before the deletion. */
export function beforeDeletion(path: SharedPath): SharedPath {
  const { grants, link } = path.ended ?? NOTHING_ENDED;
  return { ...path, grants: grants.length > 0 ? grants : path.grants, link: path.link || link };
}

export function isRevoked(grant: Grant, { read, write }: EndedRevocation): boolean {
  if (!admitsUsers(grant)) return false;
  const own = `${audienceOf(grant.text)}:`.toLowerCase();
  const matches = (entry: string) => own.startsWith(`${audienceOf(entry)}:`.toLowerCase());
  return read === 'all' || read.some(matches) || (grant.access === 'write' && write.some(matches));
}
