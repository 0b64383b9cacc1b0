/** Links users to people at an OpenID Connect provider (ADR 60). A person has one user, and a user has one link. */
import { z } from 'zod';
import { PAST_FEATURES, REVOKED_HASH } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal } from '../lookup.ts';
import { quote } from '../names.ts';
import { ssoLink, type User, userRecord } from '../records.ts';
import { remember } from './keys.ts';
import { checkNewUser, refuseLinked, userOf } from './users.ts';

const userName = { account: z.string(), name: z.string() };

export const ssoCommands = {
  /** A repetition has no effect, even after the link has been removed. */
  linkUser: command(
    { ...userName, link: ssoLink },
    userRecord,
    (state, { link, ...name }) => {
      const user = userOf(state, name);
      if (state.linkedUser(link) === user || user.requestIds?.includes(link.id)) return user;
      refuseLinked(state, link);
      if (user.sso === undefined) return state.putUser(remember({ ...user, sso: link }, link.id));
      const hint = `first run \`archipelago account sso unlink ${user.account}:${user.name}\``;
      throw refusal('exists', `user ${quote(user.name)} is linked to subject ${quote(user.sso.subject)}`, hint);
    },
    PAST_FEATURES.singleSignOn,
  ),

  /** Names the link, so that an entry that commits late spares a later one. */
  unlinkUser: command(
    { ...userName, linkId: z.string() },
    userRecord,
    (state, { linkId, ...name }) => {
      const user = userOf(state, name);
      const { sso, ...unlinked } = user;
      return sso?.id === linkId ? state.putUser(remember(unlinked, linkId)) : user;
    },
    PAST_FEATURES.singleSignOn,
  ),

  /** Creates an account at a first sign-in. If another node has been faster, the result is the user of that one. */
  enrollUser: command(
    { ...userName, link: ssoLink, tokenSecret: z.string() },
    userRecord,
    (state, { account, name, link, tokenSecret }) => {
      const linked = state.linkedUser(link);
      if (linked !== undefined) return linked;
      const keyless = { account, name, keyHash: REVOKED_HASH, changedAtMs: link.linkedAtMs };
      // With `addedByTenant`, an ACL entry such as `*:admin` does not admit everyone at the provider.
      const user: User = { ...keyless, role: 'owner', addedByTenant: true, sso: link };
      checkNewUser(user, tokenSecret);
      if (state.hasUsers(account) || state.accounts.has(account))
        throw refusal('exists', `there is an account ${quote(account)}`, 'sign in again');
      if (state.tokenSecret === null) state.putTokenSecret(tokenSecret);
      return state.putUser(user);
    },
    PAST_FEATURES.singleSignOn,
  ),
};
