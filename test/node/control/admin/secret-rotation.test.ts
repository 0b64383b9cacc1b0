/** `cluster rotate-secret`, through the admin handlers and the object gateway. */
import { expect, it } from 'vitest';
import { signToken } from '../../../../src/objects/auth/tokens.ts';
import { newAccountCluster } from './account-cluster.ts';

it('refuses cached tokens, and tokens signed with the old secret, as soon as it returns', async () => {
  const cluster = await newAccountCluster();
  const anna = await cluster.addUser('demo:anna');
  // A token that can be forged from a backup, in the format of 0.3.0 and without an expiry.
  const claims = {
    account: 'demo',
    user: 'anna',
    issuedAtMs: Number.MAX_SAFE_INTEGER,
    expiresAtMs: Number.MAX_SAFE_INTEGER,
    keySign: null,
  };
  const forged = { 'x-auth-token': signToken(cluster.registry.tokenSecret!, claims) };
  const statuses = (...tokens: (typeof anna)[]) =>
    Promise.all(tokens.map(async (token) => (await cluster.request({ method: 'HEAD', path: 'demo' }, token)).status));
  expect(await statuses(anna, forged)).toEqual([204, 204]);

  expect(await cluster.finish(cluster.admin.request('rotateSecret'))).toEqual({ rotated: true });
  expect(await statuses(anna, forged, await cluster.addUser('demo:bob'))).toEqual([401, 401, 204]);
});
