/** What the signed-in user can do in their own account. The page offers nothing else; the gateway decides. */
import { caller, isAdmin, isRestrictedKey } from './api.ts';

export const isReadOnly = (): boolean => caller.value?.key.readOnly !== false;

/** Covers shares, groups, members and the settings of buckets. */
export const managesAccount = (): boolean => isAdmin() && !isRestrictedKey();

/** A confined key reaches no other account, but a member's still gets the shares in its bucket. */
export const receivesShares = (): boolean => caller.value?.key.bucket === null || !isAdmin();
