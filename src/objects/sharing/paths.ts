/** Which share decides for a name: the nearest one at or above it, where only `/` separates the parts of a path. */
import type { ObjectRecord } from '../core/records.ts';
import { type Grant, NO_GRANT, SHARING_LIMITS } from './grants.ts';
import { isFolderLink } from './links.ts';

/** What a deletion has ended at a path. See `ended.ts`. */
export interface EndedAccess {
  readonly grants: readonly Grant[];
  /** The grants belong to no object whose delete marker has a higher number. */
  readonly grantsVersion: number;
  readonly link: string;
  readonly linkVersion: number;
  /** The account's `accessResetAtMs` when the link ended, or 0. The link does not return after a later reset. */
  readonly resetAtMs: number;
}

/** The share and the public link of one path. At least one of them, or `ended`, is present. */
export interface SharedPath {
  readonly name: string;
  /** Empty if the path has only a link. It then decides nothing. */
  readonly grants: readonly Grant[];
  /** The public link in its stored form (see `links.ts`), or empty. */
  readonly link: string;
  /** The path was shared while it had no object, or a folder marker. */
  readonly isFolder: boolean;
  /** The marker of this folder with a write share was deleted. Needs `completeRevocations`. */
  readonly hasLostMarker?: true;
  readonly ended?: EndedAccess;
}

/** Names from `from` up to `to`, exclusive, in byte order. */
export interface NameRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

export const isTooDeep = (name: string): boolean => name.replace(/\/$/, '').split('/').length > SHARING_LIMITS.depth;

/** Returns the paths whose share can apply to a name, nearest first. For `a/b` they are `a/b`, `a/` and `a`. */
export function pathsAbove(name: string): string[] {
  const paths = new Set<string>();
  let slash = name.indexOf('/');
  for (let depth = 0; slash !== -1 && depth < SHARING_LIMITS.depth; depth++) {
    if (slash > 0) paths.add(name.slice(0, slash));
    paths.add(name.slice(0, slash + 1));
    slash = name.indexOf('/', slash + 1);
  }
  return [...paths.add(name)].reverse();
}

export function nearestShare(name: string, find: (path: string) => SharedPath | null | undefined): SharedPath | null {
  for (const path of pathsAbove(name)) {
    const shared = find(path);
    if (shared && shared.grants.length > 0) return shared;
  }
  return null;
}

/** `a` and `a/` are the same folder. */
export const folderPrefix = (path: string): string => (path.endsWith('/') ? path : `${path}/`);

/** A share inside a folder hides its names from that folder's link, whomever it admits. */
export const hidesFromLink = (share: SharedPath | null, prefix: string): boolean =>
  share !== null && share.name.length > prefix.length && share.name.startsWith(prefix);

/** Returns the paths whose folder link reaches a name, nearest first. The links may have expired. */
export function linkedFoldersOf(name: string, find: (path: string) => SharedPath | null | undefined): SharedPath[] {
  return pathsAbove(name).flatMap((above) => {
    const [path, prefix] = [find(above), folderPrefix(above)];
    if (!path || !isFolderLink(path.link) || !name.startsWith(prefix)) return [];
    return hidesFromLink(nearestShare(name, find), prefix) ? [] : path;
  });
}

/** Returns the sorted ranges of the names that the link of a folder reaches. */
export function linkedRanges(paths: readonly SharedPath[], folder: string): NameRange[] {
  const root = { name: folderPrefix(folder), grants: [NO_GRANT], link: '', isFolder: true };
  return rangesOf([root, ...paths.filter((path) => hidesFromLink(path, root.name))], (share) => share === root);
}

/** Returns the sorted ranges of the names whose nearest share passes the test. */
export function rangesOf(paths: readonly SharedPath[], admits: (share: SharedPath) => boolean): NameRange[] {
  const byName = new Map(paths.map((path) => [path.name, path]));
  // The nearest share changes only at these names. `0` is the character after `/`.
  const boundsOf = (name: string) =>
    name.endsWith('/') ? [name, `${name.slice(0, -1)}0`] : [name, `${name}\0`, `${name}/`, `${name}0`];
  const bounds = [...new Set(paths.flatMap(({ name }) => boundsOf(name)))]
    .map((name) => ({ name, bytes: Buffer.from(name) }))
    .sort((a, b) => Buffer.compare(a.bytes, b.bytes));
  const ranges: { from: Uint8Array; to: Uint8Array }[] = [];
  for (const [place, { name, bytes }] of bounds.entries()) {
    const share = nearestShare(name, (path) => byName.get(path));
    if (share === null || !admits(share)) continue;
    const [last, to] = [ranges.at(-1), bounds[place + 1]!.bytes];
    if (last?.to === bytes) last.to = to;
    else ranges.push({ from: bytes, to });
  }
  return ranges;
}

/** An inbox that has never had a marker, such as one that version 0.7.0 has shared, outlives its files. */
export const isKeptInbox = ({ isFolder, grants, hasLostMarker }: SharedPath): boolean =>
  isFolder && !hasLostMarker && grants.some(({ access }) => access === 'write');

export const isFolderMarker = ({ contentType }: { readonly contentType: string }): boolean =>
  /^application\/(directory|folder|x-directory)\s*(;|$)/i.test(contentType);

export const isFile = (name: string, object: ObjectRecord | null): boolean =>
  object !== null && !name.endsWith('/') && !(object.size === 0 && isFolderMarker(object));
