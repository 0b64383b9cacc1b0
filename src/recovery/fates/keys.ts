/** Compares the keys of users in two states of one cluster. */
import { REVOKED_HASH } from '../../base/index.ts';
import { type Command, canAdoptKey, keysOf, type Registry, type User } from '../../registry/index.ts';
import type { States } from './merge.ts';

type KeyDrop = Extract<Command, { type: 'dropKey' }>;

export const hasNamedKey = (user: User | null | undefined, keyHash: string): boolean =>
  user?.keys?.some((key) => key.keyHash === keyHash) === true;

/**
 * Returns the commands that revoke the keys of `current` whose revocation `other` records. A key that it merely lacks
 * may be newer than it, unless an `earlier` state has the key, or `other` still has the request that created it.
 */
export function revokedKeys(current: Registry, other: Registry, earlier: Registry | null): KeyDrop[] {
  return current.users().flatMap(({ account, name, keyHash, changedAtMs, keys = [] }) => {
    const [later, before] = [other.user(account, name), earlier?.user(account, name)];
    const hashes = keys
      .filter((key) => hasNamedKey(before, key.keyHash) || later?.requestIds?.includes(key.id))
      .flatMap((key) => (hasNamedKey(later, key.keyHash) ? [] : key.keyHash));
    if (later?.keyHash === REVOKED_HASH && later.changedAtMs === changedAtMs && keyHash !== REVOKED_HASH)
      hashes.push(keyHash);
    return hashes.map((keyHash) => ({ type: 'dropKey', account, name, keyHash }) as const);
  });
}

/**
 * Without a base, `other` may be older or newer than the recovered state. Returns the commands that revoke the keys
 * whose end it proves. They add no key, because a wrong clock would then revive one.
 */
export function endedKeys(current: Registry, other: Registry): KeyDrop[] {
  const removed = removedMembers(current, other);
  const drops = current.users().flatMap((user) => {
    const { account, name } = user;
    const later = other.user(account, name);
    const hasEnded = later ? later.changedAtMs > user.changedAtMs : removed.has(user);
    const hashes = hasEnded ? keysOf(user).map(({ keyHash }) => keyHash) : [];
    return hashes.flatMap((keyHash) =>
      keyHash === later?.keyHash ? [] : ({ type: 'dropKey', account, name, keyHash } as const),
    );
  });
  return [...revokedKeys(current, other, null), ...drops];
}

/** Returns the members whose removal `other` proves. Tenants add none between a recovery and its adoption. */
export function removedMembers(current: Registry, other: Registry): Set<User> {
  const advanced = current.users().filter((user) => hasLaterRequest(other.user(user.account, user.name), user));
  const newerAccounts = new Set(advanced.map(({ account }) => account));
  const isRemoved = ({ account, name, addedByTenant }: User) =>
    addedByTenant && newerAccounts.has(account) && other.user(account, name) === null;
  return new Set(current.users().filter(isRemoved));
}

/** An older record's last request is one of `user`, unless it is so old that they have none in common. */
function hasLaterRequest(other: User | null, { requestIds: known = [] }: User): boolean {
  const ids = other?.requestIds ?? [];
  return ids.some((id) => known.includes(id)) && !known.includes(ids.at(-1)!);
}

/** Revocations come first, because they free names. */
export function keyChanges({ base, newer, current }: States): Extract<Command, { type: 'dropKey' | 'adoptKey' }>[] {
  const drops = revokedKeys(current, newer, base);
  const dropped = new Set(drops.map(({ keyHash }) => keyHash));
  const additions = newer.users().flatMap(({ account, name, changedAtMs, keys = [] }) => {
    const user = current.user(account, name);
    if (user === null) return [];
    const remaining = { ...user, keys: user.keys?.filter(({ keyHash }) => !dropped.has(keyHash)) };
    return keys
      .filter((key) => !hasNamedKey(base.user(account, name), key.keyHash) && canAdoptKey(remaining, changedAtMs, key))
      .map((key) => ({ type: 'adoptKey', account, name, changedAtMs, key }) as const);
  });
  return [...drops, ...additions];
}
