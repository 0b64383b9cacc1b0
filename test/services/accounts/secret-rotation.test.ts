/** The S3 keys of users, and `cluster rotate-secret`, through the admin handlers and the object gateway. */

import { expect, it } from 'vitest';
import type { S3KeysView } from '../../../src/api/admin.ts';
import { hashGeneratedKey } from '../../../src/objects/auth/keys.ts';
import { fingerprintKey, signToken } from '../../../src/objects/auth/tokens.ts';
import { propose } from '../../../src/registry/index.ts';
import { type AccountCluster, newAccountCluster } from './account-cluster.ts';

it('refuses cached tokens, and tokens signed with the old secret, as soon as it returns', async () => {
  const cluster = await newAccountCluster();
  const anna = await cluster.addUser('demo:anna');
  // A token that can be forged from a backup, without an expiry.
  const claims = {
    account: 'demo',
    user: 'anna',
    issuedAtMs: Number.MAX_SAFE_INTEGER,
    expiresAtMs: Number.MAX_SAFE_INTEGER,
    keySign: fingerprintKey(cluster.registry.tokenSecret!, cluster.registry.user('demo', 'anna')!.keyHash),
  };
  const forged = { 'x-auth-token': signToken(cluster.registry.tokenSecret!, claims) };
  const statuses = (...tokens: (typeof anna)[]) =>
    Promise.all(tokens.map(async (token) => (await cluster.request({ method: 'HEAD', path: 'demo' }, token)).status));
  expect(await statuses(anna, forged)).toEqual([204, 204]);

  expect(await cluster.finish(cluster.admin.request('rotateSecret'))).toEqual({ rotated: true });
  expect(await statuses(anna, forged, await cluster.addUser('demo:bob'))).toEqual([401, 401, 204]);
});

const ANNA = { account: 'demo', user: 'anna' };

async function userOf({ authentication }: AccountCluster, { accessKey, secretKey }: S3KeysView): Promise<string> {
  const signer = await authentication.identifySigner(accessKey, (key) => key === secretKey);
  return typeof signer === 'string' ? signer : signer.identity.user;
}

it('issues S3 keys to users who were added before the cluster had an S3 secret', async () => {
  const cluster = await newAccountCluster();
  for (const name of ['anna', 'bob']) {
    const user = { account: 'demo', name, role: 'owner', keyHash: hashGeneratedKey(name), changedAtMs: 0 } as const;
    await propose(cluster.raft, { type: 'addUser', user, tokenSecret: 'ab'.repeat(32) });
  }
  expect(await cluster.authentication.identifySigner('demo~anna', () => true)).toBe('unknown');
  // Both requests find no secret, and propose one.
  const issued = await Promise.all(
    ['anna', 'bob'].map((user) => cluster.admin.request('issueS3Keys', { ...ANNA, user })),
  );
  expect(await Promise.all(issued.map(({ s3 }) => userOf(cluster, s3)))).toEqual(['anna', 'bob']);
  await expect(cluster.admin.request('issueS3Keys', { ...ANNA, user: 'eve' })).rejects.toMatchObject({
    code: 'not-found',
  });
});

it('replaces S3 keys with the key of their user or with the S3 secret, and with nothing else', async () => {
  const cluster = await newAccountCluster();
  const { admin } = cluster;
  const token = await cluster.addUser('demo:bob');
  const first = (await admin.request('addUser', { body: ANNA })).s3!;
  expect(first).toMatchObject({ accessKey: 'demo~anna', secretKey: expect.stringMatching(/^[0-9a-f]{40}$/) });
  expect(await userOf(cluster, first)).toBe('anna');

  const second = (await cluster.finish(admin.request('changeKey', { ...ANNA, body: { key: null } }))).s3!;
  expect([await userOf(cluster, second), await userOf(cluster, first)]).toEqual(['anna', 'mismatch']);

  expect(await cluster.finish(admin.request('rotateS3Secret'))).toEqual({ rotated: true });
  expect(await userOf(cluster, second)).toBe('mismatch');
  expect((await cluster.request({ method: 'HEAD', path: 'demo' }, token)).status).toBe(204);
  const third = (await admin.request('issueS3Keys', ANNA)).s3;
  await cluster.finish(admin.request('rotateSecret'));
  expect((await admin.request('issueS3Keys', ANNA)).s3).toEqual(third);
  expect(await userOf(cluster, third)).toBe('anna');
});
