/** Who can sign in through the provider, and as which user. */
import { expect, it, vi } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { claimMismatch } from '../../../src/gateway/files/oidc/claims.ts';
import { Enrollment } from '../../../src/services/accounts/enrollment.ts';
import { newAccountCluster } from '../../services/accounts/account-cluster.ts';
import { ANNA, setUp } from './sign-on-nodes.ts';

it('creates an account with a quota for each subject that has the claim, whatever names it claims', async () => {
  const { signIn, call, admin, addUser, store, request, registry } = await setUp();
  const { account, token } = await signIn('x');
  expect(account).toMatch(/^u-\w{14}$/);
  expect(await admin.request('getQuota', { account })).toMatchObject({ quotaBytes: 10, quotaObjects: 5 });
  expect(await call('GET /v1/whoami', token)).toMatchObject({ role: 'owner', displayName: 'anna@example.org' });
  expect((await signIn('x')).account).toBe(account);
  expect((await signIn('X')).account).not.toBe(account);
  expect(await signIn('guest')).toBe('not-linked');
  expect(registry.users()).toHaveLength(2);
  await store(await addUser('demo:anna'), {
    method: 'PUT',
    path: 'demo/box',
    headers: { 'x-container-read': '*:admin' },
  });
  expect((await request({ method: 'GET', path: 'demo/box' }, { 'x-auth-token': token })).status).toBe(403);
});

it('makes one account of fifty first sign-ins at five nodes, and a new one after its purge', async () => {
  const { access, files, admin, finish } = await newAccountCluster();
  const nodes = Array.from({ length: 5 }, () => new Enrollment(access, files));
  const query = { person: { issuer: 'https://a', subject: 'x', displayName: null }, quota: { bytes: 1, objects: 1 } };
  const results = await Promise.all(Array.from({ length: 50 }, (_, place) => nodes[place % 5]!.findUser(query)));
  const accounts = await admin.request('listAccounts', {});
  expect(accounts).toMatchObject([{ users: 1, quotaBytes: 1 }]);
  const { account } = accounts[0]!;
  expect(results).toMatchObject(Array(50).fill({ account }));
  await finish(admin.request('purgeAccount', { account, body: {} }));
  expect(await nodes[0]!.findUser(query)).toMatchObject({ account: expect.not.stringContaining(account) });
});

it('creates no account without its quota, or while a recovery or a restore may still return one', async () => {
  const { signIn, objects, registry, access } = await setUp();
  vi.spyOn(objects, 'changeAccount').mockRejectedValueOnce(new ArchipelagoError('no-space', 'full'));
  expect(await signIn('x')).toBe('no-space');
  vi.spyOn(registry, 'awaitsAdoption', 'get').mockReturnValueOnce(true);
  expect(await signIn('x')).toBe('recovering');
  await access.propose({ type: 'beginSiteRestore', startedAt: access.now(), clusterId: 'c', scheduleIds: [] });
  expect([await signIn('x'), registry.users()]).toEqual(['recovering', []]);
});

it('links one subject of one issuer to one user, until that user is removed', async () => {
  const { signIn, link, addUser, call, finish, clock } = await setUp({ newAccounts: null });
  const carl = { ...ANNA, user: 'carl' };
  const token = (await addUser('demo:anna'))['x-auth-token'];
  await addUser('demo:carl', { member: true });
  await link('x', ANNA, 'https://other.example.org');
  expect(await signIn('x')).toBe('not-linked');
  await Promise.all([link('x', carl), link('x', carl)]);
  await expect(link('x')).rejects.toThrow('linked to user demo:carl');
  await expect(link('y', carl)).rejects.toThrow('linked to subject "x"');
  const session = await signIn('x');
  clock.advance(1);
  await finish(call('POST /v1/members/carl/key', token));
  expect([await call('GET /v1/whoami', session.token), await signIn('x')]).toMatchObject(['unauthenticated', carl]);
  await finish(call('DELETE /v1/members/carl', token));
  await call('PUT /v1/members/carl', token);
  expect(await signIn('x')).toBe('not-linked');
});

it('ends a session for good with a sign-out, a reset, a suspension or an unlink', async () => {
  const { signIn, link, addUser, call, finish, admin, registry } = await setUp();
  await addUser('demo:anna');
  await link('x');
  const endings = [
    async (token: string) => {
      await finish(call('DELETE /v1/session', token));
      await finish(call('DELETE /v1/session', (await signIn('x')).token));
    },
    (token: string) => finish(call('POST /v1/reset', token, { confirm: 'demo' })),
    async () => {
      await finish(admin.request('suspendUser', ANNA));
      expect([await signIn('x'), registry.users().length]).toEqual(['suspended', 1]);
      await admin.request('resumeUser', ANNA);
    },
    () => finish(admin.request('unlinkUser', ANNA)).then(() => link('x')),
  ];
  for (const end of endings) {
    const { token } = await signIn('x');
    expect(await call('GET /v1/whoami', token)).toMatchObject(ANNA);
    await end(token);
    expect(await call('GET /v1/whoami', token)).toBe('unauthenticated');
  }
});

it('lets a session create and revoke keys, but gives it no S3 secret that would outlast it', async () => {
  const { signIn, call, finish, authentication } = await setUp();
  const { account, token } = await signIn('x');
  const { key } = await call('PUT /v1/keys/laptop', token);
  expect(await call('POST /v1/session', '', { user: `${account}:admin`, key })).toMatchObject({ account });
  expect(await finish(call('DELETE /v1/keys/laptop', token))).toEqual({ name: 'laptop' });
  expect(Object.keys(await call('GET /v1/whoami?s3', token))).toEqual([
    'account',
    'user',
    'role',
    'key',
    'displayName',
  ]);
  expect(await authentication.identifySigner(`${account}~admin~@sso`, () => true)).toBe('unknown');
});

it('accepts a response only once, and only with the state, verifier, nonce and issuer of its attempt', async () => {
  const { visit, end, signIn, registry } = await setUp();
  const [own, other] = [await visit('x'), await visit('y')];
  const code = /code=[^&]+/;
  expect(await end({ ...own, query: other.query })).toBe('sign-in-expired');
  expect(await end({ ...own, query: own.query.replace(code, code.exec(other.query)![0]) })).toBe('sign-in-expired');
  expect(await end({ ...own, query: own.query.replace('iss=', 'iss=x') })).toBe('provider-failed');
  expect(await end(await visit('x', (url) => url.replace('nonce=', 'nonce=x')))).toBe('provider-failed');
  expect(await end({ query: own.query })).toBe('invalid-argument');
  expect([await signIn(''), registry.users()]).toEqual(['sign-in-denied', []]);
  expect([await end(own), await end(own)]).toMatchObject([{ user: 'admin' }, 'sign-in-expired']);
});

it('logs why the provider fails, limits the waiting sign-ins, and continues when it works again', async () => {
  const { provider, call, signIn, log, settings, lastDetail } = await setUp();
  settings.issuer += '/';
  expect([await call('POST /v1/oidc/start'), lastDetail()]).toEqual([
    'provider-failed',
    `files.oidc.issuer must be exactly '${provider.issuer}'`,
  ]);
  settings.issuer = provider.issuer;
  provider.faults.isDown = true;
  const results = await Promise.all(Array.from({ length: 65 }, () => call('POST /v1/oidc/start')));
  expect(new Set(results)).toEqual(new Set(['provider-failed', 'rate-limited']));
  expect(log.warn).toHaveBeenCalledTimes(60);
  provider.faults.isDown = false;
  expect(await signIn('x')).toHaveProperty('token');
});

it('refuses an ID token with a wrong signature', async () => {
  const { provider, signIn, log } = await setUp();
  provider.faults.publishesOtherKey = true;
  expect(await signIn('x')).toBe('provider-failed');
  expect(log.warn.mock.lastCall![0].detail).toContain('signature');
});

it.each([
  ['realm.roles', 'files', true],
  ['https://example.org/staff', 'true', true],
  ['https://example.org/staff', true, true],
  ['realm.roles', ['other', 'files'], true],
  ['realm.roles', ['file', 'b'], false],
  ['missing', 'undefined', false],
  ['constructor.name', 'Object', false],
])('the claim %s has the value %s: %s', async (name, value, expected) => {
  const idToken = { realm: { roles: ['a', 'files'] }, 'https://example.org/staff': true };
  expect((await claimMismatch({ idToken, userInfo: async () => ({}) }, name, value)) === null).toBe(expected);
});
