/** The access of a caller to a bucket, for clones and publications. */
import { authorizeBucket, type Principal } from '../../api/roles.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ObjectKey } from '../../objects/index.ts';
import { isAccountOpen, type Registry } from '../../registry/index.ts';

/** Like `authorizeBucket`. A token's right pauses while the account is closed, as its shares and links do. */
export function authorizeOpenBucket(
  registry: Registry,
  principal: Principal,
  key: ObjectKey,
  action: Parameters<typeof authorizeBucket>[2],
): string[] | null {
  const { account, container } = key;
  const buckets = authorizeBucket(principal, key, action);
  if (buckets === null || isAccountOpen(registry.usersOf(account))) return buckets;
  const cause = `account '${account}' is suspended or has no user`;
  const message = `'${principal.name}' must not ${action} the bucket /${account}/${container}: ${cause}`;
  throw new ArchipelagoError('forbidden', message, { hint: 'ask an admin to check it with `archipelago account ls`' });
}
