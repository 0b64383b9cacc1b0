/** What the files page shows of a user and hides from it. Neither gives any access. */
import { z } from 'zod';
import { PAST_FEATURES, PEOPLE_LIMITS } from '../../base/index.ts';
import { command } from '../command.ts';
import { personProfile } from '../records.ts';

const userName = { account: z.string(), name: z.string() };

export const peopleCommands = {
  /** An entry that commits late spares a later profile, and the link of another person. */
  recordProfile: command(
    { ...userName, linkId: z.string(), profile: personProfile },
    z.strictObject({ isRecorded: z.boolean() }),
    (state, { linkId, profile, ...name }) => {
      const user = state.user(name);
      if (user?.sso?.id !== linkId || profile.changedAtMs <= (user.sso.profile?.changedAtMs ?? -1))
        return { isRecorded: false };
      state.putUser({ ...user, sso: { ...user.sso, profile } });
      return { isRecorded: true };
    },
    PAST_FEATURES.people,
  ),

  /** At the limit, the share that was hidden first shows again. */
  hideShare: command(
    { ...userName, shareId: z.string(), isHidden: z.boolean() },
    z.null(),
    (state, { shareId, isHidden, ...name }) => {
      const found = state.user(name);
      if (found === undefined) return null;
      const { hiddenShares: before = [], ...user } = found;
      const after = [...before.filter((each) => each !== shareId), ...(isHidden ? [shareId] : [])];
      state.putUser(after.length === 0 ? user : { ...user, hiddenShares: after.slice(-PEOPLE_LIMITS.hiddenShares) });
      return null;
    },
    PAST_FEATURES.people,
  ),
};
