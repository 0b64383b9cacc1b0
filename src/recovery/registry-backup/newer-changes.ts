/**
 * Computes the changes to users, tokens, labels and secrets that a backup has relative to the recovered state.
 * Anything that was changed again since the recovery is kept.
 */
import { isDeepStrictEqual } from 'node:util';
import { assert } from '../../base/index.ts';
import type { Command, Registry, Token } from '../../registry/index.ts';

export type UserChange = Extract<Command, { type: 'addUser' | 'changeKey' | 'removeUser' }>;
type LabelChange = Extract<Command, { type: 'label' }>;

export interface States {
  /** The state that the recovery started from. */
  readonly base: Registry;
  readonly newer: Registry;
  readonly current: Registry;
}

export function userChanges({ base, newer, current }: States): UserChange[] {
  const users = new Map(
    [...base.users(), ...newer.users()].map(({ account, name }) => [`${account}:${name}`, { account, name }]),
  );
  return [...users.values()].flatMap(({ account, name }): UserChange[] => {
    const [before, wanted, now] = [base, newer, current].map((registry) => registry.user(account, name));
    // An interrupted adoption may have removed a user that it was about to add again with another role.
    const isUnchanged = isDeepStrictEqual(now, before) || (!now && wanted && before && wanted.role !== before.role);
    if (isDeepStrictEqual(before, wanted) || !isUnchanged) return [];
    const removal = { type: 'removeUser', account, name } as const;
    if (!wanted) return [removal];
    if (now?.role === wanted.role)
      return [{ type: 'changeKey', account, name, keyHash: wanted.keyHash, changedAtMs: wanted.changedAtMs }];
    const { tokenSecret } = newer;
    assert(tokenSecret !== null, 'a registry with users has a token secret');
    return [...(now ? [removal] : []), { type: 'addUser', user: wanted, tokenSecret }];
  });
}

/**
 * Returns the token signing secret if it was rotated after the base. Returns null otherwise, or if it was rotated again
 * since the recovery.
 */
export function newerSecret({ base, newer, current }: States): string | null {
  const wasRotated = base.tokenSecret !== null && newer.tokenSecret !== base.tokenSecret;
  return wasRotated && current.tokenSecret === base.tokenSecret ? newer.tokenSecret : null;
}

/**
 * Returns the S3 secret if it was created or rotated after the base. Returns null otherwise, or if that has happened
 * again since the recovery, because the keys that were issued since must stay valid.
 */
export function newerS3Secret({ base, newer, current }: States): string | null {
  return newer.s3Secret !== base.s3Secret && current.s3Secret === base.s3Secret ? newer.s3Secret : null;
}

/**
 * Returns the admin API tokens that were revoked after the base, and are still in use. A token that was created after
 * the base stays lost, because there was no way to revoke it since the recovery.
 */
export function revokedTokens({ base, newer, current }: States): Token[] {
  return current.tokens().filter(({ tokenId }) => base.token(tokenId) !== null && newer.token(tokenId) === null);
}

/** Uses a Map, so that a key such as `constructor` does not find an inherited property. */
const mapOf = (labels: Readonly<Record<string, string>>) => new Map(Object.entries(labels));

export function labelChanges({ base, newer, current }: States): LabelChange[] {
  return [...base.records()].flatMap(({ id, labels: before }): LabelChange[] => {
    const [wanted, now] = [newer.recordById(id)?.labels, current.recordById(id)?.labels];
    if (wanted === undefined || now === undefined) return [];
    const [was, wants, has] = [mapOf(before), mapOf(wanted), mapOf(now)];
    const keys = [...new Set([...was.keys(), ...wants.keys()])].filter(
      (key) => was.get(key) !== wants.get(key) && was.get(key) === has.get(key),
    );
    return keys.length === 0
      ? []
      : [{ type: 'label', id, labels: Object.fromEntries(keys.map((key) => [key, wants.get(key) ?? null])) }];
  });
}

/** Returns true if `current` lacks a user, or a setting that keeps data from deletion. It needs no base. */
export function lacksSettingsOf(backup: Registry, current: Registry): boolean {
  return (
    backup.users().some(({ account, name }) => !current.user(account, name)) ||
    backup.trash().retentionMs > current.trash().retentionMs ||
    current.sortedRecords().some((record) => !record.protected && backup.byId(record.id)?.protected)
  );
}
