import { describe, expect, it, vi } from 'vitest';
import { Prng } from '../../../src/base/index.ts';
import { listRows } from '../../../src/objects/core/listing.ts';
import { SHARING_LIMITS } from '../../../src/objects/index.ts';
import { BOX, newSharers, type Sharers, type User } from './sharers.ts';

const NAMES = ['a', 'a/x', 'a/secret/y', 'ab', 'a.b', 'z'];
const sharing = (value: string) => ({ 'x-object-sharing': value });

/** Returns the users who may read the object, in upper case if they may write it too. */
async function admitted({ status }: Sharers, name: string): Promise<string> {
  const found: string[] = [];
  for (const user of ['carl', 'bob', 'bea', 'eve', 'anonymous'] as const) {
    const reads = (await status(user, `GET ${BOX}/${name}`)) === 200;
    const writes = (await status(user, `PUT ${BOX}/${name}`)) === 201;
    if (reads || writes) found.push(reads && writes ? user.toUpperCase() : reads ? user : `only-${user}`);
  }
  return found.join(' ');
}

const rowsOf = async (world: Sharers, user: User, path: string) =>
  JSON.parse(String((await world.as(user, `GET ${path}&format=json`)).body));

describe('a share', () => {
  it.each([
    ['read=other', 'bob'],
    ['read=AUTH_other', 'bob'],
    ['read=other:bea', 'bea'],
    ['read=demo:carl; write=other:bob,third', 'carl BOB EVE'],
    ['read=other;write=other:bea', 'bob BEA'],
    ['read=*', 'carl bob bea eve'],
    ['write=AUTH_demo:Team', 'BOB EVE'],
    ['read=demo:team', 'bob eve'],
    ['read=other:team,AUTH_other:team,othe,.none', ''],
  ])('%s admits "%s", at and below its path only', async (value, users) => {
    const world = await newSharers(NAMES);
    await world.group('team', 'other:bob, AUTH_third');
    await world.share('a', value);
    for (const name of ['a', 'a/x', 'a/secret/y']) expect(await admitted(world, name)).toBe(users);
    for (const name of ['ab', 'a.b', 'z']) expect(await admitted(world, name)).toBe('');
    await world.share('a', '');
    expect(await admitted(world, 'a/x')).toBe('');
    await world.group('team', '');
    expect(world.sharingKeys()).toEqual([]);
  });

  it('gives each client exactly its rights', async () => {
    const world = await newSharers(NAMES);
    await world.share('a', 'read=other:bea;write=other:bob');
    const matrix: [line: string, headers: Record<string, string>, readerWriterStrangerAnonymous: string][] = [
      [`HEAD ${BOX}/a/x`, {}, '200 200 403 401'],
      [`GET ${BOX}/a/x?hashmap&format=json`, {}, '200 200 403 401'],
      [`HEAD ${BOX}/a/absent`, {}, '404 404 403 401'],
      [`HEAD ${BOX}/absent`, {}, '403 403 403 401'],
      [`POST ${BOX}/a/x`, { 'x-object-meta-k': 'v' }, '403 202 403 401'],
      [`POST ${BOX}/a/x?update`, sharing('read=third'), '403 403 403 401'],
      [`POST ${BOX}/a?update`, sharing(''), '403 403 403 401'],
      [`POST ${BOX}/a/x?update`, { 'x-object-public': 'true' }, '403 403 403 401'],
      [`PUT ${BOX}/a/new`, sharing('read=third'), '403 403 403 401'],
      [`PUT ${BOX}/a/new`, { 'x-object-public': 'true' }, '403 403 403 401'],
      [`PUT ${BOX}/a/new`, { 'x-object-public': 'False' }, '403 201 403 401'],
      [`PUT ${BOX}/a/new`, { 'x-copy-from': 'box/z' }, '403 403 403 401'],
      [`COPY ${BOX}/a/x`, { destination: 'box/z' }, '403 403 403 401'],
      [`COPY ${BOX}/a/x`, { destination: 'box/a/copy', ...sharing('read=*') }, '403 403 403 401'],
      [`COPY ${BOX}/a/x`, { destination: 'box/a/copy' }, '403 201 403 401'],
      [`DELETE ${BOX}/a/copy`, {}, '403 204 403 401'],
      [`HEAD ${BOX}`, {}, '204 204 403 401'],
      [`GET ${BOX}`, {}, '200 200 403 401'],
      [`GET ${BOX}?shared`, {}, '200 200 403 401'],
      [`POST ${BOX}`, { 'x-container-read': '.r:*' }, '403 403 403 401'],
      [`DELETE ${BOX}`, {}, '403 403 403 401'],
      ['GET demo', {}, '200 200 403 401'],
      ['GET demo/absent', {}, '403 403 403 401'],
      ['GET demo/snapshots', {}, '403 403 403 401'],
      ['POST demo', { 'x-account-group-g': 'other' }, '403 403 403 401'],
      ['POST demo?bulk-delete', {}, '403 403 403 401'],
    ];
    for (const [line, headers, expected] of matrix) {
      const statuses: number[] = [];
      for (const user of ['bea', 'bob', 'eve', 'anonymous'] as const)
        statuses.push(await world.status(user, line, headers));
      expect(statuses.join(' '), `${line} ${JSON.stringify(headers)}`).toBe(expected);
    }
  });

  it('decides if it is the nearest, and adds to the ACL', async () => {
    const world = await newSharers(NAMES);
    await world.share('a', 'write=other');
    await world.share('a/secret/', 'read=third');
    await world.publish('a/x');
    await world.must(`POST ${BOX}`, { 'x-container-read': 'demo:carl' });
    expect([await admitted(world, 'a/x'), await admitted(world, 'a/secret/y')]).toEqual(['carl BOB', 'carl eve']);
  });

  it('is shown in full only to owners, and never as an empty header', async () => {
    const world = await newSharers(NAMES);
    await world.share('a', 'write=AUTH_third;read=other');
    await world.publish('a/x');
    const shown = async (user: User, name: string) =>
      Object.entries((await world.as(user, `HEAD ${BOX}/${name}`)).headers)
        .filter(([header]) => /shar|public|allowed/.test(header))
        .map(([header, value]) => `${header}: ${String(value).replace(/\w{40}/, 'TOKEN')}`);
    expect(await shown('anna', 'a/x')).toEqual([
      'x-object-shared-by: a',
      'x-object-sharing: read=other;write=AUTH_third',
      'x-object-public: http://files.example/v1/public/TOKEN',
    ]);
    expect(await shown('eve', 'a/x')).toEqual(['x-object-shared-by: a', 'x-object-allowed-to: write']);
    expect(await shown('anna', 'z')).toEqual([]);
  });

  it('is set together with an upload or not at all, outlives overwriting, and is not copied', async () => {
    const world = await newSharers(NAMES);
    expect(await world.status('anna', `PUT ${BOX}/z`, { ...sharing('read=other'), 'if-none-match': '*' })).toBe(412);
    expect(await world.status('anna', `PUT ${BOX}/${'d/'.repeat(32)}x`, sharing('read=other'))).toBe(400);
    expect([world.sharingKeys(), await world.list('anna', `${BOX}?prefix=d`)]).toEqual([[], []]);
    await world.must(`PUT ${BOX}/z`, sharing('read=other:bob'));
    await world.must(`PUT ${BOX}/z`, {}, 'new');
    await world.must(`POST ${BOX}/z`, { 'x-object-meta-k': 'v' });
    await world.must(`COPY ${BOX}/z`, { destination: 'box/copy' });
    await world.must(`COPY ${BOX}/z`, { destination: 'box/third', ...sharing('read=third') });
    const users = [await admitted(world, 'z'), await admitted(world, 'copy'), await admitted(world, 'third')];
    expect(users).toEqual(['bob', '', 'eve']);
  });

  it('leaves the object as it is with ?update, and honors conditions', async () => {
    const world = await newSharers(NAMES);
    await world.must(`POST ${BOX}/z`, { 'x-object-meta-k': 'v' });
    const { 'last-modified': time } = (await world.must(`HEAD ${BOX}/z`)).headers;
    world.clock.advance(5000);
    await world.share('z', 'read=other');
    expect(await world.status('anna', `POST ${BOX}/z?update`, { ...sharing(''), 'if-match': 'x' })).toBe(412);
    expect((await world.as('bob', `HEAD ${BOX}/z`)).headers).toMatchObject({
      'x-object-meta-k': 'v',
      'last-modified': time,
    });
  });

  it('ends with its object, and still hides that name from a share above it', async () => {
    const world = await newSharers(NAMES);
    await world.share('z', 'read=other:bob');
    await world.share('new', 'read=other:bob');
    await world.share('a/', 'read=other:bob');
    await world.share('a/x', 'read=third');
    await world.must(`PUT ${BOX}/new`);
    for (const name of ['z', 'new', 'a/x']) {
      await world.must(`DELETE ${BOX}/${name}`);
      await world.must(`PUT ${BOX}/${name}`);
    }
    const users = [await admitted(world, 'z'), await admitted(world, 'new'), await admitted(world, 'a/x')];
    expect(users).toEqual(['', '', '']);
  });

  it('ends with its container, but not with a refused deletion', async () => {
    const world = await newSharers(['0/x']);
    for (let number = 0; number < 60; number++) await world.share(`${number}`, `read=other:bob,user${number}`);
    expect(await world.status('anna', `DELETE ${BOX}`)).toBe(409);
    expect(await admitted(world, '0/x')).toBe('bob');
    await world.must(`DELETE ${BOX}/0/x`);
    await world.must(`DELETE ${BOX}`);
    expect(world.sharingKeys()).toEqual([]);
  });

  it('is revoked at once, also for an upload in flight', async () => {
    const world = await newSharers(NAMES);
    await world.group('team', 'other');
    await world.share('a', 'write=demo:team');
    async function* body() {
      yield Buffer.from('late');
      await world.group('team', 'third');
    }
    const headers = { ...world.tokens.bob, 'content-length': '4' };
    const response = await world.fetch(`/v1/AUTH_${BOX}/a/x`, { method: 'PUT', headers, body: body() });
    expect([response.status, String((await world.must(`GET ${BOX}/a/x`)).body)]).toEqual([401, 'a/x']);
  });

  it('keeps OWNER:NAME a user or a group, whichever it was when it was set', async () => {
    const world = await newSharers(NAMES);
    await world.share('a', 'read=demo:carl');
    await world.group('carl', 'third');
    await world.share('a', 'write=demo:carl');
    await world.share('z', 'read=demo:carl');
    expect([await admitted(world, 'a'), await admitted(world, 'z')]).toEqual(['CARL', 'eve']);
    await world.group('carl', '');
    expect(await admitted(world, 'z')).toBe('');
  });

  it('has no effect while its account has no user', async () => {
    const world = await newSharers(NAMES);
    await world.share('a', 'read=other');
    const link = await world.publish('z');
    for (const user of ['demo:anna', 'demo:carl']) world.users.remove(user);
    world.clock.advance(2000);
    expect([await admitted(world, 'a'), await world.status('bob', `GET ${BOX}`)]).toEqual(['', 403]);
    expect([(await world.fetch(link)).status, (await world.fetch('/v1/', { headers: world.tokens.bob })).text]).toEqual(
      [404, ''],
    );
  });

  it('costs an owner no further lookup', async () => {
    const world = await newSharers(NAMES);
    await world.share('a', 'read=other');
    const get = vi.spyOn(world.table, 'get');
    await world.must(`PUT ${BOX}/a/x`, {}, 'small');
    await world.must(`GET ${BOX}/a/x`);
    expect(get.mock.calls.map(([key]) => String.fromCharCode(key[0]!))).toEqual(['a', 'c', 'o']);
  });

  it.each([
    [`POST ${BOX}/a`, sharing('other'), 400],
    [`POST ${BOX}/a`, sharing('own=other'), 400],
    [`POST ${BOX}/a`, sharing('read=.shared'), 400],
    [`POST ${BOX}/a`, sharing('read=@team'), 400],
    [`POST ${BOX}/a`, sharing(`read=${'a,'.repeat(SHARING_LIMITS.grants + 1)}`), 400],
    [`POST ${BOX}/a`, { 'x-object-public': 'maybe' }, 400],
    [`POST ${BOX}/${'n'.repeat(1025)}`, sharing('read=other'), 400],
    [`POST ${BOX}`, sharing('read=other'), 400],
    ['POST demo/absent/a', sharing('read=other'), 404],
    ['POST demo/snapshots/monday?update', sharing('read=other'), 405],
    ['POST demo', { 'x-account-group-team': '*' }, 400],
    ['POST demo', { 'x-account-group-': 'other' }, 400],
    ['POST demo', { 'x-account-group-team': Array.from({ length: 600 }, (_, n) => `user${n}`).join() }, 400],
  ])('refuses invalid request %#', async (line, headers, status) => {
    const world = await newSharers(['a']);
    expect([await world.status('anna', line, headers), world.sharingKeys()]).toEqual([status, []]);
  });

  it('does not fail the write of another user with X-Object-Public: false', async () => {
    const revocation = { 'x-object-public': 'false' };
    const world = await newSharers(['a']);
    await world.must(`POST ${BOX}`, { 'x-container-write': 'other:bob' });
    await world.status('bob', 'PUT other/own');
    await world.status('bob', 'PUT other/own/b');
    const copy = { ...revocation, destination: 'box/b', 'destination-account': 'AUTH_demo' };
    expect([
      await world.status('bob', `PUT ${BOX}/a`, revocation),
      await world.status('bob', 'COPY other/own/b', copy),
    ]).toEqual([201, 201]);
  });

  it('revokes a link in a copy from another account, only if the client owns the target', async () => {
    const world = await newSharers(['a']);
    const link = await world.publish('a');
    await world.must(`POST ${BOX}`, { 'x-container-write': 'other:bob' });
    await world.status('bob', 'PUT other/own', { 'x-container-read': 'demo:anna' });
    await world.status('bob', 'PUT other/own/b');
    const headers = { 'x-object-public': 'false', destination: 'box/a', 'destination-account': 'AUTH_demo' };
    const copyAs = async (user: User) => [
      await world.status(user, 'COPY other/own/b', headers),
      (await world.fetch(link)).status,
    ];
    expect([await copyAs('bob'), await copyAs('anna')]).toEqual([
      [201, 200],
      [201, 404],
    ]);
  });
});

describe('listings of what is shared', () => {
  it('disclose no counts and no metadata', async () => {
    const world = await newSharers(NAMES);
    await world.must('PUT demo/private');
    await world.group('team', 'other');
    await world.share('a/x', 'read=demo:team');
    for (const line of [`HEAD ${BOX}`, `GET ${BOX}`, 'HEAD demo', 'GET demo']) {
      const { headers } = await world.as('bob', line);
      expect(headers['x-listing-filtered']).toBe('true');
      const counts = Object.entries(headers).filter(([name]) => /count$|used$|meta|group|time|modified/.test(name));
      expect(new Set(counts.map(([, value]) => value))).toEqual(new Set([0]));
    }
    expect(await rowsOf(world, 'bob', 'demo?')).toMatchObject([{ name: 'box', count: 0, bytes: 0 }]);
    expect((await world.must(`GET ${BOX}`)).headers['x-listing-filtered']).toBeUndefined();
  });

  it('have exactly the readable objects, for random shares and queries', async () => {
    const prng = new Prng(1);
    const pick = <Item>(items: readonly Item[]) => items[prng.below(items.length)]!;
    const name = () =>
      Array.from({ length: 1 + prng.below(4) }, () => pick(['a', 'a', '/', '/', '0', '.', 'é'])).join('');
    for (let round = 0; round < 6; round++) {
      const names = [...new Set(Array.from({ length: 40 }, name))];
      const world = await newSharers(names.map(encodeURI));
      world.table.sliceEntries = 3;
      await world.share('a', 'read=other');
      for (let count = 0; count < 10; count++) await world.share(encodeURI(name()), pick(['read=other', 'read=third']));
      const readable: { name: string }[] = [];
      for (const each of names.toSorted())
        if ((await world.status('bob', `HEAD ${BOX}/${encodeURI(each)}`)) === 200) readable.push({ name: each });
      for (let count = 0; count < 60; count++) {
        const maybe = (text: string) => pick(['', '', text]);
        const texts = { prefix: maybe(name().slice(0, 2)), delimiter: pick(['', '/', 'a']), marker: maybe(name()) };
        const query = { ...texts, endMarker: maybe(name()), reverse: pick([true, false]), limit: pick([1, 3, 100]) };
        const { endMarker, reverse, limit } = query;
        const search = new URLSearchParams({
          ...texts,
          end_marker: endMarker,
          reverse: `${reverse}`,
          limit: `${limit}`,
        });
        const expected = listRows(readable, query).map((row) => ('subdir' in row ? row.subdir : row.name));
        expect(await world.list('bob', `${BOX}?${search}`), `${round} ${search}`).toEqual(expected);
      }
    }
  });

  it('do not read the objects that are not shared', async () => {
    const world = await newSharers([...Array.from({ length: 50 }, (_, number) => `a/hidden/${number}`), 'a/x']);
    await world.share('a', 'read=other');
    await world.share('a/hidden', 'read=.none');
    world.table.scanned = 0;
    expect([await world.list('bob', BOX), world.table.scanned]).toEqual([['a/x'], 3]);
  });

  it('name the shares and links to an owner, and their own shares to others', async () => {
    const world = await newSharers(NAMES);
    await world.must('PUT demo/private');
    await world.share('folder', 'read=third;write=other');
    await world.share('ab', 'read=third');
    const link = await world.publish('z');
    expect(await rowsOf(world, 'anna', `${BOX}?shared=None`)).toMatchObject([
      { name: 'ab', bytes: 2, x_object_sharing: 'read=third' },
      { name: 'folder', content_type: 'application/directory', x_object_sharing: 'read=third;write=other' },
      { name: 'z', x_object_public: link },
    ]);
    const rows = await rowsOf(world, 'bob', `${BOX}?shared`);
    expect(rows).toMatchObject([{ name: 'folder', x_object_allowed_to: 'write' }]);
    expect(JSON.stringify(rows)).not.toContain('third');
    expect([await world.list('anna', `${BOX}?public`), await world.list('bob', `${BOX}?public`)]).toEqual([['z'], []]);
    expect(await world.list('anna', 'demo?shared')).toEqual(['box']);
  });

  it('name the accounts that share with the user, also through a group', async () => {
    const world = await newSharers(NAMES);
    const sharers = async (user: User, query = '') =>
      (await world.fetch(`/v1/${query}`, { headers: world.tokens[user] })).text;
    await world.group('team', 'other:bob');
    expect(await sharers('bob')).toBe('');
    await world.share('a', 'read=demo:team');
    await world.as('eve', 'PUT third/box');
    await world.as('eve', 'PUT third/box/x', sharing('read=*'));
    expect(
      await Promise.all([sharers('bob'), sharers('bea'), sharers('eve'), sharers('bob', '?marker=AUTH_demo')]),
    ).toEqual(['AUTH_demo\nAUTH_third\n', 'AUTH_third\n', '', 'AUTH_third\n']);
    expect(JSON.parse(await sharers('bob', '?format=json&limit=1'))).toEqual([
      { name: 'AUTH_demo', last_modified: '2026-01-01T00:00:00.000000' },
    ]);
    await world.share('a', '');
    expect(await sharers('bob')).toBe('AUTH_third\n');
  });
});
