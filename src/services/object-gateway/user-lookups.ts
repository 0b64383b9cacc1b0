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

export function findAbsent(registry: Registry, names: readonly string[]): string[] {
  return names.filter((fullName) => {
    const [account = '', name] = fullName.split(':');
    return name === undefined ? !registry.hasUsers(account) : registry.user(account, name) === null;
  });
}
