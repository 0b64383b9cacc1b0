/** The public access to an object, as S3's ACL shows and changes it. */
import type { ListedReader } from '../../base/index.ts';
import { opensToAnyReferrer } from '../auth/acl.ts';
import type { Committed } from '../calls.ts';
import { aclOf } from '../core/headers.ts';
import type { ContainerRecord } from '../core/records.ts';
import { numberOf, type VersionId } from '../core/versions.ts';
import { admitsUsers, NO_GRANT } from '../sharing/grants.ts';
import { changeAttributes } from './attributes.ts';
import { isOwner } from './context.ts';
import { allowsEffect } from './effects.ts';
import type { ObjectContext } from './objects.ts';
import { getOwnContent } from './own-content.ts';
import { surveyFor } from './reader-lists.ts';
import { unlessRefused } from './types.ts';

/** `public` is the version's own ACL. `indirect` is a link to it or its folder, or the container's read ACL. */
export type ObjectAccess = 'private' | 'indirect' | 'public';

export const hasPublicObjects = (container: ContainerRecord | null): boolean =>
  opensToAnyReferrer(aclOf(container?.headers ?? {}, 'read'));

export async function getObjectAccess(context: ObjectContext): Promise<ObjectAccess> {
  const { record } = await getOwnContent(context);
  if (record === undefined) return 'private';
  if (record.attributes?.isPublic) return 'public';
  const { container, object, sharing } = await context.core.index.lookShared({ ...context.resource, reader: null });
  const isOpen = sharing?.link || sharing?.folderLinks || hasPublicObjects(container);
  return isOpen && object?.upload === record.upload ? 'indirect' : 'private';
}

/** On the current version, `private` also revokes the public link. `indirect` keeps a link, and creates none. */
export async function setObjectAccess(
  context: ObjectContext,
  version: VersionId | undefined,
  access: ObjectAccess,
): Promise<Committed> {
  const { core, resource } = context;
  const changed = await changeAttributes(context, version, { isPublic: access === 'public' || null });
  if (access !== 'private') return changed;
  const { object, sharing } = await core.index.lookShared({ ...resource, reader: null });
  const isCurrent = version === undefined || (object !== null && numberOf(object) === numberOf(changed));
  if (sharing?.link && isCurrent)
    unlessRefused(await core.index.changeSharing({ ...resource, link: '', conditions: {} }));
  return changed;
}

/**
 * For a version that has just become `private`: ends the object's own share too, and returns the readers that the
 * bucket's ACL or a folder still gives it. A policy and temporary URLs are independent of ACLs, as in S3. A client that
 * may not see the readers gets only whether any remain.
 */
export async function endNamedAccess(context: ObjectContext, version: Committed): Promise<ListedReader[] | 'unnamed'> {
  const { core, resource } = context;
  const { object, sharing } = await core.index.lookShared({ ...resource, reader: null });
  if (object === null || numberOf(object) !== numberOf(version)) return [];
  const share = sharing?.share;
  // Without a share of its own, the object would take the readers of its folder.
  if (share?.name === resource.name && share.grants.some(admitsUsers) && isOwner(context))
    unlessRefused(await core.index.changeSharing({ ...resource, grants: [NO_GRANT], conditions: {} }));
  const { readers } = await (await surveyFor(context)).readersOf(resource.container, resource.name);
  const remaining = readers.filter(
    ({ cause, rights }) => rights.includes('read') && cause !== 'policy' && cause !== 'temporary-url',
  );
  return remaining.length === 0 || (isOwner(context) && allowsEffect(context, 'read-access')) ? remaining : 'unnamed';
}
