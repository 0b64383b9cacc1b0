/** Admits, lists and aborts uploads by hashmap. See `pending/pending-index.ts`. */

import type { Identity } from '../core/identity.ts';
import type { ObjectKey } from '../core/keys.ts';
import type { ListedPending } from '../pending/calls.ts';
import type { ContainerContext } from './containers.ts';
import { enforce, hasOwnerRole, isAllowed, type ObjectCore, type RequestContext } from './context.ts';
import { type HashmapBlocks, requireUser, uploaderOf } from './hashmap-blocks.ts';
import type { ObjectContext } from './objects.ts';
import { checkQuota } from './quotas.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** Refuses an upload that exceeds a quota or a limit. Returns its tag. */
export async function admitHashmap(
  context: ObjectContext,
  { takenPostedBytes }: HashmapBlocks,
  upload: { readonly bytes: number; readonly merkle: string; readonly newHashes: number },
): Promise<string> {
  const { core, resource: target } = context;
  await checkQuota(context, 0);
  const identity = requireUser(context);
  const client = { uploader: uploaderOf(identity), writer: `${identity.account}:${identity.user}` };
  return unlessRefused(await core.index.admitPending({ ...upload, ...client, target, takenPostedBytes })).tag;
}

/** Needs no right, so that a user who has lost it can still release the charge. */
export async function abortOwnHashmap(core: ObjectCore, identity: Identity, target: ObjectKey): Promise<void> {
  await core.index.abortPending({ target, uploader: uploaderOf(identity) });
}

/** An owner aborts the uploads of all users to the name. `context` is null for a user who must not write there. */
export async function abortHashmaps(
  core: ObjectCore,
  identity: Identity,
  target: ObjectKey,
  context: RequestContext | null,
): Promise<void> {
  const abortsAll = context !== null && hasOwnerRole(context) && isAllowed(context, 'write', 's3:AbortMultipartUpload');
  await core.index.abortPending({ target, uploader: abortsAll ? null : uploaderOf(identity) });
}

export async function listHashmaps(context: ContainerContext, marker: string): Promise<ListedPending[]> {
  const { core, resource, found } = context;
  if (!hasOwnerRole(context)) throw new ObjectError('forbidden');
  enforce(context, 'read', 's3:ListBucketMultipartUploads');
  if (found.container === null) throw new ObjectError('no-container');
  return core.index.listPending({ account: resource.account, container: resource.container, marker });
}
