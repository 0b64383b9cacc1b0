/** What each key of a user stands for: its identity in requests, and its description. */
import { hash } from 'node:crypto';
import { DEFAULT_KEY, type KeyDescription, SSO_KEY } from '../../base/index.ts';
import { isRestrictedKey, keysOf, ssoKeyOf, type User } from '../../registry/index.ts';
import type { Identity } from '../core/identity.ts';

const KEY_ID_LENGTH = 12;

export type UserKey = ReturnType<typeof keysOf>[number];

export const hasExpired = ({ expiresAtMs }: Pick<UserKey, 'expiresAtMs'>, wallMs: number): boolean =>
  expiresAtMs !== null && expiresAtMs <= wallMs;

const keyIdOf = (createdAtMs: number, keyHash: string) =>
  hash('sha256', `${createdAtMs} ${keyHash}`, 'base64url').slice(0, KEY_ID_LENGTH);

/** Without a key, the identity has all rights of the user. */
export function identityFor(
  { account, name, role, keyHash, changedAtMs, addedByTenant }: User,
  key?: UserKey,
): Identity {
  const keyId = keyIdOf(key?.createdAtMs ?? changedAtMs, key?.keyHash ?? keyHash);
  const roles = { isOperator: role === 'operator', isMember: role === 'member' };
  const identity = { account, user: name, keyId, ...roles, ...(addedByTenant && { addedByTenant }) };
  if (key === undefined || key.name === DEFAULT_KEY) return identity;
  const { name: keyName, isReadOnly, bucket, expiresAtMs } = key;
  return { ...identity, keyName, ...(isRestrictedKey(key) && { restriction: { isReadOnly, bucket, expiresAtMs } }) };
}

export const findKey = (user: User, keyName = DEFAULT_KEY): UserKey | undefined =>
  keyName === SSO_KEY ? ssoKeyOf(user) : keysOf(user).find(({ name }) => name === keyName);

/** Returns undefined if the key has been revoked since it was authenticated. */
export function keyOfIdentity(user: User, { keyName, keyId }: Identity): UserKey | undefined {
  const key = findKey(user, keyName);
  return key && keyIdOf(key.createdAtMs, key.keyHash) === keyId ? key : undefined;
}

export function describeKey(key: UserKey, wallMs: number): KeyDescription {
  const { name, createdAtMs, isReadOnly, bucket, expiresAtMs } = key;
  return {
    name,
    createdAt: new Date(createdAtMs).toISOString(),
    readOnly: isReadOnly,
    bucket,
    expiresAt: expiresAtMs === null ? null : new Date(expiresAtMs).toISOString(),
    expired: hasExpired(key, wallMs),
  };
}

export const describeKeys = (user: User, wallMs: number): KeyDescription[] =>
  keysOf(user).map((key) => describeKey(key, wallMs));
