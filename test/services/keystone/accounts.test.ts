/** The account of a project: how it begins and ends, and what its tokens can do. */
import { hash } from 'node:crypto';
import { expect, it, vi } from 'vitest';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { FilesSite } from '../../../src/gateway/files/site.ts';
import { ROUTES } from '../../../src/gateway/swift/credentials.ts';
import { TicketDownloads } from '../../../src/gateway/swift/tickets/downloads.ts';
import { KEYSTONE_ISSUER, REVOCATION_MS } from '../../../src/objects/index.ts';
import { GRANT_MS } from '../../../src/services/keystone/validations.ts';
import { idOf, siteTarget } from '../../backup/site/support.ts';
import { settle } from '../../objects/support.ts';
import { DEFINITION } from '../../registry/standby/support.ts';
import { PROJECT, rolesNamed } from '../../support/keystone-token.ts';
import { HOME, setUp } from './site.ts';

const USER = { account: PROJECT, user: 'keystone' };
const OTHER = 'f6'.repeat(16);
const READER = { roles: rolesNamed('Reader') };

/** The project has the object `box/a`. */
async function withObject() {
  const site = await setUp();
  const token = site.issue();
  expect(await site.statusOf(token, `PUT ${HOME}/box`)).toBe(201);
  expect(await site.statusOf(token, `PUT ${HOME}/box/a`, { body: 'content' })).toBe(201);
  return { ...site, token };
}

async function linkProject({ addUser, admin, clock }: Awaited<ReturnType<typeof setUp>>) {
  await addUser(`${PROJECT}:keystone`);
  await admin.request('linkUser', { ...USER, body: { issuer: KEYSTONE_ISSUER, subject: PROJECT, displayName: null } });
  clock.advance(1000);
}

it('gives a member the account of the project, a reader only reads, and another project nothing', async () => {
  const { token, issue, send, statusOf } = await withObject();
  const [reader, stranger] = [issue({ ...READER, user: { id: 'Ben Ode' } }), issue({ project: { id: OTHER } })];
  await send(token, `POST ${HOME}`, { headers: { 'x-account-meta-temp-url-key': 'secret' } });
  const logged = { user: `${PROJECT}:keystone`, keyName: '@keystone:Ben Ode' };
  expect(await send(reader, `GET ${HOME}/box/a`)).toMatchObject({ text: 'content', ...logged });
  expect(JSON.stringify(await send(reader, `HEAD ${HOME}`))).not.toContain('secret');
  expect([await statusOf(reader, `DELETE ${HOME}/box/a`), await statusOf(stranger, `GET ${HOME}/box/a`)]).toEqual([
    403, 403,
  ]);
  expect(await statusOf(token, `PUT ${HOME}/box/large`, { body: 'x'.repeat(100) })).toBe(413);
  expect(await statusOf(token, `POST ${HOME}`, { headers: { 'x-account-quota-bytes': '' } })).toBe(403);
});

it('makes one account of fifty first requests at five nodes', async () => {
  const { issue, statusOf, admin } = await setUp();
  const puts = Array.from({ length: 50 }, (_, place) => statusOf(issue(), `PUT ${HOME}/${place}`, { node: place % 5 }));
  expect(await Promise.all(puts)).toEqual(Array(50).fill(201));
  expect(await admin.request('listAccounts', {})).toMatchObject([{ account: PROJECT, users: 1, quotaBytes: 100 }]);
});

it.each(['admin', 'keystone'])('adopts no account with the user %s, nor its data without users', async (user) => {
  const { issue, statusOf, addUser, store, admin, finish, clock } = await setUp();
  await store(await addUser(`${PROJECT}:${user}`), { method: 'PUT', path: `${PROJECT}/private` });
  clock.advance(1000);
  expect(await statusOf(issue())).toBe(403);
  await finish(admin.request('removeUser', { account: PROJECT, user }));
  expect(await statusOf(issue())).toBe(403);
  expect(await admin.request('listAccounts', {})).toMatchObject([{ users: 0, quotaBytes: null }]);
});

it('opens an account that the operator has linked, but never as a superuser or for another project', async () => {
  const { issue, statusOf, addUser, admin, finish, clock } = await setUp();
  const outcomes: number[][] = [];
  for (const [fields, subject] of [
    [{ operator: true }, PROJECT],
    [{}, OTHER],
    [{}, PROJECT],
  ] as const) {
    await addUser(`${PROJECT}:keystone`, fields);
    await admin.request('linkUser', { ...USER, body: { issuer: KEYSTONE_ISSUER, subject, displayName: null } });
    clock.advance(1000);
    outcomes.push([await statusOf(issue()), await statusOf(issue({ project: { id: OTHER } }))]);
    await finish(admin.request('removeUser', USER));
    await finish(admin.request('purgeAccount', { account: OTHER, body: {} }));
  }
  expect(outcomes).toEqual([
    [403, 403],
    [403, 403],
    [204, 403],
  ]);
});

it('creates no account without its quota, or during a recovery or a restore', async () => {
  const { issue, statusOf, objects, registry, access } = await setUp();
  vi.spyOn(objects, 'changeAccount').mockRejectedValueOnce(new ArchipelagoError('no-space', 'full'));
  expect(await statusOf(issue())).toBe(507);
  vi.spyOn(registry, 'awaitsAdoption', 'get').mockReturnValueOnce(true);
  expect(await statusOf(issue())).toBe(503);
  await access.propose({ type: 'beginSiteRestore', startedAt: access.now(), clusterId: 'c', scheduleIds: [] });
  expect([await statusOf(issue()), registry.users()]).toEqual([503, []]);
});

it('creates no account on a standby until the site restore after its promotion', async () => {
  const { issue, send, statusOf, access, registry, clock } = await setUp();
  async function restore() {
    const startedAt = access.now();
    await access.propose({ type: 'beginSiteRestore', startedAt, clusterId: 'c', scheduleIds: [] });
    await access.propose({ type: 'confirmSiteRestore', startedAt, adoptBackups: false });
    clock.advance(1000);
  }
  await restore();
  await access.propose({ type: 'followStandby', standby: DEFINITION });
  expect(await send(issue(), `GET ${HOME}`)).toMatchObject({ status: 503, text: expect.stringContaining('standby') });
  await access.propose({ type: 'beginPromotion', standbyId: DEFINITION.standbyId, promotedAt: access.now() });
  expect([await statusOf(issue()), registry.users()]).toEqual([503, []]);
  await restore();
  expect(await statusOf(issue())).toBe(204);
});

it('creates accounts on a standby that serves projects of its own', async () => {
  const site = await setUp();
  await site.access.propose({ type: 'followStandby', standby: DEFINITION });
  await linkProject(site);
  expect(await site.statusOf(site.issue({ project: { id: OTHER } }), `HEAD /v1/AUTH_${OTHER}`)).toBe(204);
});

it('leaves a name alone that a restore has reserved, and keeps a quota that was set in advance', async () => {
  const { issue, statusOf, access, files, admin } = await setUp();
  await access.propose({ type: 'reserveAccount', name: PROJECT, accountId: 'id', replaces: null });
  expect(await statusOf(issue())).toBe(403);
  await files('changeAccount', { account: OTHER, headers: {}, quota: { bytes: 7, objects: null } });
  expect(await statusOf(issue({ project: { id: OTHER } }), `HEAD /v1/AUTH_${OTHER}`)).toBe(204);
  expect(await admin.request('getQuota', { account: OTHER })).toMatchObject({ quotaBytes: 7 });
});

it('closes a suspended project to all its users, and revives no older token', async () => {
  const { token, issue, statusOf, admin, finish, clock } = await withObject();
  await finish(admin.request('suspendUser', USER));
  expect([await statusOf(token), await statusOf(issue({ user: { id: 'new' } }))]).toEqual([403, 403]);
  await finish(admin.request('resumeUser', USER));
  clock.advance(1000);
  expect([await statusOf(token), await statusOf(issue())]).toEqual([401, 204]);
});

it('ends the older tokens with a reset', async () => {
  const { token, issue, statusOf, admin, finish, clock } = await withObject();
  clock.advance(1000);
  await finish(admin.request('resetAccount', { account: PROJECT, body: {} }));
  expect([await statusOf(token), await statusOf(issue(), `GET ${HOME}/box/a`)]).toEqual([401, 200]);
});

it('keeps the data of a removed user closed, and starts an empty account after a purge', async () => {
  const { token, statusOf, admin, finish, addUser, store } = await withObject();
  const headers = { 'x-object-sharing': `read=${PROJECT}` };
  await store(
    await addUser('demo:anna'),
    { method: 'PUT', path: 'demo/b', headers: { 'x-container-read': PROJECT } },
    { method: 'PUT', path: 'demo/b/a', body: 'x', headers },
  );
  await finish(admin.request('removeUser', USER));
  expect(await statusOf(token)).toBe(403);
  await finish(admin.request('purgeAccount', { account: PROJECT, body: {} }));
  expect([await statusOf(token, `GET ${HOME}/box`), await statusOf(token, 'GET /v1/AUTH_demo/b/a')]).toEqual([
    404, 403,
  ]);
});

it('gives a project nothing of an empty account that has had its name', async () => {
  const { issue, statusOf, admin, finish, addUser, store } = await setUp();
  await addUser(`${PROJECT}:admin`);
  await store(
    await addUser('demo:anna'),
    { method: 'PUT', path: 'demo/b', headers: { 'x-container-read': PROJECT } },
    { method: 'PUT', path: 'demo/b/a', body: 'x', headers: { 'x-object-sharing': `read=${PROJECT}` } },
  );
  await finish(admin.request('removeUser', { account: PROJECT, user: 'admin' }));
  const token = issue();
  expect([await statusOf(token, `HEAD ${HOME}`), await statusOf(token, 'GET /v1/AUTH_demo/b/a')]).toEqual([204, 403]);
});

it.each(['identifyAccounts', 'removeUser', 'removeAll', 'endTenancy', 'changeAccount', 'forgetAccount'])(
  'creates no account without its quota while a purge waits for %s',
  async (step) => {
    const { token, statusOf, admin, finish, calls, clock } = await withObject();
    const [before, release] = [calls.count(step), calls.hold(step)];
    const purge = admin.request('purgeAccount', { account: PROJECT, body: {} });
    for (let turn = 0; turn < 20 && calls.count(step) === before; turn++, await settle()) clock.advance(500);
    const isClosed = step !== 'identifyAccounts' && step !== 'removeUser';
    expect.soft(await statusOf(token, `HEAD ${HOME}`, { node: 1 })).toBe(isClosed ? 403 : 204);
    release();
    expect(await finish(purge)).toMatchObject({ done: true });
    expect(await statusOf(token, `HEAD ${HOME}`, { node: 2 })).toBe(204);
    expect(await admin.request('listAccounts', {})).toMatchObject([{ containers: 0, quotaBytes: 100 }]);
  },
);

it('purges an empty account whose project keeps sending requests', async () => {
  const { issue, statusOf, admin, finish, registry } = await setUp();
  expect(await statusOf(issue())).toBe(204);
  const purge = admin.request('purgeAccount', { account: PROJECT, body: {} });
  await settle();
  expect([registry.users(), await statusOf(issue())]).toEqual([[], 403]);
  expect(await finish(purge)).toMatchObject({ done: true });
});

it('gives the quota to an account whose creation has spanned a purge', async () => {
  const { issue, statusOf, admin, finish, calls } = await setUp();
  const release = calls.hold('enrollUser');
  const first = statusOf(issue());
  while (calls.count('enrollUser') === 0) await settle();
  await finish(admin.request('purgeAccount', { account: PROJECT, body: {} }));
  release();
  expect(await first).toBe(204);
  expect(await admin.request('getQuota', { account: PROJECT })).toMatchObject({ quotaBytes: 100 });
});

it('leaves a name open after the purge of an unknown account', async () => {
  const { issue, statusOf, admin, finish } = await setUp();
  const purge = finish(admin.request('purgeAccount', { account: PROJECT, body: {} }));
  await expect(purge).rejects.toMatchObject({ code: 'not-found' });
  expect(await statusOf(issue())).toBe(204);
});

it('exchanges a token for no key, member or session', async () => {
  const { token, send, statusOf, registry, credentials, nodes } = await withObject();
  const before = registry.users();
  for (const [path, methods] of Object.entries(ROUTES))
    for (const method of Object.keys(methods))
      expect((await send(token, `${method} /v1/${path}`)).text).toContain('A Keystone token cannot');
  const user = `${PROJECT}:keystone`;
  expect(await statusOf(token, 'GET /auth/v1.0', { headers: { 'x-auth-user': user, 'x-auth-key': token } })).toBe(401);
  expect(await statusOf(token, 'POST /v1/session', { body: JSON.stringify({ user, key: token }) })).toBe(401);
  // The control process refuses it too.
  const by = (await nodes[0]!.core.authentication.identify(token))!;
  const change = credentials.change({ by, idempotencyKey: null, change: { kind: 'addMember', name: 'm' } });
  await expect(change).rejects.toMatchObject({ code: 'forbidden' });
  await expect(credentials.reset({ ...USER, name: USER.user, by, key: null })).rejects.toMatchObject({
    code: 'forbidden',
  });
  expect(registry.users()).toEqual(before);
});

it('ends a ticket, and an upload in flight, with the revocation of the token', async () => {
  const { token, send, statusOf, issue, revoke, clock, nodes } = await withObject();
  const { url } = JSON.parse((await send(token, 'POST /v1/tickets', { body: '{"bucket":"box","name":"a"}' })).text);
  const { origin, pathname } = new URL(url);
  const download = async () =>
    (await new TicketDownloads(nodes[0]!.core).handle({ method: 'HEAD', url: pathname, origin, headers: {} })).status;
  async function* slowly(meanwhile: () => unknown) {
    yield Buffer.from('new');
    meanwhile();
    clock.advance(GRANT_MS + REVOCATION_MS);
  }
  expect([await statusOf(token, `PUT ${HOME}/box/b`, { body: slowly(() => null) }), await download()]).toEqual([
    201, 200,
  ]);
  expect(await statusOf(token, `PUT ${HOME}/box/a`, { body: slowly(() => revoke(token)) })).toBe(401);
  expect(await download()).toBeGreaterThan(400);
  expect((await send(issue(), `GET ${HOME}/box/a`)).text).toBe('content');
});

it.each([
  ['nothing else', 201],
  ['a suspension', 403],
  ['a resumption', 401],
  ['a reset', 401],
  ['a purge', 401],
] as const)('answers an upload that outlasts its token and %s with %i', async (event, status) => {
  const { token, statusOf, issue, revoke, clock, admin, finish } = await withObject();
  async function* body() {
    yield Buffer.from('new');
    clock.advance(2 * 3_600_000);
    revoke(token);
    expect(await statusOf(token)).toBe(401);
    if (event === 'a suspension' || event === 'a resumption') await finish(admin.request('suspendUser', USER));
    if (event === 'a resumption') await finish(admin.request('resumeUser', USER));
    if (event === 'a reset') await finish(admin.request('resetAccount', { account: PROJECT, body: {} }));
    if (event !== 'a purge') return;
    await finish(admin.request('purgeAccount', { account: PROJECT, body: {} }));
    expect(await statusOf(issue(), `PUT ${HOME}/box`)).toBe(201);
  }
  expect(await statusOf(token, `PUT ${HOME}/box/b`, { body: body() })).toBe(status);
});

it.each([
  ['*:*', 200],
  [`${PROJECT}:*`, 200],
  [PROJECT, 200],
  ['*:keystone', 403],
  [`*:${'b2'.repeat(16)}`, 403],
  [`${PROJECT}:${'b2'.repeat(16)}`, 403],
])("answers another account's ACL entry %s with %i", async (entry, status) => {
  const { issue, statusOf, addUser, store } = await setUp();
  const headers = { 'x-container-read': entry, 'x-container-write': entry };
  await store(
    await addUser('demo:anna'),
    { method: 'PUT', path: 'demo/b', headers },
    { method: 'PUT', path: 'demo/b/a', body: 'x' },
  );
  expect(await statusOf(issue(), 'GET /v1/AUTH_demo/b/a')).toBe(status);
  for (const roles of [rolesNamed('reader'), []])
    expect(await statusOf(issue({ roles }), 'PUT /v1/AUTH_demo/b/a')).toBe(403);
});

it('shares between projects, and serves the link of a manifest after the token of its writer has ended', async () => {
  const { token, issue, revoke, send, statusOf, clock } = await withObject();
  const stranger = issue({ project: { id: OTHER } });
  expect(await statusOf(stranger, `GET ${HOME}/box/a`)).toBe(403);
  await send(token, `POST ${HOME}/box/a?update`, { headers: { 'x-object-sharing': `read=${OTHER}` } });
  expect(await statusOf(stranger, `GET ${HOME}/box/a`)).toBe(200);
  await send(token, `PUT ${HOME}/box/whole`, { headers: { 'x-object-manifest': 'box/a', 'x-object-public': 'true' } });
  const link = String((await send(token, `HEAD ${HOME}/box/whole`)).headers['x-object-public']).slice(-40);
  revoke(token);
  clock.advance(GRANT_MS);
  expect((await send(null, `GET /v1/public/${link}`)).text).toBe('content');
});

it('lets the next token of the same Keystone user, but no other user, commit posted blocks', async () => {
  const { token, issue, statusOf } = await withObject();
  const headers = { 'content-type': 'application/octet-stream' };
  expect(await statusOf(token, `POST ${HOME}/box?update`, { headers, body: 'block' })).toBe(202);
  const body = JSON.stringify({ bytes: 5, hashes: [hash('sha256', 'block')] });
  const commit = (by: string) => statusOf(by, `PUT ${HOME}/box/b?hashmap`, { body });
  expect([await commit(issue({ user: { id: 'other' } })), await commit(issue())]).toEqual([409, 201]);
});

it('has the same rights at the listener of the files page', async () => {
  const { issue, nodes } = await withObject();
  const gateway = { scheme: 'http', host: '127.0.0.1', port: 2, publicUrl: null };
  const site = new FilesSite({ swift: nodes[0]!.swift, gateway });
  const request = { url: `${HOME}/box/a`, origin: 'http://127.0.0.1:1', headers: { 'x-auth-token': issue(READER) } };
  const statusOf = async (method: string) => (await site.handle({ ...request, method })).status;
  expect([await statusOf('HEAD'), await statusOf('DELETE')]).toEqual([200, 403]);
});

it('returns with a site restore, and so does the suspension of another project', async () => {
  const [lost, rebuilt] = [await setUp(), await setUp()];
  const statusesAt = ({ issue, statusOf }: typeof lost) =>
    Promise.all([PROJECT, OTHER].map((id) => statusOf(issue({ project: { id } }), `HEAD /v1/AUTH_${id}`)));
  expect(await statusesAt(lost)).toEqual([204, 204]);
  await lost.finish(lost.admin.request('suspendUser', { ...USER, account: OTHER }));
  // The fixture's index cannot list its accounts.
  vi.spyOn(lost.registry, 'table').mockReturnValue(null);
  const site = siteTarget();
  vi.spyOn(site.context.target, 'isEncrypted', 'get').mockReturnValue(true);
  const { accounts, secrets } = await lost.admin.request('describeSite', { body: { withSecrets: true } });
  await site.run(1, { accounts, secrets });
  const request = async (name: string, input: never) =>
    name === 'clusterStatus' || name === 'whoAmI'
      ? { level: rebuilt.registry.level, clusterId: 'c' }
      : rebuilt.admin.request(name as 'restoreUsers', input);
  await restoreSite({ all: true, run: idOf(1) }, { ...site.context, client: { request } } as never);
  expect(rebuilt.registry.users()).toHaveLength(2);
  expect(await statusesAt(rebuilt)).toEqual([204, 403]);
});
