/** `account reset`, through the object gateway, its client and the admin API. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type HttpRequest, text } from '../../../src/gateway/object-http/exchange.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { resetAccount } from '../../../src/object-client/reset.ts';
import { withSession } from '../../../src/object-client/session.ts';
import { Step } from '../../../src/objects/index/step.ts';
import { encodeLifecycle } from '../../../src/objects/index.ts';
import type { Request, RequestHeaders } from '../../gateway/swift/client.ts';
import { newAccountCluster } from './account-cluster.ts';

const BOX = { account: 'demo', container: 'box' };
const PUBLISH = { 'x-object-public': 'true' };
/** The requests that create access, by their index call. */
const GRANTS = {
  changeContainer: { method: 'PUT', path: 'demo/box', headers: { 'x-container-meta-temp-url-key-2': 'leaked' } },
  changeAccount: { method: 'POST', path: 'demo', headers: { 'x-account-meta-temp-url-key': 'leaked' } },
  commit: { method: 'PUT', path: 'demo/box/dir/file', headers: PUBLISH, body: '' },
  changeSharing: { method: 'POST', path: 'demo/box/dir?update', headers: { 'x-object-public': 'folder' } },
} satisfies Record<string, Request>;

async function leakedAccount() {
  const cluster = await newAccountCluster();
  const anna = await cluster.addUser('demo:anna');
  await cluster.store(anna, ...Object.values(GRANTS));
  async function post(headers: RequestHeaders, fields: object = { confirm: 'demo' }) {
    const body = ReadableStream.from([Buffer.from(JSON.stringify(fields))]);
    const response = await cluster.finish(
      cluster.swift.handle({ method: 'POST', url: '/v1/reset', origin: '', headers, body }),
    );
    return response.status === 200 ? JSON.parse(String(response.body)) : response.status;
  }
  return {
    ...cluster,
    anna,
    post,
    reset: () => cluster.finish(cluster.admin.request('resetAccount', { account: 'demo', body: {} })),
    /** The number of links and temporary URL keys in the index. */
    secrets: () =>
      cluster.table.entries.filter(
        ({ key, value }) => String(Buffer.from(key))[0] === 'y' || Buffer.from(value).includes('leaked'),
      ).length,
  };
}

it('ends keys, temporary URLs and links despite a Deny, a rate limit and a full store, and lists the rest', async () => {
  const { anna, addUser, store, objects, post, secrets, request, authentication, core } = await leakedAccount();
  const users = [
    anna,
    await addUser('demo:ben'),
    await addUser('demo:carl', { member: true }),
    await addUser('demo:root', { operator: true }),
  ];
  await store(
    await addUser('demo2:bob'),
    ...Object.values(GRANTS).map((each) => ({ ...each, path: each.path.replace('demo', 'demo2') })),
  );
  await store(
    anna,
    { method: 'POST', path: 'demo', headers: { 'x-account-group-team': 'demo2' } },
    { method: 'POST', path: 'demo/box/dir?update', headers: { 'x-object-sharing': 'read=demo2' } },
    { method: 'PUT', path: 'demo/more', headers: { 'x-container-read': '.r:*', 'x-versions-enabled': 'true' } },
  );
  for (const body of ['old', 'new']) {
    await store(anna, { method: 'PUT', path: 'demo/more/x', headers: PUBLISH, body });
    await objects.changeAttributes({ ...BOX, container: 'more', name: 'x', change: { isPublic: true } });
  }
  const Statement = [
    { Effect: 'Deny', Principal: '*', Action: 's3:*', Resource: ['arn:aws:s3:::box', 'arn:aws:s3:::box/*'] },
  ];
  const rules = [{ id: 'wipe', isEnabled: true, filter: {}, expiration: { days: 1 } }];
  await objects.changeConfiguration({ ...BOX, kind: 'policy', text: JSON.stringify({ Statement }) });
  await objects.changeConfiguration({ ...BOX, kind: 'lifecycle', text: encodeLifecycle(rules) });
  const refused = [
    await post({}),
    await post(users[2]!),
    await post(anna, {}),
    await post(anna, { confirm: 'demo', key: 'weak' }),
  ];
  expect([refused, secrets()]).toEqual([[401, 403, 400, 400], 9]);

  // A full store refuses exactly the steps that grow.
  const grow = vi.spyOn(Step.prototype, 'grow');
  onTestFinished(() => grow.mockRestore());
  Object.assign(core, { rateLimiter: { admit: async () => false } });
  const { key, review, ...report } = await post(anna);
  Object.assign(core, { rateLimiter: undefined });
  expect(grow).not.toHaveBeenCalled();
  expect([report, secrets()]).toMatchObject([
    { ended: { temporaryUrlKeys: 2, links: 3 }, unfinished: [], unlisted: [] },
    4,
  ]);
  const responses = await Promise.all(users.map((user) => request({ method: 'HEAD', path: 'demo' }, user)));
  expect(responses.map(({ status }) => status)).toEqual([401, 401, 401, 204]);
  expect(await authentication.authenticate('demo', 'anna', key)).toHaveProperty('token');
  expect(review.map((item: object) => Object.values(item).join(' ').split(';')[0])).toEqual([
    'acl object:/demo/more anyone can read',
    'admin demo:ben has no key',
    'group team demo2',
    "lifecycle object:/demo/box rule 'wipe' deletes objects with prefix ''",
    'member demo:carl has no key',
    'object-acl object:/demo/more/x anyone can read',
    'object-acl object:/demo/more/x once an old version is restored, anyone can read',
    'policy object:/demo/box a Deny restricts box, box/*',
    'share object:/demo/box/dir without the Deny, the admins of demo2 can read',
    'superuser demo:root keeps all keys',
  ]);
});

it('lists neither hiding shares nor removed users, and returns no share that it has not listed', async () => {
  const { anna, addUser, store, request, reset, admin, finish, authentication, objects } = await leakedAccount();
  const bob = await addUser('other:bob');
  await addUser('demo:carl', { member: true });
  const share = (name: string, entries: string) => ({
    ...{ method: 'POST', path: `demo/box/${name}?update` },
    headers: { 'x-object-sharing': entries },
  });
  await store(
    anna,
    { method: 'POST', path: 'demo/box?trash=set&retention=2592000' },
    ...['gone', 'hidden', 'left', 'live'].map((name) => ({ method: 'PUT', path: `demo/box/${name}/a`, body: 'a' })),
    ...[share('gone/', 'read=other'), share('hidden/', 'read=.none')],
    ...[share('left/', 'read=demo:carl'), share('live/', 'read=demo:carl;write=other')],
    { method: 'DELETE', path: 'demo/box/gone/a' },
  );
  await objects.endShares({ ...BOX, name: 'gone/' });
  await finish(admin.request('removeUser', { account: 'demo', user: 'carl' }));
  const { key, review } = await reset();
  expect(review.map(({ name, detail }) => `${name}: ${detail}`)).toEqual([
    'object:/demo/box/live/: the admins of other can read, write and delete',
    'object:/demo/box: keeps deleted objects for 30 days',
  ]);
  const { token } = (await authentication.authenticate('demo', 'anna', key)) as { token: string };
  await store(
    { 'x-auth-token': token },
    { method: 'POST', path: 'demo/box?trash=restore&prefix=gone/&keep-access=true' },
  );
  const statuses = [{ 'x-auth-token': token }, bob].map((user) =>
    request({ method: 'GET', path: 'demo/box/gone/a' }, user),
  );
  expect((await Promise.all(statuses)).map(({ status }) => status)).toEqual([200, 403]);
});

it.each([...Object.entries(GRANTS), ['look', GRANTS.changeSharing] as const])(
  'refuses a request of the leaked key that was delayed in %s',
  async (call, grant) => {
    const { anna, objects, request, reset, secrets } = await leakedAccount();
    const name = call as 'look';
    const original = objects[name].bind(objects);
    vi.spyOn(objects, name).mockImplementationOnce((delayed) => reset().then(() => original(delayed)));
    expect([(await request(grant, anna)).status, secrets()]).toEqual([401, 0]);
  },
);

it.each(['markAccessReset', 'changeContainer', 'revokeLinks', 'publicObjects'])(
  'delivers the key if %s fails, and a repetition finishes',
  async (call) => {
    const { calls, reset, secrets, authentication } = await leakedAccount();
    calls.fail(call);
    const { key, unfinished } = await reset();
    expect(unfinished).toEqual([expect.stringContaining('(io-error)')]);
    expect(await authentication.authenticate('demo', 'anna', key)).toHaveProperty('token');
    expect([(await reset()).unfinished, secrets()]).toEqual([[], 0]);
  },
);

it('ends the keys before it marks the account, and marks it before it removes anything', async () => {
  const { calls, reset } = await leakedAccount();
  await reset();
  const order = [
    'resetAccountKeys',
    'markAccessReset',
    'changeAccount',
    'revokeLinks',
    'revokeLinks',
    'markAccessReset',
  ];
  expect(calls.started.filter((name) => order.includes(name))).toEqual(order);
});

it.each([1, 2])('leaves the client with its new key after %i lost responses', async (losses) => {
  const { swift, finish, reset, authentication } = await leakedAccount();
  let attempts = 0;
  const handle = async (request: HttpRequest) => {
    if (request.url !== '/v1/reset') return swift.handle(request);
    const response = await finish(swift.handle(request));
    return attempts++ < losses ? text(504, 'Gateway Timeout') : response;
  };
  const handler = { classify: swift.classify.bind(swift), handle };
  const server = await startObjectServer({ host: '127.0.0.1', port: 0, tls: null, handler, log: silentLog });
  onTestFinished(() => server.close());
  const environment = {
    ST_AUTH: `http://127.0.0.1:${server.port}/auth/v1.0`,
    ST_USER: 'demo:anna',
    ST_KEY: (await reset()).key,
  };
  const options = { environment, clock: systemClock, signal: new AbortController().signal };
  const key = '0123abcd'.repeat(6);
  const result = withSession(options, (session) => resetAccount(session, key, options));
  if (losses === 1) expect(await result).toMatchObject({ key, unfinished: [] });
  else await expect(result).rejects.toMatchObject({ hint: expect.stringContaining(key) });
  expect(await authentication.authenticate('demo', 'anna', key)).toHaveProperty('token');
});
