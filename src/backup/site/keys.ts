/** A restore of an earlier point in time must not undo the revocations of keys that later catalogs record. */
import { DEFAULT_KEY, REVOKED_HASH } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { hasCode, isUnreadable } from '../target/errors.ts';
import { type Catalog, readCatalog } from './catalog.ts';
import type { RestoreSource } from './source.ts';

export type SiteUser = NonNullable<Catalog['secrets']>['users'][number];

export const fullNameOf = ({ account, name }: SiteUser): string => `${account}:${name}`;

export function keyNamesOf({ keyHash, keys = [] }: SiteUser): string[] {
  return [...(keyHash === REVOKED_HASH ? [] : [DEFAULT_KEY]), ...keys.map(({ name }) => name)];
}

/** The removal of a whole account is what a restore undoes. That of one user counts unless `restoresRemoved` is set. */
export async function withoutRevokedKeys(
  users: readonly SiteUser[],
  { laterCatalogIds = [], warnings }: Pick<RestoreSource, 'laterCatalogIds' | 'warnings'>,
  restoresRemoved: boolean,
  context: TargetContext,
): Promise<readonly SiteUser[]> {
  if (users.length === 0) return users;
  let remaining = users;
  for (const id of laterCatalogIds) {
    const catalog = await readCatalog(id, context).catch((error) => {
      if (!isUnreadable(error) && !hasCode(error, 'not-found')) throw error;
      warnings.push(`${error.message}; it may record the revocation of a restored key`);
    });
    const later = catalog?.secrets?.users ?? [];
    const byName = new Map(later.map((user) => [fullNameOf(user), user]));
    const accounts = new Set(later.map(({ account }) => account));
    remaining = remaining.map((user) => {
      const successor = byName.get(fullNameOf(user));
      return successor || (accounts.has(user.account) && !restoresRemoved) ? withKeysOf(user, successor) : user;
    });
  }
  return remaining;
}

/** Returns a user as `account reset` leaves it. */
export const afterReset = (user: SiteUser): SiteUser => (user.role === 'operator' ? user : withKeysOf(user, undefined));

function withKeysOf({ keys = [], ...user }: SiteUser, later: SiteUser | undefined): SiteUser {
  const kept = keys.filter((key) => later?.keys?.some(({ keyHash }) => keyHash === key.keyHash));
  return {
    ...user,
    ...(later?.keyHash !== user.keyHash && { keyHash: REVOKED_HASH, s3SecretKey: null }),
    ...(kept.length > 0 && { keys: kept }),
  };
}
