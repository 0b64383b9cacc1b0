/** A restore of an earlier point in time must not undo the revocations and suspensions that later catalogs record. */
import { DEFAULT_KEY, REVOKED_HASH, SSO_KEY } from '../../base/index.ts';
import type { Catalog } from './catalog.ts';

export type Secrets = NonNullable<Catalog['secrets']>;
export type SiteUser = Secrets['users'][number];

/** A user with all its named keys and hidden shares takes up to 45 KB of a request, which must not exceed 1 MiB. */
export const BATCH_WITH_KEYS = 20;

export const fullNameOf = ({ account, name }: SiteUser): string => `${account}:${name}`;

export const usersIn = (secrets: Catalog['secrets'] | undefined): SiteUser[] => [
  ...(secrets?.users ?? []),
  ...(secrets?.blockedUsers ?? []),
];

/** Whether the user has fields that can make its record large, and so needs a batch of `BATCH_WITH_KEYS`. */
export const hasExtraFields = ({ keys, addedByTenant, sso, suspension, hiddenShares }: SiteUser): boolean =>
  (keys ?? addedByTenant ?? sso ?? suspension ?? hiddenShares) !== undefined;

export function keyNamesOf({ keyHash, keys = [], sso }: SiteUser): string[] {
  return [
    ...(keyHash === REVOKED_HASH ? [] : [DEFAULT_KEY]),
    ...keys.map(({ name }) => name),
    ...(sso ? [SSO_KEY] : []),
  ];
}

/** The removal of a whole account is what a restore undoes. The removal of one user revokes its keys. */
export function withoutRevokedSecrets(secrets: Secrets, later: Secrets): Secrets {
  const byName = new Map(usersIn(later).map((user) => [fullNameOf(user), user]));
  const accounts = new Set(usersIn(later).map(({ account }) => account));
  return {
    users: usersIn(secrets).map((user) =>
      accounts.has(user.account) ? withAccessOf(user, byName.get(fullNameOf(user))) : user,
    ),
    tokens: secrets.tokens.filter(({ tokenId }) => later.tokens.some((token) => token.tokenId === tokenId)),
    tokenSecret: later.tokenSecret === secrets.tokenSecret ? secrets.tokenSecret : null,
  };
}

/** No batch may open an account to its members before its suspended admins are there. */
export const suspendedFirst = (users: readonly SiteUser[]): SiteUser[] =>
  users.toSorted((a, b) => Number(!a.suspension?.isActive) - Number(!b.suspension?.isActive));

/** It also removes the single sign-on. */
export const withoutKeys = (user: SiteUser): SiteUser => withAccessOf(user, undefined);

/** Returns a user as `account reset` leaves it. */
export const afterReset = (user: SiteUser): SiteUser => (user.role === 'operator' ? user : withKeysOf(user, undefined));

function withAccessOf({ sso, ...user }: SiteUser, later: SiteUser | undefined): SiteUser {
  const isLinked = sso && later?.sso?.issuer === sso.issuer && later.sso.subject === sso.subject;
  // An earlier address may belong to another person by now.
  const profile = later?.sso?.profile;
  const suspension = later?.suspension;
  const isLater = suspension && suspension.changedAtMs > (user.suspension?.changedAtMs ?? -1);
  return {
    ...withKeysOf(user, later),
    ...(isLinked && { sso: { ...sso, ...(profile && { profile }) } }),
    ...(isLater && { suspension }),
  };
}

function withKeysOf({ keys = [], ...user }: SiteUser, later: SiteUser | undefined): SiteUser {
  const kept = keys.filter((key) => later?.keys?.some(({ keyHash }) => keyHash === key.keyHash));
  return {
    ...user,
    ...(later?.keyHash !== user.keyHash && { keyHash: REVOKED_HASH, s3SecretKey: null }),
    ...(kept.length > 0 && { keys: kept }),
  };
}
