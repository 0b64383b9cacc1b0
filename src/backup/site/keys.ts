/** A restore of an earlier point in time must not undo the revocations of keys that later catalogs record. */
import { DEFAULT_KEY, REVOKED_HASH } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { hasCode, isUnreadable } from '../target/errors.ts';
import { type Catalog, readCatalog } from './catalog.ts';
import type { RestoreSource } from './source.ts';

type Secrets = NonNullable<Catalog['secrets']>;
export type SiteUser = Secrets['users'][number];

export const fullNameOf = ({ account, name }: SiteUser): string => `${account}:${name}`;

export function keyNamesOf({ keyHash, keys = [] }: SiteUser): string[] {
  return [...(keyHash === REVOKED_HASH ? [] : [DEFAULT_KEY]), ...keys.map(({ name }) => name)];
}

/** The removal of a whole account is what a restore undoes. That of one user revokes its keys. */
export async function withoutRevokedSecrets(
  secrets: Secrets,
  { laterRuns = [], warnings }: Pick<RestoreSource, 'laterRuns' | 'warnings'>,
  context: TargetContext,
): Promise<Secrets> {
  let { users, tokens, tokenSecret } = secrets;
  for (const { catalogId } of laterRuns) {
    const catalog = await readCatalog(catalogId, context).catch((error) => {
      if (!isUnreadable(error) && !hasCode(error, 'not-found')) throw error;
      warnings.push(`${error.message}; it may record the revocation of a restored key`);
    });
    const later = catalog?.secrets;
    if (!later) continue;
    const byName = new Map(later.users.map((user) => [fullNameOf(user), user]));
    const accounts = new Set(later.users.map(({ account }) => account));
    users = users.map((user) => (accounts.has(user.account) ? withKeysOf(user, byName.get(fullNameOf(user))) : user));
    tokens = tokens.filter(({ tokenId }) => later.tokens.some((token) => token.tokenId === tokenId));
    if (later.tokenSecret !== tokenSecret) tokenSecret = null;
  }
  return { ...secrets, users, tokens, tokenSecret };
}

export const withoutKeys = (user: SiteUser): SiteUser => withKeysOf(user, undefined);

/** Returns a user as `account reset` leaves it. */
export const afterReset = (user: SiteUser): SiteUser => (user.role === 'operator' ? user : withoutKeys(user));

function withKeysOf({ keys = [], ...user }: SiteUser, later: SiteUser | undefined): SiteUser {
  const kept = keys.filter((key) => later?.keys?.some(({ keyHash }) => keyHash === key.keyHash));
  return {
    ...user,
    ...(later?.keyHash !== user.keyHash && { keyHash: REVOKED_HASH, s3SecretKey: null }),
    ...(kept.length > 0 && { keys: kept }),
  };
}
