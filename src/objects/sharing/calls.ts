/** The calls about shares and public links. */

import type { ListedContainer, ListedObject, PackedList, Refused, StatResult } from '../calls.ts';
import type { Conditions } from '../core/conditions.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { ListQuery, Subdirectory } from '../core/listing.ts';
import type { CopiedChange } from '../core/records.ts';
import type { EndedRevocation } from './ended.ts';
import type { Reader, RequestedGrant } from './grants.ts';
import type { FolderMove, FolderProgress, FolderRefusal } from './moves.ts';
import type { SharedPath } from './paths.ts';

/** The most rows in one response of `sharedPaths`. */
export const PATHS_AT_ONCE = 100;

/** Part of each request that creates a link, a share or a temporary URL key. See `operations/access-fence.ts`. */
export interface AccessFence {
  /** The request is refused unless the account still has this `accessResetAtMs`, or with 0 none. */
  readonly afterResetAtMs?: number;
}

/** An absent field changes nothing. */
export interface SharingChange extends AccessFence, CopiedChange {
  /** Replaces the share. An empty list removes it, or leaves `.none` below another share or a folder link. */
  readonly grants?: readonly RequestedGrant[];
  /** An empty list gives the path the readers of the folders above. */
  readonly allowsExposure?: true;
  /** The caller also revokes below the path. Otherwise a change is refused if a path there keeps what it revokes. */
  readonly isPartOfRevocation?: true;
  /** The present entries of the path's own share must have this `formatGrants` text. */
  readonly expectedGrants?: string;
  /** A new public link in its stored form; see `republish` if the path has one. An empty one revokes the link. */
  readonly link?: string;
  /** The present link loses its expiry. */
  readonly clearsExpiry?: true;
}

export interface SharingState {
  /** The nearest share at or above the name. */
  readonly share: SharedPath | null;
  /** The public link of the name itself in its stored form. Empty if it has none, or an expired one. */
  readonly link: string;
  /** The links of the folders that reach the name, without the expired ones. */
  readonly folderLinks?: readonly string[];
  /** For an account or a container: one of its shares names the reader. */
  readonly namesReader: boolean;
}

/** The shares that name `reader`, or all if that is null. */
export interface ShareFilter {
  readonly reader: Reader | null;
  /** Only paths with a public link. For a reader there are none. */
  readonly linksOnly: boolean;
}

export interface ListedPath extends SharedPath {
  readonly object: ListedObject | null;
}

export interface Sharer {
  readonly name: string;
  readonly modifiedAtMs: number;
}

export interface ShareCalls {
  /** Like `look`, with `sharing`. */
  lookShared(request: {
    readonly account: string;
    readonly container: string | null;
    readonly name: string | null;
    readonly reader: Reader | null;
  }): Promise<StatResult>;
  /** The caller must compare the token with that of the object's path. */
  findLink(request: { readonly token: string }): Promise<ObjectKey | null>;
  /** Lists what the link of the folder `name` reaches. Returns null if the link has ended. */
  linkedObjects(request: ObjectKey & { readonly token: string; readonly query: ListQuery }): Promise<PackedList | null>;
  sharedPaths(
    request: ShareFilter & { readonly account: string; readonly container: string; readonly query: ListQuery },
  ): Promise<(ListedPath | Subdirectory)[]>;
  /** For a reader, the counts are zero, and the time is that of the reader's shares. */
  sharedContainers(
    request: ShareFilter & { readonly account: string; readonly query: ListQuery },
  ): Promise<(ListedContainer | Subdirectory)[]>;
  /** Examines a limited number of accounts after `marker`. `next` is the marker of the next page, or null. */
  sharers(request: {
    readonly reader: Reader;
    readonly marker: string;
  }): Promise<{ readonly sharers: readonly Sharer[]; readonly next: string | null }>;
  moveShares(request: FolderMove): Promise<FolderProgress | FolderRefusal>;
  changeSharing(request: ObjectKey & SharingChange & { readonly conditions: Conditions }): Promise<Refused | null>;
  /** `name` is that of a file, or a folder's prefix. */
  endShares(request: ObjectKey): Promise<number>;
  revokeEnded(request: ObjectKey & { readonly revocation: EndedRevocation }): Promise<null>;
  /**
   * Removes a user, or with null an account and all its users, from the shares and groups of one container or account.
   * Must be repeated until nothing is left.
   */
  revokeGrantee(request: { readonly account: string; readonly user: string | null }): Promise<{ isDone: boolean }>;
  /** Removes the shares and links of one container of the account. Must be repeated until nothing is left. */
  revokeShares(request: { readonly account: string }): Promise<{ isDone: boolean }>;
  /** Raises the account's `accessResetAtMs`. */
  markAccessReset(request: { readonly account: string }): Promise<null>;
  /** Removes the links of one container of the account. Returns their number, or null if the account has none. */
  revokeLinks(request: { readonly account: string }): Promise<number | null>;
  /** Examines one page of the account's objects or old versions, and returns those with a public ACL. */
  publicObjects(request: { readonly account: string; readonly isOld: boolean; readonly from: string | null }): Promise<{
    readonly paths: readonly string[];
    readonly next: string | null;
  }>;
}

/** `changeSharing` needs a receipt, and is not among them. */
export const REPEATABLE_SHARE_CALLS = [
  'lookShared',
  'findLink',
  'linkedObjects',
  'sharedPaths',
  'sharedContainers',
  'sharers',
  'moveShares',
  'endShares',
  'revokeEnded',
  'revokeGrantee',
  'revokeShares',
  'markAccessReset',
  'revokeLinks',
  'publicObjects',
] as const satisfies (keyof ShareCalls)[];
