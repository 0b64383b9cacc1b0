/** Operations on object lock. Without a policy, only the owners of an account may use it. */
import type { ObjectAttributes } from '../core/attributes.ts';
import { type LockConfiguration, usesLock } from '../core/locks.ts';
import type { ContainerContext } from './containers.ts';
import { confirmAuthorized, enforce, isAllowed, isVirtual, type RequestContext } from './context.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** Returns null if the container does not have object lock. */
export function getLockConfiguration(context: ContainerContext): LockConfiguration | null {
  enforce(context, 'administer');
  if (isVirtual(context.core, context.resource)) return null;
  if (context.found.container === null) throw new ObjectError('no-container');
  return context.found.container.lock ?? null;
}

/** Enables object lock for good, and replaces the default retention. Existing versions do not change. */
export async function putLockConfiguration(context: ContainerContext, lock: LockConfiguration): Promise<void> {
  const { core, resource } = context;
  enforce(context, 'administer');
  // The body with the configuration may have taken long to arrive.
  await confirmAuthorized(context);
  const { account, container } = resource;
  unlessRefused(await core.index.changeContainer({ account, container, headers: {}, mayCreate: false, lock }));
}

/** Refuses a lock before the data of its object is transferred. The index checks the container again. */
export function checkLock({ found }: RequestContext, attributes: ObjectAttributes | undefined): void {
  if (usesLock(attributes) && found.container !== null && found.container.lock === undefined)
    throw new ObjectError('no-lock');
}

/** Returns the field of an index call. A request without the permission counts as one that has not asked. */
export function bypassOf(context: RequestContext, isRequested: boolean): { readonly bypassesGovernance?: true } {
  return isRequested && isAllowed(context, 'administer', 's3:BypassGovernanceRetention')
    ? { bypassesGovernance: true }
    : {};
}
