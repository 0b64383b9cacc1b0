/** The tokens of the admin API, and their commands. */
import { z } from 'zod';
import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal } from '../lookup.ts';
import { quote } from '../names.ts';
import { counter, type Frozen } from '../records.ts';

/** Includes expired tokens. It is a rule of the command, so a change needs a feature level. */
const MAX_TOKENS = 1000;
const TOKEN_ID = /^[0-9a-f]{16}$/;
const NAME = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/;
const SHA_256 = /^[0-9a-f]{64}$/;

export const tokenRecord = z.strictObject({
  /** The public part of the token. It is random, so a later token of the same name has another one. */
  tokenId: z.string(),
  name: z.string(),
  role: z.enum(['reader', 'operator', 'admin']),
  /** SHA-256 of the whole token, as hex. */
  secretHash: z.string(),
  /** Wall clock, ms. */
  createdAtMs: counter,
  expiresAtMs: counter.nullable(),
  /**
   * The buckets from which an `operator` token may clone. They never change, so only the token's removal revokes them.
   * An entry applies while its account has this id, and so never to a later tenant of the name.
   */
  buckets: z.array(z.strictObject({ account: z.string(), accountId: z.string(), bucket: z.string() })).optional(),
  /** The token may also add objects that are made of snapshots to its buckets. */
  mayPublish: z.literal(true).optional(),
});

export type Token = Frozen<z.output<typeof tokenRecord>>;

export const hasBucketFields = ({ buckets, mayPublish }: Token) => (buckets ?? mayPublish) !== undefined;

export const tokenCommands = {
  createToken: command(
    { token: tokenRecord },
    tokenRecord,
    (state, { token }) => {
      if (!NAME.test(token.name)) throw refusal('invalid-argument', `${quote(token.name)} is not a valid token name`);
      if (!TOKEN_ID.test(token.tokenId) || !SHA_256.test(token.secretHash))
        throw refusal('invalid-argument', 'the id or the hash of the token is malformed');
      const tokens = state.allTokens();
      if (tokens.some(({ name, tokenId }) => name === token.name || tokenId === token.tokenId)) {
        throw refusal(
          'exists',
          `there is a token ${quote(token.name)} already`,
          `choose another name; if it has expired or its secret is lost: archipelago token rm ${token.name}`,
        );
      }
      if (tokens.length >= MAX_TOKENS) {
        throw refusal(
          'conflict',
          `the cluster has ${MAX_TOKENS} tokens, which is the limit`,
          'remove expired or unused ones with `archipelago token rm`',
        );
      }
      return state.putToken(token);
    },
    PAST_FEATURES.tokens,
  ),

  /** Names the token by its id, so an entry that commits late never revokes a later token of the same name. */
  removeToken: command(
    { tokenId: z.string() },
    tokenRecord,
    (state, { tokenId }) => {
      const token = state.token(tokenId);
      if (token === undefined) throw refusal('not-found', 'the token has been removed already');
      return state.removeToken(token);
    },
    PAST_FEATURES.tokens,
  ),
};
