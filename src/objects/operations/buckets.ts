/** Operations on bucket names. All accounts share them, whereas each account has its own container names. */

import type { ContainerChange } from '../calls.ts';
import type { Identity } from '../core/identity.ts';
import { RESERVED_BUCKETS } from '../index/buckets/bucket-steps.ts';
import { CANNED_ACL_HEADER } from '../policy/canned-acls.ts';
import { confinedBucket } from '../policy/restrictions.ts';
import { type ContainerContext, checkContainerName } from './containers.ts';
import { enforce, type ObjectCore } from './context.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** The settings that a bucket has from its first moment. */
export type BucketSettings = Omit<ContainerChange, 'account' | 'container' | 'mayCreate' | 'isBucket'>;

/**
 * Returns the caller's account if that has a container with this name, else the account that has claimed the name, or
 * null. The result must not be cached: the name may pass to another tenant at any time.
 */
export async function resolveBucket(core: ObjectCore, identity: Identity | null, bucket: string) {
  const account = identity?.account ?? null;
  // A confined key reaches no other account, and must not find out which containers exist.
  return core.virtual.has(bucket) || confinedBucket(identity) !== null
    ? account
    : core.index.findBucket({ bucket, account });
}

/**
 * Creates the container and claims its name in one step, or fails with `name-taken`. If the account has the container
 * already, that keeps its settings, and claims its name if it is free.
 */
export async function createBucket(context: ContainerContext, settings: BucketSettings) {
  const { account, container } = context.resource;
  const { headers, ...others } = settings;
  const hasSettings = Boolean(headers[CANNED_ACL_HEADER]) || Object.values(others).some(Boolean);
  enforce(context, 'administer', hasSettings ? undefined : 's3:CreateBucket');
  checkContainerName(container);
  if (RESERVED_BUCKETS.has(container) && context.found.container === null) throw new ObjectError('name-taken');
  const change = { ...settings, account, container, mayCreate: true, isBucket: true } as const;
  return unlessRefused(await context.core.index.changeContainer(change));
}

export async function setVersioning(context: ContainerContext, isVersioning: boolean): Promise<void> {
  const { account, container } = context.resource;
  enforce(context, 'administer');
  const change = { account, container, headers: {}, mayCreate: false, isVersioning, recordsSuspension: true } as const;
  unlessRefused(await context.core.index.changeContainer(change));
}
