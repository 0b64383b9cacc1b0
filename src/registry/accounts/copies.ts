/** Commands for the accounts that were restored from another cluster, which may have changed them since. */
import { hash } from 'node:crypto';
import { z } from 'zod';
import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal } from '../lookup.ts';
import { checkTime, quote } from '../names.ts';
import { accountCopy, type User, userRecord } from '../records.ts';
import { checkKeyHash, userOf } from './users.ts';

/** Binds a command to the users that its proposer has seen, so that it undoes no later change. */
export function digestOfUsers(users: readonly User[]): string {
  const texts = users.map((user) => JSON.stringify(userRecord.parse(user)));
  return hash('sha256', texts.sort().join('\n'));
}

const changed = (account: string) =>
  refusal('conflict', `the users of account ${quote(account)} have just been changed`, 'repeat the command');

export const accountCopyCommands = {
  /** Skips a name that has passed to another tenant. */
  markAccountCopies: command(
    { accounts: z.array(z.strictObject({ name: z.string(), accountId: z.string(), copy: accountCopy })) },
    z.null(),
    (state, { accounts }) => {
      for (const { copy } of accounts) checkTime(copy.backupAt);
      for (const { name, accountId, copy } of accounts) {
        const present = state.accounts.get(name);
        if (present?.accountId === accountId) state.putAccount({ ...present, copy });
      }
      return null;
    },
    PAST_FEATURES.restoredCopies,
  ),

  replaceRestoredUser: command(
    { user: userRecord, expected: z.string() },
    z.null(),
    (state, { user: { sso, ...user }, expected }) => {
      checkKeyHash(user.keyHash);
      const present = userOf(state, user);
      if (digestOfUsers([present]) !== expected) throw changed(user.account);
      // A person who has got another user since the backup keeps that one.
      const holder = sso && state.linkedUser(sso);
      const isFree = holder === undefined || (holder.account === user.account && holder.name === user.name);
      state.putUser(sso && isFree ? { ...user, sso } : user);
      return null;
    },
    PAST_FEATURES.restoredCopies,
  ),

  /** The name stays reserved for its tenant, to whom the next restore returns the users. */
  removeRestoredUsers: command(
    { name: z.string(), expected: z.string() },
    z.array(z.string()),
    (state, { name, expected }) => {
      const account = state.accounts.get(name);
      const users = [...state.usersOf(name)];
      if (account === undefined || digestOfUsers(users) !== expected) throw changed(name);
      for (const user of users) state.removeUser(user);
      // The account keeps its temporary URL keys and groups, so it is still a copy.
      state.putAccount({ ...account, reserved: true });
      return users.map((user) => user.name).sort();
    },
    PAST_FEATURES.restoredCopies,
  ),
};
