/** A request clears a name for its user, and stalls while another one gives the name to a user who starts to work. */
import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import { settle } from '../../objects/support.ts';
import { PROJECT } from '../../support/keystone-token.ts';
import { HOME, setUp } from './site.ts';

const BLOCK = { headers: { 'content-type': 'application/octet-stream' }, body: 'block' };
const HASHMAP = JSON.stringify({ bytes: 5, hashes: [hash('sha256', 'block')] });
const URL_KEY = 'x-account-meta-temp-url-key';
const GROUP = 'x-account-group-team';

/** The name of the project has a record in the object index, but no user. */
async function withVacantName() {
  const site = await setUp();
  const { calls, files, addUser, store } = site;
  await files('changeAccount', { account: PROJECT, headers: {} });
  const anna = await addUser('demo:anna');
  await store(anna, { method: 'PUT', path: 'demo/b' });

  /** Resolves when the request is about to make the call. The result resumes it. */
  async function stall<Result>(call: string, request: () => Promise<Result>) {
    const [before, release] = [calls.count(call), calls.hold(call)];
    const result = request();
    await expect.poll(() => calls.count(call)).toBeGreaterThan(before);
    return () => {
      release();
      return site.finish(result);
    };
  }
  const share = (reader: string) =>
    store(anna, { method: 'PUT', path: 'demo/b/a', body: 'x', headers: { 'x-object-sharing': `read=${reader}` } });

  /** Creates all that a cleanup removes. The result checks that it is still there. */
  async function work(token: string) {
    for (const [line, extras] of [
      [`POST ${HOME}`, { headers: { [URL_KEY]: 'new', [GROUP]: 'demo:anna' } }],
      [`PUT ${HOME}/box`, {}],
      [`PUT ${HOME}/box/given`, { body: 'x', headers: { 'x-object-sharing': 'read=demo' } }],
      [`POST ${HOME}/box?update`, BLOCK],
    ] as const)
      expect(await site.statusOf(token, line, extras)).toBeLessThan(300);
    await share(PROJECT);
    return async () => {
      expect({
        posted: await site.statusOf(token, `PUT ${HOME}/box/b?hashmap`, { body: HASHMAP }),
        received: await site.statusOf(token, 'GET /v1/AUTH_demo/b/a'),
        given: (await site.request({ method: 'GET', path: `${PROJECT}/box/given` }, anna)).status,
        headers: (await site.send(token, `HEAD ${HOME}`)).headers,
      }).toMatchObject({ posted: 201, received: 200, given: 200, headers: { [URL_KEY]: 'new', [GROUP]: 'demo:anna' } });
    };
  }
  const create = async (reuse = false) => (await addUser(`${PROJECT}:admin`, { reuse }))['x-auth-token'] as string;
  return { ...site, stall, share, work, create };
}

it.each(['endTenancy', 'revokeGrantee', 'changeAccount'])(
  'a first Keystone request that stalls before %s leaves the account as it is',
  async (call) => {
    const { stall, work, issue, statusOf, files, admin } = await withVacantName();
    const resume = await stall(call, () => statusOf(issue(), `HEAD ${HOME}`, { node: 1 }));
    const expectIntact = await work(issue());
    await files('changeAccount', { account: PROJECT, headers: {}, quota: { bytes: 500, objects: null } });
    expect(await resume()).toBe(204);
    await expectIntact();
    expect(await admin.request('getQuota', { account: PROJECT })).toMatchObject({ quotaBytes: 500 });
  },
);

it.each([
  ['endTenancy', false],
  ['revokeShares', false],
  ['revokeGrantee', false],
  ['changeAccount', true],
])('an `account create` that stalls before %s leaves the account as it is', async (call, reuse) => {
  const { stall, work, create, files } = await withVacantName();
  if (reuse) await files('changeAccount', { account: PROJECT, headers: { [URL_KEY]: 'old' } });
  const resume = await stall(call, () => create(reuse));
  const expectIntact = await work(await create(reuse));
  await expect(resume()).rejects.toMatchObject({ code: 'exists' });
  await expectIntact();
});

it('a stalled creation of a further user leaves the shares of that user', async () => {
  const { stall, create, addUser, share, request } = await withVacantName();
  await create();
  const add = () => addUser(`${PROJECT}:ben`, { member: true });
  const resume = await stall('revokeGrantee', add);
  const ben = await add();
  await share(`${PROJECT}:ben`);
  await expect(resume()).rejects.toMatchObject({ code: 'exists' });
  expect((await request({ method: 'GET', path: 'demo/b/a' }, ben)).status).toBe(200);
});

it("a stalled creation of a member by the account's admin leaves the shares of that member", async () => {
  const { stall, create, share, request, credentials, authentication, addUser } = await withVacantName();
  const by = (await authentication.identify(await create()))!;
  const change = { kind: 'addMember', name: 'ben' } as const;
  const resume = await stall('revokeGrantee', () => credentials.change({ by, idempotencyKey: null, change }));
  const ben = await addUser(`${PROJECT}:ben`, { member: true });
  await share(`${PROJECT}:ben`);
  await expect(resume()).rejects.toMatchObject({ code: 'exists' });
  expect((await request({ method: 'GET', path: 'demo/b/a' }, ben)).status).toBe(200);
});

it('a stalled restore leaves the shares of an account that another one has reserved', async () => {
  const { stall, admin, files, create, statusOf } = await withVacantName();
  const body = { accounts: [{ name: PROJECT, accountId: 'a1'.repeat(8), reuse: false }], dryRun: false };
  const restore = () => admin.request('restoreAccounts', { body });
  const resume = await stall('revokeGrantee', restore);
  await restore();
  await files('changeAccount', { account: 'demo', headers: { [GROUP]: PROJECT } });
  await resume();
  expect(await statusOf(await create(true))).toBe(204);
  const { account } = await files('look', { account: 'demo', container: null, name: null });
  expect(account?.headers).toMatchObject({ [GROUP]: PROJECT });
});

it('adds no user while the index owner waits for the check that precedes a removal', async () => {
  const { stall, create, files, registry } = await withVacantName();
  await files('changeAccount', { account: PROJECT, headers: { [URL_KEY]: 'old' } });
  const resume = await stall('isNameVacant', () => create(true));
  const second = create(true);
  for (let turn = 0; turn < 20; turn++) await settle();
  expect(registry.usersOf(PROJECT)).toEqual([]);
  const results = await Promise.allSettled([resume(), second]);
  expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
});
