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
 * Without a base, `other` may be older or newer than the recovered state. A key that it lacks has ended if it was
 * issued before `other` was saved, or before its user's key there. No key is added, because a wrong clock would then
 * revive one.
 */
export function endedKeys(current: Registry, other: Registry, savedAtMs: number): KeyDrop[] {
  const drops = current.users().flatMap((user) => {
    const { account, name } = user;
    const later = other.user(account, name);
    const kept = new Set(later ? keysOf(later).map(({ keyHash }) => keyHash) : []);
    const isReplaced = later !== null && later.changedAtMs > user.changedAtMs;
    return keysOf(user)
      .filter(({ keyHash, createdAtMs }) => !kept.has(keyHash) && (isReplaced || createdAtMs <= savedAtMs))
      .map(({ keyHash }) => ({ type: 'dropKey', account, name, keyHash }) as const);
  });
  return [...revokedKeys(current, other, null), ...drops];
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
