/**
 * The changes of users, labels and the token secret that a backup has beyond the state that was recovered. What was
 * changed again since the recovery stays.
 */
import { isDeepStrictEqual } from 'node:util';
import { assert } from '../../../base/index.ts';
import type { Command, Registry } from '../../../registry/index.ts';

export type UserChange = Extract<Command, { type: 'addUser' | 'changeKey' | 'removeUser' }>;
type LabelChange = Extract<Command, { type: 'label' }>;

export interface States {
  /** What the recovery started from. */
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
    // An interrupted adoption may have removed the user whom it was about to add with another role.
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
 * The token signing secret that was rotated in after the base; null if there is none, or if the secret was rotated
 * again since the recovery.
 */
export function newerSecret({ base, newer, current }: States): string | null {
  const wasRotated = base.tokenSecret !== null && newer.tokenSecret !== base.tokenSecret;
  return wasRotated && current.tokenSecret === base.tokenSecret ? newer.tokenSecret : null;
}

/** A key such as `constructor` must not find what objects inherit. */
const mapOf = (labels: Readonly<Record<string, string>>) => new Map(Object.entries(labels));

export function labelChanges({ base, newer, current }: States): LabelChange[] {
  return [...base.records()].flatMap(({ id, labels: before }): LabelChange[] => {
    const [wanted, now] = [newer.byId(id)?.labels, current.byId(id)?.labels];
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
