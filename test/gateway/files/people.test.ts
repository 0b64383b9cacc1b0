/** Labels, the look-up of addresses, and hidden shares, against the real provider and registry. */
import { describe, expect, it, vi } from 'vitest';
import { PEOPLE_LIMITS } from '../../../src/base/index.ts';
import { findUserByAddress } from '../../../src/gateway/cli/accounts/user-names.ts';
import { labelOf } from '../../../src/gateway/files/oidc/claims.ts';
import { ANNA, setUp } from './sign-on-nodes.ts';

const BEN = { name: 'Ben Okafor', address: 'ben@example.org' };
const NO_LABEL = { name: null, address: null };
const verified = (email: string, name = BEN.name) => ({ name, email, email_verified: true });

async function withPeople(shareByAddress = true) {
  const nodes = await setUp({ shareByAddress });
  const { provider, call } = nodes;
  const signIn = (subject: string, claims: object) => {
    provider.people.set(subject, claims);
    return nodes.signIn(subject);
  };
  const { token } = await signIn('asker', {});
  const { account } = await signIn('ben', verified(BEN.address));
  return {
    ...nodes,
    signIn,
    token,
    ben: { account, user: 'admin' },
    find: (address: string, by = token) => call('POST /v1/addresses', by, { address }),
    label: async (name: string, by = token) => (await call('POST /v1/people', by, { names: [name] }))[name],
  };
}

describe('a label', () => {
  const email = BEN.address;
  it.each([
    [{ name: ' Ben\n\u202eOkafor ', email, email_verified: 'true' }, null, BEN],
    [{ given_name: 'Ben', family_name: 'Okafor', email, xms_edov: true }, null, BEN],
    [{ email }, verified(email), BEN],
    [
      { name: 'boss＠example.org', preferred_username: 'ben', email, email_verified: 'false' },
      null,
      { ...NO_LABEL, name: 'ben' },
    ],
    [{ email, email_verified: false }, verified(email), { ...BEN, address: null }],
    [{ email: 'boss@example.org' }, verified(email), { ...BEN, address: null }],
    [{ email_verified: true }, { email }, NO_LABEL],
    [verified('a@example.org,b@example.org'), null, { ...BEN, address: null }],
    [{ email }, null, { address: null }],
    [{}, null, {}],
  ])('of the ID token %j and the UserInfo %j', async (idToken, more, expected) => {
    const userInfo = async () => more ?? Promise.reject(new Error('refused'));
    expect(await labelOf({ idToken, userInfo }, ['profile', 'email'])).toStrictEqual(expected);
  });

  it('follows the sign-ins, survives a failing UserInfo, a reset and a suspension, and ends with the link', async () => {
    const { signIn, label, find, ben, provider, admin, finish, call, calls } = await withPeople();
    const { token } = await signIn('ben', verified('okafor@example.org'));
    const moved = { ...BEN, address: 'okafor@example.org' };
    expect([await find(BEN.address), await find('Okafor@Example.org')]).toEqual([
      'not-found',
      { user: `${ben.account}:admin`, ...moved },
    ]);
    // The Kelvin sign.
    expect(await find('o\u212Aafor@example.org')).toBe('not-found');
    const proposals = vi.spyOn(calls, 'run');
    await signIn('ben', verified(moved.address));
    provider.faults.refusesUserInfo = true;
    await signIn('ben', {});
    expect(proposals.mock.calls.map(([name]) => name)).not.toContain('recordProfile');
    await finish(call('POST /v1/reset', token, { confirm: ben.account }));
    await finish(admin.request('suspendUser', ben));
    expect([await label(ben.account), await find(moved.address)]).toEqual([moved, 'not-found']);
    await admin.request('resumeUser', ben);
    await finish(admin.request('unlinkUser', ben));
    expect([await label(ben.account), await find(moved.address)]).toEqual([NO_LABEL, 'not-found']);
  });

  it('is kept from tenants who could guess the name, and a late entry changes none', async () => {
    const { signIn, label, addUser, link, ben, access, registry } = await withPeople();
    await addUser('demo:anna');
    const stranger = (await addUser('other:eve'))['x-auth-token']!;
    await link('anna');
    await signIn('anna', verified('anna@example.org', 'Anna'));
    const { id: linkId, profile } = registry.user('demo', 'anna')!.sso!;
    const late = { type: 'recordProfile', account: 'demo', name: 'anna' } as const;
    await access.propose({ ...late, linkId, profile: { ...profile!, ...BEN } });
    await access.propose({ ...late, linkId: 'earlier', profile: { ...BEN, changedAtMs: profile!.changedAtMs + 1 } });
    expect(await label('demo:anna')).toEqual({ name: 'Anna', address: 'anna@example.org' });
    expect([await label('demo:anna', stranger), await label(ben.account, stranger)]).toEqual([undefined, BEN]);
    await addUser('demo:second');
    expect(await label('demo')).toBeUndefined();
  });

  it('of a guessable name needs a share from its account, unless addresses are looked up', async () => {
    const { signIn, label, addUser, link, store, ben } = await withPeople(false);
    const anna = await addUser('demo:anna');
    await link('anna');
    await signIn('anna', verified('anna@example.org', 'Anna'));
    const { token } = await signIn('ben', verified(BEN.address));
    const share = (account: string, name: string) => [
      { method: 'PUT', path: `${account}/box` },
      { method: 'PUT', path: `${account}/box/a`, body: '', headers: { 'x-object-sharing': `read=${name}` } },
    ];
    await store({ 'x-auth-token': token }, ...share(ben.account, 'demo'));
    expect(await label('demo:anna', token)).toBeUndefined();
    await store(anna, ...share('demo', ben.account));
    expect(await label('demo:anna', token)).toMatchObject({ name: 'Anna' });
    expect(await label('demo:anna')).toBeUndefined();
  });
});

describe('the look-up of an address', () => {
  it('is off by default', async () => {
    expect(await (await withPeople(false)).find(BEN.address)).toBe('forbidden');
  });

  it('ignores an unverified claim to it, and finds the person who has signed in with it last', async () => {
    const { signIn, find, ben, admin, label, access } = await withPeople();
    await signIn('impostor', { email: BEN.address, email_verified: false });
    expect(await find(BEN.address)).toMatchObject({ user: `${ben.account}:admin` });
    const users = await admin.request('listUsers', {});
    expect(() => findUserByAddress(users, BEN.address)).toThrow('ambiguous');
    expect(
      findUserByAddress(
        users.filter(({ sso }) => sso?.subject !== 'impostor'),
        'BEN@example.org',
      ),
    ).toEqual(ben);
    const { account } = await signIn('successor', verified(BEN.address));
    expect(await label(ben.account)).toEqual({ ...BEN, address: null });
    expect(await find(BEN.address)).toMatchObject({ user: `${account}:admin` });
    await access.propose({ type: 'beginSiteRestore', startedAt: access.now(), clusterId: 'c', scheduleIds: [] });
    expect(await find(BEN.address)).toBe('conflict');
  });

  it('needs a whole address and an admin, and has a rate limit for each account', async () => {
    const { find, addUser, clock } = await withPeople();
    const other = (await addUser('demo:anna'))['x-auth-token']!;
    const member = (await addUser(`${ANNA.account}:carl`, { member: true }))['x-auth-token']!;
    expect([await find('ben'), await find(BEN.address, member)]).toEqual(['invalid-argument', 'forbidden']);
    const results = await Promise.all(Array.from({ length: 51 }, () => find('ben@example.or')));
    expect(results.toSorted()).toEqual([...Array(50).fill('not-found'), 'rate-limited']);
    expect([await find(BEN.address), await find(BEN.address, other)]).toMatchObject(['rate-limited', BEN]);
    clock.advance(10_000);
    expect(await find(BEN.address)).toMatchObject(BEN);
  });
});

it('keeps the hidden shares of each user, up to their limit', async () => {
  const { call, addUser, access } = await setUp();
  const anna = (await addUser('demo:anna'))['x-auth-token'];
  const carl = (await addUser('demo:carl', { member: true }))['x-auth-token'];
  const ids = Array.from({ length: PEOPLE_LIMITS.hiddenShares + 1 }, (_, place) => String(place).padStart(16, '0'));
  await Promise.all(ids.slice(0, 50).map((id) => call(`PUT /v1/hidden-shares/${id}`, carl)));
  expect((await call('GET /v1/hidden-shares', carl)).toSorted()).toEqual(ids.slice(0, 50));
  expect([await call('GET /v1/hidden-shares', anna), await call('PUT /v1/hidden-shares/x', anna)]).toEqual([
    [],
    'invalid-argument',
  ]);
  for (const id of ids)
    await access.propose({ type: 'hideShare', account: 'demo', name: 'anna', shareId: id, isHidden: true });
  expect(await call(`DELETE /v1/hidden-shares/${ids[1]}`, anna)).toEqual(ids.slice(2));
});
