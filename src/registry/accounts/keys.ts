/**
 * The commands with which tenants manage their keys and members. Each one names the key that has authorized it, so
 * nothing that a key has requested commits after its revocation.
 */
import { z } from 'zod';
import { CREDENTIAL_LIMITS, DEFAULT_KEY, PAST_FEATURES, REVOKED_HASH, SSO_KEY } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal } from '../lookup.ts';
import { checkUserName, quote } from '../names.ts';
import { counter, type Frozen, type NamedKey, namedKey, type User } from '../records.ts';
import { isBlocked, isSuspended } from './suspensions.ts';
import { checkKeyHash, userOf, withOnlyKey } from './users.ts';

/** A repetition of one of a user's last requests has no effect, however late it arrives. */
const REMEMBERED_REQUESTS = 100;

const UNRESTRICTED = { isReadOnly: false, bucket: null, expiresAtMs: null };

const name = z.string();
const actor = z.strictObject({ name, keyHash: z.string() });
const newKey = { name, keyHash: z.string(), createdAtMs: counter };

const credentialRequest = z.strictObject({
  account: name,
  by: actor,
  requestId: z.string(),
  change: z.discriminatedUnion('kind', [
    namedKey.omit({ id: true, s3KeyMask: true }).extend({ kind: z.literal('createKey') }),
    z.strictObject({ kind: z.literal('revokeKey'), name }),
    z.strictObject({ kind: z.literal('addMember'), ...newKey }),
    z.strictObject({ kind: z.literal('rekeyMember'), ...newKey }),
    z.strictObject({ kind: z.literal('removeMember'), name }),
  ]),
});

type CredentialRequest = Frozen<z.output<typeof credentialRequest>>;
type Actor = CredentialRequest['by'];

/** The name of the key that has authorized a command. Null for the operator. */
const authorized = z.strictObject({ byKey: name.nullable() });

export const keyCommands = {
  changeCredentials: command(
    credentialRequest.shape,
    authorized,
    (state, request) => {
      const users = state.usersOf(request.account);
      const byKey = actorOf(users, request.by).keyName;
      const plan = planCredentialChange(users, request);
      for (const user of plan?.changed ?? []) state.putUser(user);
      if (plan?.removed) state.removeUser(plan.removed);
      return { byKey };
    },
    PAST_FEATURES.namedKeys,
  ),

  /** Ends all keys of an account's admins and members, and gives the admin `name` a new default key. */
  resetAccountKeys: command(
    { account: name, by: actor.nullable(), ...newKey },
    authorized,
    (state, { account, by, name, keyHash, createdAtMs }) => {
      checkKeyHash(keyHash);
      const users = state.usersOf(account);
      const acting = by && actorOf(users, by);
      if (acting && (acting.isRestricted || acting.user.name !== name)) throw notPermitted();
      if (userOf(state, { account, name }).role !== 'owner')
        throw refusal('forbidden', `user ${quote(name)} is not an account admin, and cannot get the account's new key`);
      for (const user of users.filter(({ role }) => role !== 'operator'))
        state.putUser(withOnlyKey(user, user.name === name ? keyHash : REVOKED_HASH, createdAtMs));
      return { byKey: acting?.keyName ?? null };
    },
    PAST_FEATURES.namedKeys,
  ),

  /** For recovery and adoption. It may leave the user without a key. */
  dropKey: command(
    { account: name, name, keyHash: z.string() },
    z.strictObject({ key: name.nullable() }),
    (state, { keyHash, ...identity }) => {
      const user = state.user(identity);
      const key = user && keysOf(user).find((each) => each.keyHash === keyHash);
      if (user && key) state.putUser(withoutKey(user, key.name));
      return { key: key?.name ?? null };
    },
    PAST_FEATURES.namedKeys,
  ),

  /** Adds a key of the lost history, unless `canAdoptKey` refuses it. */
  adoptKey: command(
    { account: name, name, changedAtMs: counter, key: namedKey },
    z.strictObject({ key: name.nullable() }),
    (state, { changedAtMs, key, ...identity }) => {
      const user = state.user(identity);
      if (user === undefined || !canAdoptKey(user, changedAtMs, key)) return { key: null };
      state.putUser(remember(withKeys(user, [...(user.keys ?? []), key]), key.id));
      return { key: key.name };
    },
    PAST_FEATURES.namedKeys,
  ),
};

/** The user must not have got a new default key since `changedAtMs`, nor have had this key before. */
export function canAdoptKey(user: User, changedAtMs: number, key: NamedKey): boolean {
  const { keys = [], requestIds = [] } = user;
  const isFree = keys.length < maxKeysOf(user) && keys.every(({ name }) => name !== key.name);
  return isFree && user.changedAtMs === changedAtMs && !requestIds.includes(key.id);
}

/** Returns a user's default key, unless it is revoked, and the named keys. */
export function keysOf(user: Omit<User, 'account' | 'name' | 'role'>): Omit<NamedKey, 'id'>[] {
  const { keyHash, changedAtMs: createdAtMs, s3KeyMask, keys = [] } = user;
  if (keyHash === REVOKED_HASH) return [...keys];
  return [{ name: DEFAULT_KEY, keyHash, createdAtMs, ...UNRESTRICTED, s3KeyMask }, ...keys];
}

/** Returns what stands for the key in single sign-on. A reset or a new default key changes it, to end its sessions. */
export function ssoKeyOf({ sso, changedAtMs }: User): Omit<NamedKey, 'id'> | undefined {
  return (
    sso && { name: SSO_KEY, keyHash: `sso:${sso.id}:${changedAtMs}`, createdAtMs: sso.linkedAtMs, ...UNRESTRICTED }
  );
}

export const isRestrictedKey = ({ isReadOnly, bucket, expiresAtMs }: Omit<NamedKey, 'id'>): boolean =>
  isReadOnly || bucket !== null || expiresAtMs !== null;

/**
 * Returns the effect of a request on the users of its account, or null for a repetition. The proposer calls it too, so
 * that a tenant cannot fill the Raft log with refused commands.
 */
export function planCredentialChange(
  users: readonly User[],
  { account, by, requestId, change }: CredentialRequest,
): { changed: User[]; removed?: User } | null {
  const { user, keyName, isRestricted } = actorOf(users, by);
  if (isRestricted && (change.kind !== 'revokeKey' || change.name !== keyName)) throw notPermitted();
  if (user.requestIds?.includes(requestId)) return null;
  const self = remember(user, requestId);
  if ('keyHash' in change) checkKeyHash(change.keyHash);
  if (change.kind === 'revokeKey') return { changed: [revokeKey(self, change.name)] };
  if (change.kind === 'createKey') {
    const { kind: _, ...key } = change;
    return { changed: [addKey(self, { id: requestId, ...key })] };
  }
  if (user.role === 'member') throw notPermitted();
  if (change.kind === 'removeMember') return { changed: [self], removed: memberOf(users, change.name) };
  const { name, keyHash, createdAtMs } = change;
  if (change.kind === 'rekeyMember')
    return { changed: [self, withOnlyKey(memberOf(users, name), keyHash, createdAtMs)] };
  checkNewMember(users, name);
  return { changed: [self, { account, name, role: 'member', keyHash, changedAtMs: createdAtMs, addedByTenant: true }] };
}

function actorOf(users: readonly User[], by: Actor) {
  const user = users.find(({ name }) => name === by.name);
  const key = user && [...keysOf(user), ssoKeyOf(user)].find((each) => each?.keyHash === by.keyHash);
  if (!user || !key || isBlocked(user, () => users))
    throw refusal('forbidden', 'the key of this request has been revoked');
  return { user, keyName: key.name, isRestricted: isRestrictedKey(key) };
}

const notPermitted = () => refusal('forbidden', 'the key of this request does not permit the change');

export function remember(user: User, requestId: string): User {
  return { ...user, requestIds: [...(user.requestIds ?? []), requestId].slice(-REMEMBERED_REQUESTS) };
}

const maxKeysOf = ({ role }: User) => (role === 'member' ? CREDENTIAL_LIMITS.memberKeys : CREDENTIAL_LIMITS.keys);

function withKeys({ keys: _, ...user }: User, keys: readonly NamedKey[]): User {
  return keys.length === 0 ? user : { ...user, keys };
}

function withoutKey(user: User, keyName: string): User {
  if (keyName === DEFAULT_KEY) return { ...user, keyHash: REVOKED_HASH };
  return withKeys(user, user.keys?.filter(({ name }) => name !== keyName) ?? []);
}

/** An expired key stays listed until its name or its place is needed. */
function addKey(user: User, key: NamedKey): User {
  checkUserName('key', key.name);
  if (key.name === DEFAULT_KEY)
    throw refusal('invalid-argument', `the key name '${DEFAULT_KEY}' is reserved`, 'choose another name');
  const { keys = [] } = user;
  const limit = maxKeysOf(user);
  const kept = keys.filter(
    ({ name, expiresAtMs }) =>
      expiresAtMs === null || expiresAtMs > key.createdAtMs || (name !== key.name && keys.length < limit),
  );
  if (kept.some(({ name }) => name === key.name))
    throw refusal('exists', `there is a key ${quote(key.name)}`, 'revoke it, or choose another name');
  if (kept.length >= limit)
    throw refusal('conflict', `user ${quote(user.name)} has reached the limit of ${limit} keys`, 'revoke one first');
  return withKeys(user, [...kept, key]);
}

function revokeKey(user: User, keyName: string): User {
  const key = keysOf(user).find(({ name }) => name === keyName);
  if (key === undefined)
    throw refusal('not-found', `there is no key ${quote(keyName)}`, 'list them with `archipelago key ls`');
  const changed = withoutKey(user, keyName);
  if (user.sso || isRestrictedKey(key) || !keysOf(changed).every(isRestrictedKey)) return changed;
  const message = `${quote(keyName)} is the last unrestricted key of user ${quote(user.name)}`;
  throw refusal('conflict', message, 'first create another one with `archipelago key create NAME`');
}

function memberOf(users: readonly User[], name: string): User {
  const user = users.find((each) => each.name === name);
  if (user === undefined)
    throw refusal('not-found', `there is no member ${quote(name)}`, 'list them with `archipelago member ls`');
  // The removal would let the person get a new account at the next sign-in.
  if (isSuspended(user)) throw refusal('forbidden', `user ${quote(name)} is suspended`, 'ask the operator');
  if (user.role === 'member') return user;
  throw refusal('forbidden', `user ${quote(name)} is not a member`, 'only the operator changes admins and superusers');
}

function checkNewMember(users: readonly User[], name: string): void {
  checkUserName('user', name);
  if (users.some((user) => user.name === name))
    throw refusal('exists', `the account has a user ${quote(name)}`, 'choose another name');
  const { members: limit } = CREDENTIAL_LIMITS;
  if (users.filter(({ role }) => role === 'member').length >= limit)
    throw refusal('conflict', `the account has reached the limit of ${limit} members`, 'the operator can add more');
}
