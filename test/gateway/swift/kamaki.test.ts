/** The requests that kamaki 0.17 sends, with its spelling of flags, and the responses that it needs. */
import { describe, expect, it, vi } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import { ZERO_HASH } from '../../../src/objects/core/pieces.ts';
import { SnapshotsInMemory } from '../../objects/kept-snapshots.ts';
import { BLOCK, hashmapOf, hashOf, newPithos } from './pithos.ts';

const TEXT = Buffer.from('some text');
const BINARY = { 'content-type': 'application/octet-stream' };

async function callAstakos(
  { swift }: Awaited<ReturnType<typeof newPithos>>,
  url: string,
  json: object,
  token?: string,
) {
  async function* body() {
    yield Buffer.from(JSON.stringify(json));
  }
  const headers = { 'x-auth-token': token };
  const response = await swift.handle({ method: 'POST', url, origin: 'http://pithos', headers, body: body() });
  return response.status === 200 ? JSON.parse(String(response.body)) : response.status;
}

describe('kamaki', () => {
  it('finds its user and the services by a token, and translates names', async () => {
    const world = await newPithos();
    const { token } = world.carl;
    const { access } = await callAstakos(world, '/auth/v2.0/tokens', { auth: { token: { id: token } } });
    const service = (name: string, type: string, versionId: string, path: string) => ({
      name,
      type,
      endpoints: [{ versionId, publicURL: `http://pithos${path}`, 'SNF:uiURL': 'http://pithos' }],
    });
    expect(access).toMatchObject({
      token: { id: token, tenant: { id: 'AUTH_demo', name: 'demo' } },
      user: { id: 'AUTH_demo', name: 'demo:carl' },
      serviceCatalog: [
        service('pithos_object-store', 'object-store', 'v1', '/v1'),
        service('astakos_account', 'account', 'v1.0', '/auth/account/v1.0'),
        service('astakos_identity', 'identity', 'v2.0', '/auth/v2.0'),
      ],
    });
    expect(await callAstakos(world, '/auth/v2.0/tokens', { auth: { token: { id: `${token}x` } } })).toBe(401);
    const names = { uuids: ['AUTH_other', 'other'], displaynames: ['other', 'absent'] };
    expect(await callAstakos(world, '/auth/account/v1.0/user_catalogs', names, token)).toEqual({
      uuid_catalog: { AUTH_other: 'other' },
      displayname_catalog: { other: 'AUTH_other', absent: 'AUTH_absent' },
    });
    expect(await callAstakos(world, '/auth/account/v1.0/user_catalogs', names)).toBe(401);
    expect(await callAstakos(world, '/auth/account/v1.0/user_catalogs', { uuids: 'x' }, token)).toBe(400);
  });

  it('uploads and downloads', async () => {
    const { anna } = await newPithos();
    expect((await anna.request('HEAD', 'demo/box')).headers).toMatchObject({
      'x-container-block-size': BLOCK,
      'x-container-block-hash': 'sha256',
    });
    const [hashmap, type] = [JSON.stringify(hashmapOf(TEXT)), { 'content-type': 'text/x-log' }];
    const put = () => anna.request('PUT', 'demo/box/a?hashmap=True&format=json', type, hashmap);
    expect(await put()).toMatchObject({ status: 409, body: Buffer.from(`["${hashOf(TEXT)}"]`) });
    const posted = await anna.request('POST', 'demo/box?update&format=json', BINARY, TEXT);
    expect(posted).toMatchObject({ status: 202, body: Buffer.from(`["${hashOf(TEXT)}"]`) });
    expect((await put()).status).toBe(201);
    expect(JSON.parse(await anna.read('demo/box/a?hashmap=True&format=json'))).toMatchObject(hashmapOf(TEXT));
    const range = await anna.request('GET', 'demo/box/a?format=json', { range: 'bytes=0-8' });
    expect(range).toMatchObject({ status: 206, body: TEXT, headers: type });
    expect(JSON.parse(await anna.read('demo/box?format=json'))).toMatchObject([{ x_object_hash: hashOf(TEXT) }]);
  });

  it('merges metadata, also concurrently', async () => {
    const { anna } = await newPithos();
    await anna.request(
      'PUT',
      'demo/box/a',
      { 'x-object-meta-old': '1', 'x-object-meta-gone': '1', 'x-delete-after': '9' },
      '',
    );
    const changes = [{ 'x-object-meta-one': '1' }, { 'x-object-meta-two': '2' }, { 'x-object-meta-gone': '' }];
    const responses = await Promise.all([
      ...changes.map((headers) => anna.request('POST', 'demo/box/a?update', headers)),
      anna.request('POST', 'demo/box?update&format=json', { 'x-container-meta-one': '1' }),
      anna.request('POST', 'demo?update', { 'x-account-meta-one': '1' }),
    ]);
    expect(responses.map(({ status }) => status)).toEqual(responses.map(() => 202));
    const names = Object.keys((await anna.request('HEAD', 'demo/box/a')).headers);
    expect(names.filter((name) => /meta|delete/.test(name)).sort()).toEqual([
      'x-delete-at',
      'x-object-meta-old',
      'x-object-meta-one',
      'x-object-meta-two',
    ]);
    const many = Object.fromEntries(Array.from({ length: 88 }, (_, place) => [`x-object-meta-${place}`, '1']));
    expect((await anna.request('POST', 'demo/box/a?update', many)).status).toBe(400);
  });

  it('shares, publishes, and manages groups and limits', async () => {
    const { anna, bob, swift } = await newPithos();
    await anna.request('PUT', 'demo/box/a', {}, TEXT);
    const update = async (path: string, headers: Record<string, string>) =>
      (await anna.request('POST', `${path}?update`, headers)).status;
    const statuses = [
      await update('demo', { 'x-account-group-team': 'AUTH_other' }),
      await update('demo/box', { 'x-container-policy-quota': '1000' }),
      await update('demo/box/a', { 'x-object-sharing': 'write=AUTH_demo:team;read=AUTH_third' }),
      await update('demo/box/a', { 'x-object-public': 'True' }),
    ];
    expect(statuses).toEqual([202, 202, 202, 202]);
    expect((await anna.request('HEAD', 'demo/box/a')).headers['x-object-public']).toMatch(/^http:/);
    expect(JSON.parse(await anna.read('demo/box?shared=None&format=json'))).toMatchObject([{ name: 'a' }]);
    const headers = { 'x-auth-token': bob.token };
    const sharers = await swift.handle({ method: 'GET', url: '/v1/?format=json', origin: '', headers });
    expect(JSON.parse(String(sharers.body))).toEqual([{ name: 'AUTH_demo', last_modified: expect.any(String) }]);
    expect(await bob.upload('demo/box/a', Buffer.from('from bob'))).toBe(201);
    expect(await update('demo/box/a', { 'x-object-sharing': '' })).toBe(202);
    expect((await anna.request('HEAD', 'demo/box/a')).headers).not.toHaveProperty('x-object-sharing');
  });

  it('lists, reads and copies versions, and a move keeps those of its source', async () => {
    const { anna } = await newPithos();
    await anna.request('POST', 'demo/box?update', { 'x-container-policy-versioning': 'auto' });
    await anna.post(TEXT);
    const created = await anna.request('PUT', 'demo/box/a?hashmap=True', {}, JSON.stringify(hashmapOf(TEXT)));
    const version = String(created.headers['x-object-version']);
    await anna.upload('demo/box/a', Buffer.from('newer'));
    const { versions } = JSON.parse(await anna.read('demo/box/a?version=list&format=json'));
    expect(versions).toEqual([Number(version), expect.any(Number)].map((number) => [number, expect.any(String)]));
    expect((await anna.request('PUT', 'demo/box/b', { 'x-move-from': '/box/a' }, '')).status).toBe(201);
    expect(JSON.parse(await anna.read(`demo/box/a?version=${version}&hashmap=True`))).toMatchObject(hashmapOf(TEXT));
    const from = { 'x-copy-from': '/box/a', 'x-source-account': 'AUTH_demo', 'x-source-version': version };
    expect((await anna.request('PUT', 'demo/box/c', from, '')).status).toBe(201);
    expect(await Promise.all(['', '/b', '/c'].map((name) => anna.read(`demo/box${name}`)))).toEqual([
      'b\nc\n',
      'newer',
      String(TEXT),
    ]);
  });

  it('deletes a folder, empties a container and deletes it', async () => {
    const { anna, carl, table, clock } = await newPithos();
    for (const name of ['dir', 'dir/', 'dir/a', 'dir/b/c', 'dir2', 'loose/a'])
      await anna.request('PUT', `demo/box/${name}`, {}, '');
    await anna.request('PUT', 'demo/box', { 'x-container-write': 'demo:carl' });
    const remove = async (path: string, headers = {}) => (await anna.request('DELETE', path, headers)).status;
    expect((await carl.request('DELETE', 'demo/box/dir?delimiter=/')).status).toBe(403);
    expect(await remove('demo/box/dir?delimiter=/', { 'if-match': 'x' })).toBe(400);
    expect(await remove('demo/box?delimiter=/&prefix=dir')).toBe(400);
    expect(await remove('demo/box/di?delimiter=/')).toBe(404);
    table.sliceEntries = 1;
    expect([await remove('demo/box/dir?delimiter=/&format=json'), await remove('demo/box/loose?delimiter=/')]).toEqual([
      204, 204,
    ]);
    expect(await anna.read('demo/box')).toBe('dir2\n');
    const purge = `demo/box?until=${clock.wallMs() / 1000}&format=json`;
    expect([await remove(purge), await remove('demo/box?delimiter=/'), await remove(purge)]).toEqual([409, 204, 204]);
  });
});

describe('the headers of an object', () => {
  it('have a UUID that outlasts overwrites and moves, and the writer for users only', async () => {
    const { anna, dora, anonymous } = await newPithos();
    const headersOf = async (name: string, client = anna) => (await client.request('HEAD', `demo/box/${name}`)).headers;
    await anna.request('PUT', 'demo/box', { 'x-container-read': '.r:*' });
    await anna.request('PUT', 'demo/box/a', {}, 'first');
    const { 'x-object-uuid': uuid } = await headersOf('a');
    expect(uuid).toMatch(/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/);
    await dora.request('PUT', 'demo/box/a', {}, TEXT);
    const expected = { 'x-object-uuid': uuid, 'x-object-hash': hashOf(TEXT), 'x-object-modified-by': 'demo:dora' };
    expect(await headersOf('a')).toMatchObject(expected);
    expect(await headersOf('a', anonymous)).not.toHaveProperty('x-object-modified-by');
    await anna.request('COPY', 'demo/box/a', { destination: 'box/b' });
    expect((await headersOf('b'))['x-object-uuid']).not.toBe(uuid);
    await dora.request('MOVE', 'demo/box/a', { destination: 'box/b' });
    expect(await headersOf('b')).toMatchObject(expected);
  });

  it('have no hash in a container without deduplication', async () => {
    const { anna, blockCount } = await newPithos();
    const setPolicy = async (policy: string) =>
      (await anna.request('POST', 'demo/box', { 'x-container-policy-deduplication': policy })).status;
    const content = Buffer.alloc(100_000, 'a');
    expect([await setPolicy('never'), await setPolicy('none')]).toEqual([400, 204]);
    for (const name of 'ab') await anna.request('PUT', `demo/box/${name}`, {}, content);
    expect((await anna.request('HEAD', 'demo/box/a')).headers).not.toHaveProperty('x-object-hash');
    expect(blockCount()).toBe(2);
    await setPolicy('auto');
    for (const name of 'cd') await anna.request('PUT', `demo/box/${name}`, {}, content);
    expect(blockCount()).toBe(3);
  });
});

describe('a move', () => {
  const LIST = { bytes: 9 * BLOCK, hashes: [hashOf(TEXT), ...Array.from({ length: 8 }, () => ZERO_HASH)] };

  it.each([
    ['demo', hashmapOf(TEXT)],
    ['demo', LIST],
    ['other', hashmapOf(TEXT)],
    ['other', LIST],
  ])('to the account %s is one step that keeps content and metadata (%#)', async (account, hashmap) => {
    const { anna, bob, table, objects, collectNow, blockCount } = await newPithos();
    await bob.request('PUT', 'other/box', { 'x-container-write': 'demo', 'x-container-read': 'demo' });
    await anna.post(TEXT);
    await anna.putHashmap('demo/box/a', hashmap, { 'x-object-meta-colour': 'red' });
    await objects.changeAccount({ account: 'demo', headers: {}, quota: { bytes: hashmap.bytes, objects: 1 } });
    const counts = new Set<number>();
    table.delay = async () => void counts.add(table.entries.filter(({ key }) => key[0] === 0x6f).length);
    const from = { 'x-move-from': '/box/a', 'x-source-account': 'AUTH_demo' };
    expect((await anna.request('PUT', `${account}/box/b?format=json`, from, '')).status).toBe(201);
    await collectNow();
    expect([...counts]).toEqual([1]);
    expect((await anna.request('HEAD', 'demo/box/a')).status).toBe(404);
    const moved = await anna.request('GET', `${account}/box/b`, { range: 'bytes=0-8' });
    expect(moved).toMatchObject({ body: TEXT, headers: { 'x-object-meta-colour': 'red' } });
    expect((await anna.request('HEAD', 'demo/box')).headers['x-container-object-count']).toBe(
      Number(account === 'demo'),
    );
    await anna.request('DELETE', `${account}/box/b`);
    await collectNow();
    expect(blockCount()).toBe(0);
  });

  it("takes a snapshot's copy, and is applied once if its response is lost", async () => {
    const snapshots = new SnapshotsInMemory();
    const { anna, objects, collectNow } = await newPithos({ snapshots: snapshots.of(1) });
    const ids = { account: 'demo', container: 'box', name: 'a', upload: 'first', generation: 1 as Generation };
    const fields = { conditions: {}, headers: {}, deleteAt: null, contentType: 'a/b' };
    await objects.copySnapshot({ ...ids, ...fields, snapshotId: snapshots.add(BLOCK) });
    const copySnapshot = objects.copySnapshot.bind(objects);
    vi.spyOn(objects, 'copySnapshot').mockImplementation(async (request) => {
      const attempt = { id: `${objects.stamp()}gateway:0`, isRetry: false };
      await objects['receipts'].hasExpired(attempt);
      await copySnapshot(request, attempt);
      await anna.request('PUT', 'demo/box/a', {}, 'newer');
      return copySnapshot(request, { ...attempt, isRetry: true });
    });
    expect((await anna.request('MOVE', 'demo/box/a', { destination: 'box/b' })).status).toBe(201);
    await collectNow();
    expect(await anna.read('demo/box/a')).toBe('newer');
    expect((await anna.request('HEAD', 'demo/box/b')).headers['content-length']).toBe(BLOCK);
    // The volume's snapshot, and that of the moved object.
    expect(snapshots.present.size).toBe(2);
  });

  it('takes the source that is there when it commits', async () => {
    const { anna, bob, objects } = await newPithos();
    await bob.request('PUT', 'other/box', { 'x-container-write': 'demo' });
    await anna.post(TEXT);
    await anna.putHashmap('demo/box/a', LIST);
    const commit = objects.commit.bind(objects);
    vi.spyOn(objects, 'commit').mockImplementationOnce(async (request) => {
      await anna.request('PUT', 'demo/box/a', {}, 'newer');
      return commit(request);
    });
    await anna.request('MOVE', 'demo/box/a', { destination: 'box/b', 'destination-account': 'AUTH_other' });
    expect([await bob.read('other/box/b'), await anna.read('demo/box')]).toEqual(['newer', '']);
  });

  it('keeps the source unless it succeeds elsewhere', async () => {
    const { anna, bob, anonymous, signedPut } = await newPithos();
    await anna.request('PUT', 'demo/box', { 'x-container-read': 'other' });
    for (const name of 'ab') await anna.request('PUT', `demo/box/${name}`, {}, name);
    const responses = [
      await anna.request('MOVE', 'demo/box/a', { destination: 'box/a' }),
      await anna.request('MOVE', 'demo/box/a', { destination: 'absent/a' }),
      await anna.request('MOVE', 'demo/box/a', { destination: 'box/b', 'if-none-match': '*' }),
      await anna.request('MOVE', 'demo/box/a', { destination: 'box/b', range: 'bytes=0-0' }),
      await anna.request('PUT', 'demo/box/b', { 'x-move-from': 'snapshots/monday' }, ''),
      await bob.request('PUT', 'other/box/a', { 'x-move-from': 'box/a', 'x-source-account': 'AUTH_demo' }, ''),
      await anonymous.request('PUT', await signedPut('demo/box/b'), { 'x-move-from': 'box/a' }, ''),
    ];
    expect(responses.map(({ status }) => status)).toEqual([201, 404, 412, 400, 405, 403, 403]);
    expect([await anna.read('demo/box/a'), await anna.read('demo/box/b')]).toEqual(['a', 'b']);
  });
});

describe('a Pithos client', () => {
  it('names a version by its X-Object-Hash in conditions', async () => {
    const { anna } = await newPithos();
    const path = 'demo/box/a';
    const currentHash = async () => String((await anna.request('HEAD', path)).headers['x-object-hash']);
    const statusOf = async (method: string, headers: Record<string, string>) =>
      (await anna.request(method, path, headers)).status;
    await anna.request('PUT', path, {}, 'first');
    const stale = { 'if-match': await currentHash() };
    expect(await anna.upload(path, TEXT, stale)).toBe(201);
    expect(await anna.upload(path, Buffer.from('lost update'), stale)).toBe(412);
    expect(await statusOf('GET', { 'if-none-match': await currentHash() })).toBe(304);
    for (const [method, status] of Object.entries({ GET: 200, POST: 202, DELETE: 204 })) {
      expect(await statusOf(method, stale), method).toBe(412);
      expect(await statusOf(method, { 'if-match': `"${await currentHash()}"` }), method).toBe(status);
    }
  });

  it('gets no unfiltered listing for a filter by metadata', async () => {
    const { anna } = await newPithos();
    for (const query of ['meta=colour', 'meta=colour&shared'])
      expect(await anna.read(`demo/box?${query}`)).toContain('?meta: this server does not support');
    expect((await anna.request('GET', 'demo/box?meta=')).status).toBe(204);
  });
});
