/** A restore of an earlier point in time must not undo the revocations and suspensions that later catalogs record. */
import { DEFAULT_KEY, REVOKED_HASH, SSO_KEY } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { hasCode, isUnreadable } from '../target/errors.ts';
import { type Catalog, readCatalog } from './catalog.ts';
import type { RestoreSource } from './source.ts';

type Secrets = NonNullable<Catalog['secrets']>;
export type SiteUser = Secrets['users'][number];

export const fullNameOf = ({ account, name }: SiteUser): string => `${account}:${name}`;

export const usersIn = (secrets: Catalog['secrets'] | undefined): SiteUser[] => [
  ...(secrets?.users ?? []),
  ...(secrets?.blockedUsers ?? []),
];

/** Whether the user has fields that a node of version 0.5.0 would drop silently. */
export const needsNamedKeys = ({ keys, addedByTenant, sso, suspension }: SiteUser): boolean =>
  (keys ?? addedByTenant ?? sso ?? suspension) !== undefined;

export function keyNamesOf({ keyHash, keys = [], sso }: SiteUser): string[] {
  return [
    ...(keyHash === REVOKED_HASH ? [] : [DEFAULT_KEY]),
    ...keys.map(({ name }) => name),
    ...(sso ? [SSO_KEY] : []),
  ];
}

/** The removal of a whole account is what a restore undoes. That of one user revokes its keys. */
export async function withoutRevokedSecrets(
  secrets: Secrets,
  { laterRuns = [], warnings }: Pick<RestoreSource, 'laterRuns' | 'warnings'>,
  context: TargetContext,
): Promise<Secrets> {
  let { tokens, tokenSecret } = secrets;
  let users = usersIn(secrets);
  for (const { catalogId } of laterRuns) {
    const catalog = await readCatalog(catalogId, context).catch((error) => {
      if (!isUnreadable(error) && !hasCode(error, 'not-found')) throw error;
      warnings.push(`${error.message}; it may record the revocation of a restored key`);
    });
    const later = catalog?.secrets;
    if (!later) continue;
    const byName = new Map(usersIn(later).map((user) => [fullNameOf(user), user]));
    const accounts = new Set(usersIn(later).map(({ account }) => account));
    users = users.map((user) => (accounts.has(user.account) ? withAccessOf(user, byName.get(fullNameOf(user))) : user));
    tokens = tokens.filter(({ tokenId }) => later.tokens.some((token) => token.tokenId === tokenId));
    if (later.tokenSecret !== tokenSecret) tokenSecret = null;
  }
  // No batch may open an account to its members before its suspended admins are there.
  users.sort((a, b) => Number(!a.suspension?.isActive) - Number(!b.suspension?.isActive));
  return { users, tokens, tokenSecret };
}

/** It also removes the single sign-on. */
export const withoutKeys = (user: SiteUser): SiteUser => withAccessOf(user, undefined);

/** Returns a user as `account reset` leaves it. */
export const afterReset = (user: SiteUser): SiteUser => (user.role === 'operator' ? user : withKeysOf(user, undefined));

function withAccessOf({ sso, ...user }: SiteUser, later: SiteUser | undefined): SiteUser {
  const isLinked = sso && later?.sso?.issuer === sso.issuer && later.sso.subject === sso.subject;
  const suspension = later?.suspension;
  const isLater = suspension && suspension.changedAtMs > (user.suspension?.changedAtMs ?? -1);
  return { ...withKeysOf(user, later), ...(isLinked && { sso }), ...(isLater && { suspension }) };
}

function withKeysOf({ keys = [], ...user }: SiteUser, later: SiteUser | undefined): SiteUser {
  const kept = keys.filter((key) => later?.keys?.some(({ keyHash }) => keyHash === key.keyHash));
  return {
    ...user,
    ...(later?.keyHash !== user.keyHash && { keyHash: REVOKED_HASH, s3SecretKey: null }),
    ...(kept.length > 0 && { keys: kept }),
  };
}
