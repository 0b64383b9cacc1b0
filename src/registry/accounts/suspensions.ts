/** What the suspension of a user blocks. `users` always stands for all users of one account. */
import { z } from 'zod';
import { PAST_FEATURES, REVOKED_HASH } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal } from '../lookup.ts';
import { quote } from '../names.ts';
import { counter, type User, userRecord } from '../records.ts';
import { userOf } from './users.ts';

const change = { account: z.string(), name: z.string(), atMs: counter };

export const suspensionCommands = {
  /** A repetition advances the time too, and thereby overrules a resumption in flight or in a lost history. */
  suspendUser: command(
    change,
    userRecord,
    (state, { atMs, ...name }) => state.putUser(withSuspension(userOf(state, name), true, atMs)),
    PAST_FEATURES.userSuspension,
  ),

  /** `suspendedAtMs` names the suspension, so that an entry that commits late spares a later one. */
  resumeUser: command(
    { ...change, suspendedAtMs: counter },
    userRecord,
    (state, { atMs, suspendedAtMs, ...name }) => {
      const user = userOf(state, name);
      if (!isSuspended(user)) return user;
      if (user.suspension?.changedAtMs === suspendedAtMs) return state.putUser(withSuspension(user, false, atMs));
      throw refusal('conflict', `user ${quote(user.name)} has just been suspended again`, 'repeat the command');
    },
    PAST_FEATURES.userSuspension,
  ),
};

function withSuspension(user: User, isActive: boolean, atMs: number): User {
  return { ...user, suspension: { isActive, changedAtMs: Math.max(atMs, (user.suspension?.changedAtMs ?? 0) + 1) } };
}

export const isSuspended = ({ suspension }: Pick<User, 'suspension'>): boolean => suspension?.isActive === true;

const adminsOf = (users: readonly User[]) => users.filter(({ role }) => role !== 'member');

/** An account with a suspended admin and no other one is closed, like an account without users. */
function isAccountSuspended(users: readonly User[]): boolean {
  const admins = adminsOf(users);
  return admins.length > 0 && admins.every(isSuspended);
}

/** An admin can have the keys of all members, so these stop with the last admin. */
export const isBlocked = (user: User, users: () => readonly User[]): boolean =>
  isSuspended(user) || (user.role === 'member' && isAccountSuspended(users()));

/** Whether links, shares, ACLs and policies have an effect. Each admin can have the keys of temporary URLs. */
export function isAccountOpen(users: readonly User[], forTemporaryUrl = false): boolean {
  return users.length > 0 && !(forTemporaryUrl ? adminsOf(users).some(isSuspended) : isAccountSuspended(users));
}

/** Returns a user that nothing authenticates. Policies can still name it, and its manifests stay readable. */
export function withoutCredentials({ keys: _keys, sso: _sso, ...user }: User): User {
  return { ...user, keyHash: REVOKED_HASH };
}
