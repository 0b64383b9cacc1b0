/** The registry's users as a gateway sees them. Every credential check uses these, so suspensions apply here. */
import { isAccountOpen, isBlocked, type Registry, withoutCredentials } from '../../registry/index.ts';

export function lookUpUser(registry: Registry, account: string, name: string) {
  const stored = registry.user(account, name);
  const { tokenSecret, s3Secret, level } = registry;
  if (stored === null || tokenSecret === null) return null;
  const user = isBlocked(stored, () => registry.usersOf(account)) ? withoutCredentials(stored) : stored;
  return { user, tokenSecret, s3Secret, level };
}

export const hasActiveUsers = (registry: Registry, account: string, forTemporaryUrl?: boolean): boolean =>
  isAccountOpen(registry.usersOf(account), forTemporaryUrl);
