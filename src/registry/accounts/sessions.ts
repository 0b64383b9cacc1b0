/**
 * A session is a signed token, so only its sign-out is recorded. Each key has its own short list, and the holder of one
 * key therefore cannot end the sessions of another.
 */
import { z } from 'zod';
import { DAY_MS, PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { type SessionRecord, sessionRecord, type User } from '../records.ts';
import { keysOf } from './keys.ts';

/** A full list also ends all sessions that are not newer than its oldest one. */
const MAX_SIGN_OUTS = 32;
/** A session lasts one day. The second day allows for the clocks of the nodes. */
const REMEMBERED_MS = 2 * DAY_MS;

export const sessionCommands = {
  signOut: command(
    { account: z.string(), name: z.string(), session: sessionRecord },
    z.null(),
    (state, { account, name, session }) => {
      const user = state.user({ account, name });
      if (user !== undefined && !isSignedOut(user, session)) state.putUser(withSignOut(user, session));
      return null;
    },
    PAST_FEATURES.sessions,
  ),
};

export function isSignedOut({ signOuts = [] }: User, { key, id, issuedAtMs }: SessionRecord): boolean {
  const ended = signOuts.filter((each) => each.key === key);
  return ended.some((each) => each.id === id) || (ended.length >= MAX_SIGN_OUTS && issuedAtMs <= ended[0]!.issuedAtMs);
}

function withSignOut(user: User, session: SessionRecord): User {
  const keys = new Set(keysOf(user).map(({ name }) => name));
  const recent = (user.signOuts ?? []).filter(({ issuedAtMs }) => issuedAtMs > session.issuedAtMs - REMEMBERED_MS);
  // A name with `@` stands for a credential that is not among the keys.
  const others = recent.filter(({ key }) => key !== session.key && (keys.has(key) || key.startsWith('@')));
  const own = [...recent.filter(({ key }) => key === session.key), session].sort((a, b) => a.issuedAtMs - b.issuedAtMs);
  return { ...user, signOuts: [...others, ...own.slice(-MAX_SIGN_OUTS)] };
}
