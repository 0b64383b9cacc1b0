/**
 * The identity of accounts. A name can pass to another tenant, so a backup records a random id for each account,
 * and a restore compares it. An account gets its id with its first backup, and loses it with a purge or with the
 * first user after it had none. A purge in progress gives the name a new id, which keeps `enrollUser` from taking it.
 */
import { z } from 'zod';
import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal } from '../lookup.ts';
import { checkUserName, quote } from '../names.ts';
import { accountIdentity, userRecord } from '../records.ts';
import { checkNewUser } from './users.ts';

const identity = { name: z.string(), accountId: z.string() };

export const accountCommands = {
  /** An account that has an id keeps it. */
  identifyAccounts: command(
    { accounts: z.array(z.strictObject(identity)) },
    z.null(),
    (state, { accounts }) => {
      for (const { name } of accounts) checkUserName('account', name);
      for (const account of accounts) if (!state.accounts.has(account.name)) state.putAccount(account);
      return null;
    },
    PAST_FEATURES.siteBackups,
  ),

  /** Names the id, so that an entry that commits late spares a later tenant. */
  forgetAccount: command(
    identity,
    z.null(),
    (state, { name, accountId }) => {
      if (state.accounts.get(name)?.accountId === accountId) state.removeAccount(name);
      return null;
    },
    PAST_FEATURES.siteBackups,
  ),

  /** Changes no state. Events derive from the log, and these changes take place in the object index. */
  noteAccountChange: command(
    { account: z.string(), change: z.enum(['purged', 'quotaChanged']) },
    z.null(),
    () => null,
    PAST_FEATURES.accountEvents,
  ),

  /**
   * Changes no state. The index owner has no copy of the users, and asks through the log. With a null `user`, the
   * account must have no user, and no restore must have reserved it.
   */
  isNameVacant: command(
    { account: z.string(), user: z.string().nullable() },
    z.boolean(),
    (state, { account, user }) =>
      user === null
        ? !state.hasUsers(account) && !state.accounts.get(account)?.reserved
        : state.user({ account, name: user }) === undefined,
    PAST_FEATURES.vacantNames,
  ),

  /** Takes a name for a restored account. `replaces` is the id that the proposer found to have no data. */
  reserveAccount: command(
    { ...identity, replaces: z.string().nullable() },
    accountIdentity,
    (state, { name, accountId, replaces }) => {
      checkUserName('account', name);
      const present = state.accounts.get(name);
      if (present?.accountId === accountId) return present;
      if (state.hasUsers(name) || present?.reserved || (present?.accountId ?? null) !== replaces)
        throw otherTenant(name);
      return state.putAccount({ name, accountId, reserved: true });
    },
    PAST_FEATURES.siteBackups,
  ),

  /** Adds the users that are missing, and returns them. The account keeps its id. `isLast` ends its reservation. */
  addRestoredUsers: command(
    { ...identity, users: z.array(userRecord), tokenSecret: z.string(), isLast: z.boolean() },
    z.array(userRecord),
    (state, { name, accountId, users, tokenSecret, isLast }) => {
      if (state.accounts.get(name)?.accountId !== accountId || users.some(({ account }) => account !== name))
        throw otherTenant(name);
      for (const user of users) checkNewUser(user, tokenSecret);
      if (users.length === 0) return [];
      if (state.tokenSecret === null) state.putTokenSecret(tokenSecret);
      const { reserved: _, ...account } = state.accounts.get(name)!;
      if (isLast) state.putAccount(account);
      return users.flatMap(({ sso, ...user }) => {
        if (state.user(user) !== undefined) return [];
        // A person who has got another user since the backup keeps that one.
        return state.putUser(sso && !state.linkedUser(sso) ? { ...user, sso } : user);
      });
    },
    PAST_FEATURES.siteBackups,
  ),
};

const otherTenant = (name: string) =>
  refusal('conflict', `the name of account ${quote(name)} has passed to another tenant`);
