/** Which tokens are accepted, and for how long. `gate.system.test.ts` has the requests. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { Authenticator } from '../../../src/gateway/admin/authenticator.ts';
import { generateToken } from '../../../src/gateway/admin/token-format.ts';

function start() {
  const clock = new ManualClock();
  const { token, tokenId, secretHash } = generateToken();
  const state = { file: 'from the file', isRevoked: false };
  const stored = { name: 'ci', role: 'reader', secretHash, expiresAtMs: clock.wallMs() + 1000 } as const;
  const withoutQuorum = {
    find: (id: string) => (id === tokenId && !state.isRevoked ? stored : null),
    catchUp: async () => false,
    mayHaveQuorum: () => false,
  };
  return { clock, token, state, authenticator: new Authenticator(() => state.file, withoutQuorum, clock) };
}

it('refuses a wrong secret, an unknown id, and the empty token of a node without a token file', async () => {
  const { authenticator, token, state } = start();
  state.file = '';
  for (const wrong of [token.slice(0, -64) + '0'.repeat(64), generateToken().token, ''])
    expect(await authenticator.authenticate(wrong)).toBeNull();
});

it.each(['expiry', 'revocation', 'a new token file'])('invalidates a principal on %s', async (event) => {
  const { authenticator, token, state, clock } = start();
  const principal = (await authenticator.authenticate(event === 'a new token file' ? state.file : token))!;
  clock.advance(999);
  expect(principal.isValid()).toBe(true);
  if (event === 'expiry') clock.advance(1);
  else if (event === 'revocation') state.isRevoked = true;
  else state.file = 'new';
  expect(principal.isValid()).toBe(false);
});

it('admits only reads and the token file without a quorum', async () => {
  const { authenticator, token, state } = start();
  const principal = (await authenticator.authenticate(token))!;
  await authenticator.catchUp(principal, false);
  await expect(authenticator.catchUp(principal, true)).rejects.toMatchObject({ code: 'unavailable' });
  await authenticator.catchUp((await authenticator.authenticate(state.file))!, true);
});
