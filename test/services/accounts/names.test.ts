/** A name means one thing: in new shares and groups, for its next holder, and in the operator's commands. */
import { describe, expect, it } from 'vitest';
import { findUser } from '../../../src/gateway/cli/accounts/user-names.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import type { RequestHeaders } from '../../gateway/swift/client.ts';
import { newAccountCluster } from './account-cluster.ts';

const BOX = { account: 'lab', container: 'box' };

async function setUp(level: number = LATEST_LEVEL) {
  const cluster = await newAccountCluster(level);
  const { addUser, store, request, admin, finish, files, swift } = cluster;
  const lab = await addUser('lab:admin');
  const partner = await addUser('partner:admin');
  const guest = await addUser('partner:guest', { member: true });
  await addUser('lab:erin', { member: true });
  const put = (name: string) => ({ method: 'PUT', path: `lab/box/${name}`, body: name });
  await store(lab, { method: 'PUT', path: 'lab/box' }, put('docs/a'), put('docs/hr/b'));
  /** Returns the empty text, or the refusal. */
  const post = async (path: string, headers: RequestHeaders) => {
    const { status, body } = await request({ method: 'POST', path: `${path}?update`, headers }, lab);
    return status < 300 ? '' : `${status} ${body}`;
  };
  const header = async (path: string, name: string) => (await request({ method: 'HEAD', path }, lab)).headers[name];
  return {
    ...cluster,
    ...{ lab, partner, guest, post, header },
    share: (name: string, value: string) => post(`lab/box/${name}`, { 'x-object-sharing': value }),
    group: (name: string, members: string) => post('lab', { [`x-account-group-${name}`]: members }),
    reads: async (user: RequestHeaders, name = 'docs/a') =>
      (await request({ method: 'GET', path: `lab/box/${name}` }, user)).status === 200,
    remove: (account: string, user: string) => finish(admin.request('removeUser', { account, user })),
    route: (method: string, url: string, headers = lab) => finish(swift.handle({ method, url, origin: '', headers })),
    setPolicy: (...Statement: object[]) =>
      files('changeConfiguration', { ...BOX, kind: 'policy', text: JSON.stringify({ Statement }) }),
    statements: async () => {
      const stored = await files('configuration', { ...BOX, kind: 'policy' });
      return stored && JSON.parse(stored.text).Statement;
    },
  };
}

const statement = (Effect: string, ...AWS: string[]) => ({
  Effect,
  Principal: { AWS },
  Action: Effect === 'Allow' ? 's3:GetObject' : 's3:DeleteObject',
  Resource: 'arn:aws:s3:::box/*',
});

describe('a share with an account', () => {
  it.each(['partner', 'AUTH_lab:crew'])('as %s reaches its members only below level 8', async (entry) => {
    const { group, share, reads, guest, partner, request, route, access, admin, clock } = await setUp(7);
    await group('crew', 'partner');
    await share('docs', `write=${entry}`);
    const seen = async (user: RequestHeaders) => [
      await reads(user),
      (await request({ method: 'PUT', path: 'lab/box/docs/new', body: '' }, user)).status === 201,
      String((await route('GET', '/v1/', user)).body).includes('lab'),
      String((await request({ method: 'GET', path: 'lab' }, user)).body).includes('box'),
      String((await request({ method: 'GET', path: 'lab/box' }, user)).body).includes('docs'),
    ];
    // After its second lookup, the gateway keeps an identity until the registry reports a change.
    await reads(guest);
    clock.advance(1000);
    expect(await seen(guest)).not.toContain(false);
    const excludedMembers = [{ account: 'partner', user: 'guest', sharedBy: ['lab'] }];
    expect(await admin.request('upgradePlan', {})).toMatchObject({ excludedMembers });
    const node = { name: 'n1', peerId: 'peer', controlAddresses: [], dataAddresses: [] };
    await access.propose({ type: 'startNode', ...node, version: versionOf(8) });
    await access.propose({ type: 'raiseLevel', level: 8 });
    clock.advance(1000);
    expect(await seen(guest)).not.toContain(true);
    expect(await seen(partner)).not.toContain(false);
    expect(await admin.request('upgradePlan', {})).not.toHaveProperty('excludedMembers');
  });

  it('shows a member only its own paths in listings, and stops its upload in flight', async () => {
    const { share, guest, request, swift } = await setUp();
    await share('docs', 'write=partner');
    await share('docs/hr', 'write=partner,partner:guest');
    const list = async (query: string) => String((await request({ method: 'GET', path: query }, guest)).body);
    expect([await list('lab/box'), await list('lab/box?shared')]).toEqual(['docs/hr/\ndocs/hr/b\n', 'docs/hr\n']);
    async function* body() {
      await share('docs/hr', 'write=partner');
      yield Buffer.from('x');
    }
    const headers = { ...guest, 'content-length': '1' };
    const upload = { method: 'PUT', url: '/v1/AUTH_lab/box/docs/hr/c', origin: '', headers, body: body() };
    expect((await swift.handle(upload)).status).toBeGreaterThan(400);
  });

  it.each([
    ['read=partner,partner:guest', undefined],
    ['read=partner,*', undefined],
    ['read=partner:guest;write=partner', [{ account: 'partner', user: 'guest', sharedBy: ['lab'] }]],
    ['read=lab', [{ account: 'lab', user: 'erin', sharedBy: ['lab'] }]],
  ])('%s is listed by the upgrade only if a member loses access', async (value, expected) => {
    const { share, admin } = await setUp(7);
    await share('docs/hr', value);
    expect((await admin.request('upgradePlan', {})).excludedMembers).toEqual(expected);
  });

  it('has unknown members while the index is unavailable', async () => {
    const { admin, calls, finish } = await setUp(7);
    calls.hold('sharers');
    expect((await finish(admin.request('upgradePlan', {}))).excludedMembers).toBeNull();
  });
});

describe.each([7, 8])('at level %i, a new entry', (level) => {
  it.each([
    ['erin', 'Write lab:erin for your user, or AUTH_erin for the account'],
    ['Erin', 'Write lab:erin for your user.'],
    ['crew', 'AUTH_lab:crew for your group'],
    ['partnr', "no account, member or group 'partnr'"],
    ['lab:Erin', "no user 'lab:Erin'"],
    ['partner:gust', "no user 'partner:gust'"],
  ])('%s is refused in a share, an upload and a group', async (entry, message) => {
    const { addUser, share, group, request, lab } = await setUp(level);
    await addUser('erin:admin');
    await group('crew', 'partner');
    expect(await share('docs', `read=${entry}`)).toContain(message);
    expect(await group('crew', `partner,${entry}`)).toContain(message);
    const headers = { 'x-object-sharing': `read=${entry}` };
    expect((await request({ method: 'PUT', path: 'lab/box/new', body: '', headers }, lab)).status).toBe(400);
  });

  it('is accepted with one meaning, and one that is present never stops a change', async () => {
    const { addUser, share, group, remove, reads } = await setUp(level);
    const stranger = await addUser('erin:admin');
    expect(await share('docs', 'read=AUTH_lab:crew')).toContain("no group 'crew'");
    expect(await group('crew', 'AUTH_erin,partner:guest')).toBe('');
    expect(await share('docs', 'read=lab:erin,AUTH_erin,lab:Crew,partner:guest,*')).toBe('');
    expect(await reads(stranger)).toBe(true);
    await remove('partner', 'guest');
    expect(await share('docs', 'read=partner:guest,partner')).toBe('');
    expect(await share('docs/hr', 'read=partner:guest')).toBe('');
    expect(await group('crew', 'partner:guest,partner')).toBe('');
  });
});

it('keeps the names of groups and users apart', async () => {
  const { group, route, addUser, share, files } = await setUp();
  expect(await group('erin', 'partner')).toContain("has a user 'erin'");
  await group('crew', 'partner');
  expect((await route('PUT', '/v1/members/Crew')).status).toBe(409);
  await expect(addUser('lab:crew')).rejects.toMatchObject({ code: 'exists' });
  // Version 0.7.0 has allowed both.
  await files('changeAccount', { account: 'lab', headers: { 'x-account-group-erin': 'partner' } });
  expect(await share('docs', 'read=lab:erin')).toContain('both a user and a group');
});

describe('the next holder of a name', () => {
  const ERIN = 'arn:aws:iam::lab:user/erin';

  it.each(['purge', 'removal'])('gets no ACL or policy of an account after its %s', async (how) => {
    const { post, setPolicy, statements, remove, admin, finish, addUser, reads, header, partner } = await setUp();
    await post('lab/box', { 'x-container-read': 'partner,partner:*,partners', 'x-container-write': 'partner:guest' });
    const kept = [statement('Allow', ERIN), statement('Deny', 'partner')];
    const allows = [statement('Allow', 'arn:aws:iam::partner:root', ERIN), statement('Allow', 'partner')];
    await setPolicy(...allows, kept[1]!);
    expect(await reads(partner)).toBe(true);
    if (how === 'purge') await finish(admin.request('purgeAccount', { account: 'partner', body: { resume: false } }));
    else for (const user of ['guest', 'admin']) await remove('partner', user);
    expect(await reads(await addUser('partner:admin'))).toBe(false);
    expect([await header('lab/box', 'x-container-read'), await header('lab/box', 'x-container-write')]).toEqual([
      'partners',
      undefined,
    ]);
    expect(await statements()).toEqual(kept);
  });

  it.each(['the tenant', 'the operator'])('gets none of a member, if %s adds it', async (actor) => {
    const { post, setPolicy, statements, route, addUser, header } = await setUp();
    await post('lab/box', { 'x-container-read': 'lab:erin,partner:erin' });
    await setPolicy(statement('Allow', ERIN));
    await route('DELETE', '/v1/members/erin');
    await (actor === 'the tenant' ? route('PUT', '/v1/members/erin') : addUser('lab:erin', { member: true }));
    expect([await header('lab/box', 'x-container-read'), await statements()]).toEqual(['partner:erin', null]);
  });

  it('keeps them with `reuse`, and loses them in a container beyond the first page', async () => {
    const { post, remove, addUser, reads, files } = await setUp();
    for (let count = 0; count < 510; count++)
      await files('changeContainer', { account: 'first', container: `${count}`, headers: {}, mayCreate: true });
    await post('lab/box', { 'x-container-read': 'lab:erin' });
    for (const reuse of [true, false]) {
      await remove('lab', 'erin');
      expect(await reads(await addUser('lab:erin', { member: true, reuse }))).toBe(reuse);
    }
  });

  it('keeps what it has been granted, if the cleanup of another node is late', async () => {
    const { post, addUser, reads, files } = await setUp();
    const user = await addUser('lab:new', { member: true });
    await post('lab/box', { 'x-container-read': 'lab:new' });
    await files('whileVacant', { name: 'revokeRules', request: { account: 'lab', user: 'new', from: null } });
    expect(await reads(user)).toBe(true);
  });

  it.each(['is removed', 'loses its last member'])('gets no share of a group that %s', async (how) => {
    const { group, share, header, reads, partner, remove, addUser, files, clock } = await setUp();
    await group('crew', 'partner:guest');
    await share('docs', 'read=lab:erin');
    await share('docs/hr', 'read=AUTH_lab:crew');
    clock.advance(1000);
    const sinceMs = clock.wallMs();
    if (how === 'is removed') {
      await group('crew', '');
      expect(await header('lab/box/docs/hr/b', 'x-object-sharing')).toBe('read=.none');
    } else await remove('partner', 'guest').then(() => addUser('partner:guest'));
    await group('crew', 'partner');
    expect(await reads(partner, 'docs/hr/b')).toBe(false);
    const { container } = await files('look', { ...BOX, name: null });
    expect(container?.revokedAtMs?.share).toBeGreaterThanOrEqual(sinceMs);
    await share('docs/hr', 'read=AUTH_lab:crew');
    await group('crew', 'partner,lab:erin');
    expect(await reads(partner, 'docs/hr/b')).toBe(true);
  });
});

it("refuses an account that begins with AUTH_, and an operator's word with two meanings", async () => {
  const { addUser, admin } = await setUp();
  await expect(addUser('AUTH_lab:admin')).rejects.toMatchObject({ code: 'invalid-argument' });
  await addUser('erin:admin');
  await addUser('solo:solo');
  const users = await admin.request('listUsers', {});
  expect(() => findUser(users, 'erin', undefined, 'admin')).toThrow('both an account and a user');
  expect(findUser(users, 'erin', 'admin', 'admin')).toEqual({ account: 'erin', user: 'admin' });
  expect(findUser(users, 'solo', undefined, 'admin')).toEqual({ account: 'solo', user: 'solo' });
});

it('names no command when it refuses to revoke the last key', async () => {
  const { route } = await setUp();
  expect(String((await route('DELETE', '/v1/keys/default')).body)).toMatch(/; first create another one\s*$/);
});
