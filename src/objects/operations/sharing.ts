/** Operations on shares and public links, and the listings of what is shared. */

import { randomBytes } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import type { ListedContainer } from '../calls.ts';
import type { Conditions } from '../core/conditions.ts';
import type { Identity } from '../core/identity.ts';
import { type ListQuery, listRows, type Subdirectory } from '../core/listing.ts';
import { MAX_NAME_BYTES } from '../core/records.ts';
import { objectsIn } from '../packed-list.ts';
import { confinedBucket } from '../policy/restrictions.ts';
import { PATHS_AT_ONCE, type ShareFilter, type Sharer, type SharingChange } from '../sharing/calls.ts';
import { type Access, accessOf, audiencesOf, formatGrants, readerOf } from '../sharing/grants.ts';
import { formatLink, type Link, parseLink } from '../sharing/links.ts';
import { folderPrefix, isFile } from '../sharing/paths.ts';
import { type ContainerContext, inPages, listOnly } from './containers.ts';
import {
  enforce,
  enforceBrowsing,
  enforceListing,
  enforceUnrestricted,
  hasOwnerRole,
  isOwner,
  type ObjectCore,
  openOther,
  type RequestContext,
} from './context.ts';
import { allowsEffect, enforceEffect, enforceSharing } from './effects.ts';
import { type ObjectContext, putObject, type Upload } from './objects.ts';
import { countRequest } from './rate-limit.ts';
import { replaceSharing } from './revocations.ts';
import { ObjectError } from './types.ts';

export { AccessRemains } from './remaining-access.ts';
export { revokeAccess } from './revocations.ts';

const TOKEN_BYTES = 20;
/** Bounds the work of one listing of sharers, in calls to the index. */
const MAX_SHARER_PAGES = 100;
const FOLDER_MARKER: Upload = {
  ...{ body: undefined, length: 0, md5: undefined },
  ...{ contentType: 'application/directory', headers: {}, deleteAt: null },
  conditions: { noneMatch: ['*'] },
};

/** What the client may learn about the sharing of one path. An empty value is not shown. */
export interface SharingView {
  /** The path whose share decides. */
  readonly sharedBy: string;
  /** For an owner, the entries of that share. */
  readonly grants: string;
  /** For an owner, the public link. Only listings have expired ones. */
  readonly link: Link | null;
  /** For an owner, whether the object's ACL opens it to any client by its name. Listings do not have it. */
  readonly isPublic?: boolean;
  /** For another user, the access that the share gives. */
  readonly allowedTo: Access | null;
}

/** Returns the stored form of a link with a new token. */
export function newLink(terms: Omit<Link, 'token'>): string {
  return formatLink({ token: randomBytes(TOKEN_BYTES).toString('hex'), ...terms });
}

/** Revoking the link also ends public object ACLs. Throws `AccessRemains` if the revoked access continues. */
export async function changeSharing(context: ObjectContext, change: SharingChange, conditions: Conditions) {
  const { resource } = context;
  enforceSharing(context, change);
  // The outcome discloses the entries.
  if (change.expectedGrants !== undefined) enforceEffect(context, 'read-access');
  if (Buffer.byteLength(resource.name) > MAX_NAME_BYTES) throw new ObjectError('object-name');
  await replaceSharing(context, change, conditions);
  if (change.grants?.some(({ access }) => access === 'write')) await markFolder(context);
}

/** The marker keeps the share of an inbox while it has no files. Deleting the folder deletes the marker too. */
async function markFolder(context: ObjectContext): Promise<void> {
  const { resource, found } = context;
  if (isFile(resource.name, found.object)) return;
  const mark = async () => {
    const target = await openOther(context, 'write', { ...resource, name: folderPrefix(resource.name) });
    if (target.found.object === null) await putObject(target, FOLDER_MARKER);
  };
  // A quota, a policy or a full store may refuse the marker. The share then outlives the folder's files anyway.
  await mark().catch((error: unknown) => {
    if (!(error instanceof ObjectError) && ArchipelagoError.from(error, 'marking a folder').code !== 'no-space')
      throw error;
  });
}

export const hasSharing = ({ found }: RequestContext): boolean =>
  Boolean(found.container?.hasShares || found.object?.attributes?.isPublic);

/** Returns null if there is nothing to show, or the client is not a user. */
export async function getSharing(context: ObjectContext): Promise<SharingView | null> {
  const { core, resource, found, principal } = context;
  enforce(context, 'read');
  if (!hasSharing(context) || principal.identity === null || principal.temporaryUrl !== null) return null;
  if (hasOwnerRole(context) && !allowsEffect(context, 'read-access')) return null;
  const { share, link } = found.sharing ?? (await core.index.lookShared({ ...resource, reader: null })).sharing!;
  const [sharedBy, grants] = [share?.name ?? '', share?.grants ?? []];
  const isPublic = found.object?.attributes?.isPublic === true;
  if (isOwner(context))
    return { sharedBy, grants: formatGrants(grants), link: parseLink(link), isPublic, allowedTo: null };
  const allowedTo = accessOf(grants, audiencesOf(principal.identity, found.account?.headers ?? {}));
  return allowedTo && { sharedBy, grants: '', link: null, allowedTo };
}

export function listSharedObjects(context: ContainerContext, query: ListQuery) {
  enforceListing(context, 'browse', query, 's3:ListBucket');
  const { account, container } = context.resource;
  const reader = readerOf(context.principal.identity!);
  return inPages(context, query, (page) =>
    context.core.index.objects({ account, container, reader, query: page }).then(objectsIn),
  );
}

/** Returns null if there is nothing to list. An owner sees all shares, and another user those that name that user. */
function filterOf(context: RequestContext, linksOnly: boolean): ShareFilter | null {
  enforceBrowsing(context);
  const { identity } = context.principal;
  if (hasOwnerRole(context)) enforceUnrestricted(identity);
  return identity && { reader: isOwner(context) ? null : readerOf(identity), linksOnly };
}

export async function listSharedContainers(
  context: RequestContext,
  linksOnly: boolean,
  query: ListQuery,
): Promise<(ListedContainer | Subdirectory)[]> {
  const filter = filterOf(context, linksOnly);
  const { account } = context.resource;
  if (filter === null) return [];
  const list = (page: ListQuery) => context.core.index.sharedContainers({ account, ...filter, query: page });
  const bucket = confinedBucket(context.principal.identity);
  return bucket === null ? inPages(context, query, list) : listRows(await listOnly(bucket, list), query);
}

/** Lists the shared paths themselves. A path without an object appears as an empty folder. */
export async function listSharedPaths(context: ContainerContext, linksOnly: boolean, query: ListQuery) {
  const filter = filterOf(context, linksOnly);
  const { account, container } = context.resource;
  if (filter === null) return [];
  enforceListing(context, 'browse', query, 's3:ListBucket');
  const list = (page: ListQuery) => context.core.index.sharedPaths({ account, container, ...filter, query: page });
  const audiences = filter.reader && audiencesOf(filter.reader, context.found.account?.headers ?? {});
  const folder = { bytes: 0, etag: '', contentType: 'application/directory', modifiedAtMs: 0 };
  return (await inPages(context, query, list, PATHS_AT_ONCE)).map((row) => {
    if ('subdir' in row) return row;
    const { name, object, grants, link } = row;
    // Without the row, the path would seem private.
    if (audiences === null) enforceEffect({ ...context, resource: { account, container, name } }, 'read-access');
    const sharing: SharingView =
      audiences === null
        ? { sharedBy: name, grants: formatGrants(grants), link: parseLink(link), allowedTo: null }
        : { sharedBy: name, grants: '', link: null, allowedTo: accessOf(grants, audiences) };
    return { ...(object ?? folder), name, sharing };
  });
}

/** Lists the accounts that share something with the user, after `marker`. */
export async function listSharers(core: ObjectCore, identity: Identity, { marker, limit }: ListQuery) {
  await countRequest(core, identity.account);
  const found: Sharer[] = [];
  let next: string | null = marker;
  for (let pages = 0; next !== null && found.length < limit && pages < MAX_SHARER_PAGES; pages++) {
    const page = await core.index.sharers({ reader: readerOf(identity), marker: next });
    for (const sharer of page.sharers) {
      if (confinedBucket(identity) !== null && sharer.name !== identity.account) continue;
      const isOwn = sharer.name === identity.account && !identity.isMember;
      if (!isOwn && (await core.authentication.isOpen(sharer.name))) found.push(sharer);
    }
    next = page.next;
  }
  return found.slice(0, limit);
}
