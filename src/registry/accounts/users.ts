/** Commands for the object gateway's users, each of which belongs to an account, and for cloning into an account. */
import { z } from 'zod';
import { ACCOUNT_LABEL, PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal, update, volumeOf } from '../lookup.ts';
import { checkUserName, quote } from '../names.ts';
import { counter, type SsoSubject, type User, userRecord, volumeRecord } from '../records.ts';
import type { State } from '../state.ts';
import { volumeCommands } from '../volumes/volumes.ts';

const KEY_HASH = /^[!-~]{1,255}$/;
const HEX_256 = /^[0-9a-f]{64}$/;

const identity = { account: z.string(), name: z.string() };

export const userCommands = {
  /**
   * `tokenSecret` is used only with the cluster's first user. It signs all tokens from then on. With `isFirst`, from
   * level 8 on, the account must have no user.
   */
  addUser: command(
    { user: userRecord, tokenSecret: z.string(), isFirst: z.literal(true).exactOptional() },
    userRecord,
    (state, { user, tokenSecret, isFirst }) => {
      checkNewUser(user, tokenSecret);
      if (isFirst && state.hasUsers(user.account)) throw accountExists(user.account);
      if (state.user(user) !== undefined) {
        throw refusal(
          'exists',
          `there is a user ${quote(user.name)} in account ${quote(user.account)}`,
          'give the user a new key, or choose another name',
        );
      }
      if (user.sso) refuseLinked(state, user.sso);
      // No account has an id below level 5.
      const account = state.accounts.get(user.account);
      if (account?.reserved) {
        const message = `account ${quote(user.account)} was restored from a backup, and has not got its users`;
        throw refusal('exists', message, 'add --reuse to give its data to the new user');
      }
      if (account !== undefined && !state.hasUsers(user.account)) state.removeAccount(user.account);
      if (state.tokenSecret === null) state.putTokenSecret(tokenSecret);
      return state.putUser(user);
    },
    PAST_FEATURES.objects,
  ),

  /** Replaces all keys of a user by one. Tokens issued before `changedAtMs` become invalid. */
  changeKey: command(
    { ...identity, keyHash: z.string(), changedAtMs: counter },
    userRecord,
    (state, { account, name, keyHash, changedAtMs }) => {
      checkKeyHash(keyHash);
      return state.putUser(withOnlyKey(userOf(state, { account, name }), keyHash, changedAtMs));
    },
    PAST_FEATURES.objects,
  ),

  removeUser: command(
    identity,
    userRecord,
    (state, user) => state.removeUser(userOf(state, user)),
    PAST_FEATURES.objects,
  ),

  /** Invalidates all tokens. A cluster that never had a user has no secret, and gets none. */
  rotateSecret: command(
    { tokenSecret: z.string() },
    z.strictObject({ rotated: z.boolean() }),
    (state, { tokenSecret }) => {
      checkTokenSecret(tokenSecret);
      const rotated = state.tokenSecret !== null;
      if (rotated) state.putTokenSecret(tokenSecret);
      return { rotated };
    },
    PAST_FEATURES.secretRotation,
  ),

  /**
   * Sets the secret from which S3 keys are derived. Without `replace`, an existing one stays, so two nodes can issue
   * the cluster's first keys at once. The result has the secret that is in effect.
   */
  setS3Secret: command(
    { secret: z.string(), replace: z.boolean() },
    z.strictObject({ secret: z.string(), rotated: z.boolean() }),
    (state, { secret, replace }) => {
      if (!HEX_256.test(secret)) throw refusal('invalid-argument', 'the secret for S3 is not 64 hexadecimal digits');
      const previous = state.s3Secret;
      if (previous !== null && !replace) return { secret: previous, rotated: false };
      state.putS3Secret(secret);
      return { secret, rotated: previous !== null };
    },
    PAST_FEATURES.s3,
  ),

  /** Like `clone`, but the volume belongs to `account` from the start, never to the account of its snapshot. */
  cloneForAccount: command(
    { ...volumeCommands.clone.fields, account: z.string() },
    volumeRecord,
    (state, { account, ...clone }, term) => {
      checkUserName('account', account);
      const { id, labels } = volumeCommands.clone.execute(state, clone, term);
      return update(state, volumeOf(state, id), { labels: { ...labels, [ACCOUNT_LABEL]: account } });
    },
    PAST_FEATURES.accountClones,
  ),
};

export const accountExists = (account: string) =>
  refusal(
    'exists',
    `account ${quote(account)} already exists`,
    'choose another account name; to give another user access to its data, add --user NAME',
  );

/** Returns the user with a new default key, and without named keys. */
export function withOnlyKey({ keys: _, ...user }: User, keyHash: string, changedAtMs: number): User {
  return { ...user, keyHash, changedAtMs };
}

export function checkNewUser(user: User, tokenSecret: string): void {
  checkUserName('account', user.account);
  checkUserName('user', user.name);
  checkKeyHash(user.keyHash);
  checkTokenSecret(tokenSecret);
}

export function refuseLinked(state: State, subject: SsoSubject): void {
  const holder = state.linkedUser(subject);
  if (holder === undefined) return;
  const name = `${holder.account}:${holder.name}`;
  const hint = `first run \`archipelago account sso unlink ${name}\``;
  throw refusal('exists', `subject ${quote(subject.subject)} is linked to user ${name}`, hint);
}

export function userOf(state: State, { account, name }: Pick<User, 'account' | 'name'>): User {
  const user = state.user({ account, name });
  if (user !== undefined) return user;
  throw refusal(
    'not-found',
    `there is no user ${quote(name)} in account ${quote(account)}`,
    'list them with `archipelago account ls`',
  );
}

function checkTokenSecret(secret: string): void {
  if (!HEX_256.test(secret)) throw refusal('invalid-argument', 'the secret for tokens is not 64 hexadecimal digits');
}

export function checkKeyHash(hash: string): void {
  if (!KEY_HASH.test(hash))
    throw refusal('invalid-argument', 'the hash of the key is not 1 to 255 visible ASCII characters');
}
