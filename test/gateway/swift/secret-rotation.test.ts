/** The effect of a new token signing secret on uploads in flight and on temporary URLs. */
import { createHmac } from 'node:crypto';
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { REVOCATION_MS } from '../../../src/objects/auth/authentication.ts';
import { send } from './client.ts';
import { Users } from './users.ts';
import { newWorld } from './world.ts';

const OBJECT = '/v1/AUTH_demo/box/report';
const URL_KEY = 'key of the account';

async function setUp() {
  const clock = new ManualClock();
  const users = new Users(clock);
  const { swift } = newWorld(clock, { authentication: users.authentication });
  const token = await users.add('demo:anna', 'owner');
  await send(swift, { method: 'POST', path: 'demo', headers: { 'x-account-meta-temp-url-key': URL_KEY } }, token);
  await send(swift, { method: 'PUT', path: 'demo/box' }, token);

  /** Like `cluster rotate-secret`, waits until cached tokens have expired. */
  function rotate() {
    const tokenSecret = 'cd'.repeat(32);
    const user = users.user.bind(users);
    vi.spyOn(users, 'tokenSecret').mockResolvedValue(tokenSecret);
    vi.spyOn(users, 'user').mockImplementation(async (...name) => {
      const found = await user(...name);
      return found && { ...found, tokenSecret };
    });
    clock.advance(REVOCATION_MS + 1);
  }

  /** Rotates the secret in the middle of an upload. Returns the statuses of the upload and of a later HEAD. */
  async function uploadAcrossRotation(query: string, credentials: object) {
    async function* body() {
      yield Buffer.from('first');
      rotate();
      yield Buffer.from('second');
    }
    const headers = { 'transfer-encoding': 'chunked', ...credentials };
    const upload = await swift.handle({
      method: 'PUT',
      url: OBJECT + query,
      origin: 'http://x',
      headers,
      body: body(),
    });
    const head = await send(swift, { method: 'HEAD', path: 'demo/box/report' }, await users.add('demo:bob', 'owner'));
    return [upload.status, head.status];
  }
  return { token, uploadAcrossRotation };
}

it('fails an upload in flight that uses a token, and stores no object', async () => {
  const { token, uploadAcrossRotation } = await setUp();
  expect(await uploadAcrossRotation('', token)).toEqual([401, 404]);
});

it('completes an upload in flight that uses a temporary URL', async () => {
  const { uploadAcrossRotation } = await setUp();
  const expires = 4_000_000_000;
  const signature = createHmac('sha256', URL_KEY).update(`PUT\n${expires}\n${OBJECT}`).digest('hex');
  expect(await uploadAcrossRotation(`?temp_url_sig=${signature}&temp_url_expires=${expires}`, {})).toEqual([201, 200]);
});
