/** Operations on bucket names. All accounts share them, whereas each account has its own container names. */

import { ArchipelagoError } from '../../base/index.ts';
import type { ContainerChange } from '../calls.ts';
import type { Identity } from '../core/identity.ts';
import { RESERVED_BUCKETS } from '../index/buckets/bucket-steps.ts';
import { CANNED_ACL_HEADER } from '../policy/canned-acls.ts';
import { parsePolicy } from '../policy/parse.ts';
import type { Policy } from '../policy/policy.ts';
import { confinedBucket } from '../policy/restrictions.ts';
import { isName, readerOf } from '../sharing/grants.ts';
import { getConfiguration } from './configurations.ts';
import { type ContainerContext, checkContainerName } from './containers.ts';
import { enforce, isOwner, type ObjectCore, type RequestContext } from './context.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** The settings that a bucket has from its first moment. */
export type BucketSettings = Omit<ContainerChange, 'account' | 'container' | 'mayCreate' | 'isBucket'>;

/**
 * Returns the account of a bucket, as `findBucket` defines it. The result must not be cached: the name may pass to
 * another tenant at any time.
 */
export async function resolveBucket(core: ObjectCore, identity: Identity | null, bucket: string, owner?: string) {
  const account = identity?.account ?? null;
  // A confined key reaches no other account, and must not find out which containers exist.
  if (core.virtual.has(bucket) || confinedBucket(identity) !== null) return account;
  if (identity === null) return core.index.findBucket({ bucket, account });
  const expected = owner !== undefined && isName(owner) && { expectedOwner: owner };
  return core.index.findBucket({ bucket, account, reader: readerOf(identity), ...expected });
}

/** Whether other accounts and anonymous clients reach the container by its name. An owner claims a free name. */
export async function holdsBucketName(context: RequestContext): Promise<boolean> {
  const { core, resource, found } = context;
  const { account, container } = resource;
  if (container === null || found.container?.hasClaim || core.virtual.has(container)) return true;
  const findClaimant = () => core.index.findBucket({ bucket: container, account: null });
  const claimant = await findClaimant();
  if (claimant !== null) return claimant === account;
  if (RESERVED_BUCKETS.has(container)) return false;
  // The setting claims the name too, but would not notice that another account has been faster.
  if (!isOwner(context)) return true;
  unlessRefused(
    await core.index.changeContainer({ account, container, headers: {}, mayCreate: false, isBucket: true }),
  );
  return (await findClaimant()) === account;
}

/** Whether a policy has an Allow for a principal outside the account, which the bucket's present policy lacks. */
export async function addsForeignPrincipals(context: ContainerContext, text: string): Promise<boolean> {
  const { core, resource } = context;
  const foreignOf = ({ statements }: Policy) =>
    statements
      .flatMap(({ effect, principals }) => (effect === 'Allow' ? [...principals] : []))
      .filter((principal) => principal.split(':')[0] !== resource.account);
  const wanted = foreignOf(parsePolicy(text, resource.container, core.data.isEncrypted));
  if (wanted.length === 0) return false;
  const present = await getConfiguration(context, 'policy').catch((error: unknown) => {
    // An owner must be able to replace a lost policy.
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return null;
    throw error;
  });
  const known = present === null ? [] : foreignOf(parsePolicy(present));
  return wanted.some((principal) => !known.includes(principal));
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
