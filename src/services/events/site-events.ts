/** The events of accounts and site restores. */
import { plural } from '../../base/index.ts';
import type { Describers } from './description.ts';

export const SITE_EVENTS = {
  identifyAccounts: null,
  forgetAccount: null,
  isNameVacant: null,
  noteAccountChange: ({ command: { account, change } }) => ({
    type: `account.${change}`,
    message: change === 'purged' ? `Account ${account} was purged` : `The quota of account ${account} was changed`,
    details: { account },
  }),
  reserveAccount: null,
  addRestoredUsers: ({ command: { name: account }, value: users }) =>
    users.length === 0
      ? null
      : {
          type: 'user.created',
          message: `The restored account ${account} got ${plural(users.length, 'user')}`,
          details: { account, user: users[0]!.name },
        },
  markAccountCopies: null,
  replaceRestoredUser: ({ command: { user } }) => ({
    type: 'key.reset',
    message: `User ${user.account}:${user.name} got the keys of a newer backup`,
    details: { account: user.account, user: user.name },
  }),
  removeRestoredUsers: ({ command: { name: account }, value: users }) =>
    users.length === 0
      ? null
      : {
          type: 'user.removed',
          message: `A clean-up removed ${plural(users.length, 'user')} of the restored account ${account}`,
          details: { account, user: users[0]! },
        },
  restoreToken: ({ command: { token } }) => ({
    type: 'token.created',
    message: `Token ${token.name} with the role ${token.role} was restored`,
    details: { name: token.name, role: token.role },
  }),
  beginSiteRestore: () => ({ type: 'cluster.restoreStarted', message: 'A site restore started' }),
  completeSiteRestore: null,
  confirmSiteRestore: () => ({ type: 'cluster.restoreConfirmed', message: 'The site restore was confirmed' }),
} satisfies Partial<Describers>;
