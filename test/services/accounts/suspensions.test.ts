/** `account suspend` and `account resume`, as clients of the object gateway see them. */
import { createHmac } from 'node:crypto';
import { expect, it } from 'vitest';
import type { RequestHeaders } from '../../gateway/swift/client.ts';
import { newAccountCluster } from './account-cluster.ts';

const FILE = 'demo/box/file';

async function setUp() {
  const cluster = await newAccountCluster();
  const { addUser, admin, authentication, finish, swift } = cluster;
  const [anna, carl, bob] = [
    await addUser('demo:anna'),
    await addUser('demo:carl', { member: true }),
    await addUser('other:bob'),
  ];
  const call = (method: string, url: string, headers: RequestHeaders = {}) =>
    swift.handle({ method, url, origin: '', headers });
  await cluster.store(
    anna,
    { method: 'PUT', path: 'demo/box', headers: { 'x-container-meta-temp-url-key': 'k' } },
    {
      method: 'PUT',
      path: FILE,
      body: '',
      headers: { 'x-object-public': 'true', 'x-object-sharing': 'read=other:bob' },
    },
  );
  const path = `/v1/AUTH_${FILE}`;
  const link = String((await call('HEAD', path, anna)).headers['x-object-public']);
  const { key, s3 } = JSON.parse(String((await call('PUT', '/v1/keys/laptop', anna)).body));
  const signature = createHmac('sha256', 'k').update(`GET\n9999999999\n${path}`).digest('hex');
  const reads = async (url: string, headers?: RequestHeaders) => (await call('GET', url, headers)).status === 200;
  /** Names the kinds of access that work. */
  async function working(): Promise<string> {
    const results = {
      token: await reads(path, anna),
      key: (await authentication.authenticate('demo', 'anna', key)) !== null,
      s3: typeof (await authentication.identifySigner(s3.accessKey, (secret) => secret === s3.secretKey)) === 'object',
      temporaryUrl: await reads(`${path}?temp_url_expires=9999999999&temp_url_sig=${signature}`),
      link: await reads(link),
      share: await reads(path, bob),
      member: await reads('/v1/whoami', carl),
    };
    return Object.entries(results)
      .flatMap(([name, works]) => (works ? name : []))
      .join(' ');
  }
  // This also fills the gateway's caches.
  expect(await working()).toBe('token key s3 temporaryUrl link share member');
  const change = (name: 'suspendUser' | 'resumeUser', user = 'anna') =>
    finish(admin.request(name, { account: 'demo', user }));
  return { ...cluster, anna, call, working, change };
}

it('closes the account with its only admin, and a resumption returns all but the tokens', async () => {
  const { working, change } = await setUp();
  expect(await change('suspendUser')).toMatchObject({ accountClosed: true, suspendedAt: expect.any(String) });
  expect(await working()).toBe('');
  expect(await change('resumeUser')).not.toHaveProperty('suspendedAt');
  expect(await working()).toBe('key s3 temporaryUrl link share member');
});

it('refuses the temporary URLs of an account with another admin, and outlasts a reset', async () => {
  const { working, change, addUser, admin, finish, authentication } = await setUp();
  await addUser('demo:ben');
  expect(await change('suspendUser')).toMatchObject({ accountClosed: false, temporaryUrlsRefused: true });
  expect([await working(), await working()]).toEqual(['link share member', 'link share member']);
  const { key } = await finish(admin.request('resetAccount', { account: 'demo', body: { user: 'anna' } }));
  expect(await authentication.authenticate('demo', 'anna', key)).toBeNull();
});

it('blocks only a suspended member, whom the account admin can neither rekey nor remove', async () => {
  const { working, change, call, anna, finish } = await setUp();
  await change('suspendUser', 'carl');
  expect((await finish(call('POST', '/v1/members/carl/key', anna))).status).toBe(403);
  expect((await finish(call('DELETE', '/v1/members/carl', anna))).status).toBe(403);
  expect(await working()).toBe('token key s3 temporaryUrl link share');
});

it('refuses a change of keys and an upload that were admitted before the suspension', async () => {
  const { change, authentication, credentials, anna, swift, finish } = await setUp();
  const by = (await authentication.identify(anna['x-auth-token']))!;
  async function* body() {
    await change('suspendUser');
    yield Buffer.from('x');
  }
  const headers = { ...anna, 'content-length': '1' };
  const upload = await swift.handle({ method: 'PUT', url: `/v1/AUTH_${FILE}`, origin: '', headers, body: body() });
  expect(upload.status).toBe(401);
  const late = credentials.change({ by, idempotencyKey: null, change: { kind: 'addMember', name: 'eve' } });
  await expect(finish(late)).rejects.toMatchObject({ code: 'forbidden' });
});

it('is not ended by the removal of the only admin, nor by an interrupted purge', async () => {
  const { working, change, admin, finish, calls, registry } = await setUp();
  await change('suspendUser');
  const removal = finish(admin.request('removeUser', { account: 'demo', user: 'anna' }));
  await expect(removal).rejects.toMatchObject({ code: 'conflict' });
  expect(await working()).toBe('');
  const remaining: string[] = [];
  registry.onChange(
    ({ kind }) => kind === 'users' && remaining.push(`${registry.usersOf('demo').map(({ name }) => name)}`),
  );
  await finish(admin.request('purgeAccount', { account: 'demo', body: { resume: false } }));
  expect([remaining, calls.count('removeUser')]).toEqual([['anna', ''], 2]);
});

it('does not return the temporary URLs with the removal of a suspended admin', async () => {
  const { working, change, admin, finish, addUser } = await setUp();
  await addUser('demo:ben');
  await change('suspendUser', 'ben');
  await finish(admin.request('removeUser', { account: 'demo', user: 'ben' }));
  expect(await working()).toBe('token key s3 link share member');
});
