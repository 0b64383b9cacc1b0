/** The rules that the rights matrix cannot express: conditions, prefixes, and what must keep working. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { openLargeObjectAsWriter } from '../../../src/objects/index.ts';
import { allow, type Caller, deny, USERS } from '../s3/access.ts';
import { newTenants, SNAPSHOT_CONTENT } from '../swift/tenants.ts';
import { BLOCK, type Call, Fixture, hashmap, SWIFT, tagging } from './fixture.ts';

const BUCKET = `${SWIFT}/bucket`;
const TAGGED = { StringEquals: { 's3:ExistingObjectTag/k': 'x' } };

let fixture: Fixture;
const must = (...call: Call) => fixture.must(...call);
const status = async (caller: Caller, ...call: Call) => (await fixture.send(caller, call)).status;
const share = (path: string, grants: string) => must(`POST ${BUCKET}/${path}?update`, { 'x-object-sharing': grants });

beforeEach(async () => {
  fixture = await Fixture.create(true);
});

describe('a dynamic manifest', () => {
  const store = (caller: Caller, segments: string, path = 'drop/new') =>
    status(caller, `PUT ${SWIFT}/${path}`, { 'x-object-manifest': segments });
  const reading = (resource: string, condition?: object) => allow(USERS.bob, 'GetObject', resource, condition);
  const ALL = reading('bucket/*');

  it.each<[string, Caller, () => Promise<unknown>]>([
    ['a policy', 'bob', () => fixture.setPolicy([allow(USERS.bob, 'PutObject')])],
    ['a container ACL', 'bob', () => must(`POST ${BUCKET}`, { 'x-container-write': 'other' })],
    ['a share', 'bob', () => share('in', 'write=other')],
    ['public-read-write', 'anonymous', () => must('PUT /bucket?acl', { 'x-amz-acl': 'public-read-write' })],
  ])('of a writer with only %s reaches nothing private, present or future', async (_title, caller, grant) => {
    await grant();
    expect(await store(caller, 'drop/plain', 'bucket/in/a')).toBe(201);
    for (const segments of ['bucket/d', 'bucket/in', 'empty/later', 'missing/a', 'snapshots/m'])
      expect(await store(caller, segments, 'bucket/in/a'), segments).toBe(403);
  });

  it.each<[number, ...object[]]>([
    [201, reading('bucket/s/*')],
    [201, reading('bucket/?/*')],
    [403, reading('bucket/s/')],
    [403, reading('bucket/s/a*')],
    [403, reading('bucket/*/')],
    [403, reading('bucket/*', { StringNotEquals: TAGGED.StringEquals })],
    [201, ALL, deny(USERS.bob, 'GetObject', 'bucket/t/*')],
    [201, ALL, deny(USERS.bob, 'GetObject', 'bucket/s')],
    [403, ALL, deny(USERS.bob, 'GetObject', 'bucket/?/later')],
    [403, ALL, deny(USERS.bob, 'GetObject', 'bucket/*.key')],
    [403, ALL, deny(USERS.bob, 'GetObject', 'bucket/*', TAGGED)],
    [403, ALL, deny(USERS.bob, 'ListBucket')],
    [403, ALL, deny('*', 'GetObject', 'bucket/s*')],
    [201, ALL, deny('*', 'GetObject', 'bucket/*.key'), deny('*', 'GetObject', 'bucket/*', TAGGED)],
  ])('gets %i under policy %#', async (expected, ...statements) => {
    const listing = allow(USERS.bob, 'ListBucket', 'bucket', { StringLike: { 's3:prefix': 's/*' } });
    await fixture.setPolicy([listing, ...statements]);
    expect(await store('bob', 'bucket/s/')).toBe(expected);
  });

  it('needs a share of the whole prefix, without an excluded path', async () => {
    await share('s', 'read=other');
    expect(await store('bob', 'bucket/s/')).toBe(201);
    await share('s/private', 'read=.none');
    expect([await store('bob', 'bucket/s/'), await store('bob', 'bucket/s/open')]).toEqual([403, 201]);
  });

  /** The ACL of `d/public` outlasts the share. */
  async function unshare(): Promise<void> {
    expect(await status('anna', `POST ${SWIFT}/bucket/d?update`, { 'x-object-sharing': '' })).toBe(409);
  }

  async function expectUnreadable(): Promise<void> {
    expect(await status('anna', `GET ${SWIFT}/drop/new`)).toBe(409);
    expect(await status('anna', 'GET /drop/new')).toBe(500);
    expect(await status('anna', 'PUT /drop/copy', { 'x-amz-copy-source': 'drop/new' })).toBe(500);
  }
  const storeStatic = (caller: Caller, name: string, path: string) =>
    status(caller, `PUT ${SWIFT}/drop/${name}?multipart-manifest=put`, {}, JSON.stringify([{ path }]));

  it.each(['bucket/d/part', 'drop/static'])("does not follow another user's later manifest to %s", async (path) => {
    expect(await store('bob', 'drop/later')).toBe(201);
    fixture.clock.advance(1000);
    expect(await storeStatic('anna', 'later', path)).toBe(201);
    fixture.clock.advance(1000);
    await expectUnreadable();
    await share('d', 'read=other');
    expect(await status('bob', `POST ${SWIFT}/drop/new?update`, { 'x-object-meta-note': 'renewed' })).toBe(202);
    expect((await must('GET /drop/new')).text).toBe('current-content');
    await unshare();
    await must(`COPY ${SWIFT}/drop/new?multipart-manifest=get`, { destination: 'drop/new' });
    expect((await must('GET /drop/new')).text).toBe('current-content');
  });

  it("keeps its static segments after its writer's removal, and gains no private ones", async () => {
    await share('d', 'read=other');
    await store('bob', 'drop/static');
    fixture.clock.advance(1000);
    await storeStatic('bob', 'static-own', 'bucket/d/part');
    vi.spyOn(fixture.world.core.authentication, 'identityOf').mockResolvedValue(null);
    expect((await must(`GET ${SWIFT}/drop/new`)).text).toBe('current-content'.repeat(2));
    await storeStatic('anna', 'static', 'bucket/d/key');
    await expectUnreadable();
  });

  it.each(['bob', 'anna'] as const)('gains no segments by a POST of %s and a removal', async (user) => {
    await store('bob', 'drop/later');
    fixture.clock.advance(1000);
    await storeStatic('anna', 'later', 'bucket/d/part');
    fixture.clock.advance(1000);
    await status(user, `POST ${SWIFT}/drop/new?update`, { 'x-object-meta-note': 'renewed' });
    vi.spyOn(fixture.world.core.authentication, 'identityOf').mockResolvedValue(null);
    await expectUnreadable();
  });

  it('is refused if a static manifest with private segments arrives during its upload', async () => {
    const { data } = fixture.world.core;
    vi.spyOn(data, 'write').mockImplementationOnce(async (...upload) => {
      expect(await storeStatic('anna', 'later', 'bucket/d/part')).toBe(201);
      return data.write(...upload);
    });
    expect(await store('bob', 'drop/later')).toBe(403);
  });

  it('delivers to no reader what a Deny hides from all clients', async () => {
    await share('d', 'read=other');
    await fixture.setPolicy([deny('*', 'GetObject', 'bucket/*rt')]);
    expect(await store('bob', 'bucket/d/pa')).toBe(201);
    await expectUnreadable();
  });

  it('stays readable for the owner after its writer has lost the right', async () => {
    await share('d', 'read=other');
    await store('bob', 'bucket/d/part');
    await unshare();
    expect((await must('GET /drop/new')).text).toBe('current-content');
  });
});

it.each(['dynamic', 'static'])('clones a %s large object despite a Deny by the address of clients', async (name) => {
  const key = { account: 'demo', container: 'bucket', name: `d/${name}` };
  const clone = async () => {
    const { core, objects } = fixture.world;
    const { large } = await openLargeObjectAsWriter(core, key, (await objects.look(key)).object!);
    return large!.segments().next();
  };
  await fixture.setPolicy([deny('*', '*', 'bucket*', { NotIpAddress: { 'aws:SourceIp': '192.0.2.0/24' } })]);
  expect(await clone()).toMatchObject({ value: { key: { name: 'd/part' } } });
  expect(await status('anonymous', 'GET /v1/public/{link}')).toBe(404);
  await fixture.setPolicy([deny('*', 'GetObject')]);
  await expect(clone()).rejects.toThrow('must not be read');
});

describe('a POST of metadata with versioning', () => {
  const NOTE = { 'x-object-meta-note': 'new' };
  beforeEach(() => fixture.setPolicy([allow(USERS.carl, 'PutObject')]));

  it.each(['key', 'static', 'dynamic'])('by an uploader adds a version of %s, and keeps the old one', async (name) => {
    const before = await must(`GET /bucket/d/${name}`);
    expect(await status('carl', `POST ${BUCKET}/d/${name}?update`, { ...NOTE, 'if-match': 'other' })).toBeGreaterThan(
      400,
    );
    expect(await status('carl', `POST ${BUCKET}/d/${name}?update`, NOTE)).toBe(202);
    const old = await must(`GET /bucket/d/${name}?versionId=${before.headers['x-amz-version-id']}`);
    expect([old.text, old.headers['x-amz-meta-note']]).toEqual([before.text, before.headers['x-amz-meta-note']]);
    const writer = name === 'key' ? 'demo:carl' : 'demo:anna';
    const headers = { ...NOTE, 'x-object-modified-by': writer };
    expect(await must(`GET ${BUCKET}/d/${name}`)).toMatchObject({ text: before.text, headers });
  });

  it('merges concurrent changes, and keeps the tags', async () => {
    const names = Array.from({ length: 50 }, (_, number) => `x-object-meta-${number}`);
    await Promise.all(names.map((name) => status('carl', `POST ${BUCKET}/d/key?update`, { [name]: 'set' })));
    expect(Object.keys((await must(`HEAD ${BUCKET}/d/key`)).headers)).toEqual(expect.arrayContaining(names));
    expect((await must('GET /bucket/d/key?tagging')).text).toContain('current-tag');
  });

  it('replaces no old null version during a suspension', async () => {
    await fixture.setPolicy([allow(USERS.carl, 'PutObject', '*')]);
    await must('PUT /empty/a');
    await must(`POST ${SWIFT}/empty`, { 'x-versions-enabled': 'true' });
    for (const name of ['a', 'b']) await must(`PUT /empty/${name}`);
    await must(`POST ${SWIFT}/empty`, { 'x-versions-enabled': 'false' });
    const post = (name: string) => status('carl', `POST ${SWIFT}/empty/${name}`, NOTE);
    expect([await post('a'), await post('b')]).toEqual([403, 202]);
  });

  it('by an owner changes the current version', async () => {
    await must(`POST ${BUCKET}/d/key`, NOTE);
    expect((await must('HEAD /bucket/d/key?versionId={current}')).headers['x-amz-meta-note']).toBe('new');
  });
});

describe('tags', () => {
  const KEEP = { 'x-object-keep-tags': 'true' };

  it.each<[...Call]>([
    [`PUT ${BUCKET}/d/key`, KEEP, 'new'],
    [`PUT ${BUCKET}/d/key?hashmap`, KEEP, '{"bytes":0,"hashes":[]}'],
    [`COPY ${SWIFT}/drop/tagged`, { ...KEEP, destination: 'bucket/d/key' }, ''],
  ])('stay in %s if the writer asks for that and may set them', async (...call) => {
    await must(...call);
    expect((await must('GET /bucket/d/key?tagging')).text).toContain('current-tag');
    await fixture.setPolicy([deny('*', 'PutObjectTagging')]);
    await must(...call);
    expect((await must('GET /bucket/d/key?tagging')).text).not.toContain('<Tag>');
  });

  it('of the source refuse a copy by a client that may not set them', async () => {
    await fixture.setPolicy([deny('*', 'PutObjectTagging')]);
    const copy = (source: string, directive: string) =>
      status('anna', 'PUT /bucket/new', { 'x-amz-copy-source': source, 'x-amz-tagging-directive': directive });
    expect(await copy('drop/tagged', 'COPY')).toBe(403);
    expect([await copy('drop/tagged', 'REPLACE'), await copy('drop/plain', 'COPY')]).toEqual([200, 200]);
  });

  it('of an old version decide about reading it in Swift', async () => {
    await must('PUT /bucket/d/key?tagging&versionId={old}', {}, tagging('x'));
    await fixture.setPolicy([deny('*', 'GetObjectVersion', 'bucket/*', TAGGED)]);
    expect(await status('anna', `GET ${BUCKET}/d/key?version-id={old}`)).toBe(403);
  });
});

describe('public access', () => {
  const LINKED = '/bucket/d/listed-name';
  const PRIVATE = { 'x-amz-acl': 'private' };
  const byLinkAndName = async () => [
    await status('anonymous', 'GET /v1/public/{link}'),
    await status('anonymous', `GET ${LINKED}`),
  ];

  it('by a link shows in S3, survives overwrites, and ends with a private ACL', async () => {
    const version = (await must(`PUT ${LINKED}`, PRIVATE, 'new')).headers['x-amz-version-id'];
    await must(`PUT ${LINKED}`, {}, 'newer');
    await must(`PUT ${LINKED}?acl&versionId=${version}`, PRIVATE);
    expect((await must(`GET ${LINKED}?acl&versionId=${version}`)).text).not.toContain('AllUsers');
    expect((await must(`GET ${LINKED}?acl`)).text).toContain('AllUsers');
    expect(await byLinkAndName()).toEqual([200, 403]);
    await must(`PUT ${LINKED}?acl`, PRIVATE);
    expect(await byLinkAndName()).toEqual([404, 403]);
  });

  it('by a link opens no name when a client sends the ACL back, or copies it', async () => {
    const { text } = await must(`GET ${LINKED}?acl`);
    for (const path of [LINKED, '/bucket/d/key']) await must(`PUT ${path}?acl`, {}, text);
    expect([...(await byLinkAndName()), await status('anonymous', 'GET /bucket/d/key')]).toEqual([200, 403, 403]);
    await must(`PUT ${LINKED}?acl`, {}, text.replace(/<Grant>.*?<\/Grant>/, ''));
    expect(await byLinkAndName()).toEqual([404, 403]);
  });

  it('by a container ACL shows in S3, and stays as it is when a client sends the ACL back', async () => {
    await must(`POST ${BUCKET}`, { 'x-container-read': '.r:*' });
    for (const path of ['/bucket', '/bucket/d/key']) {
      const { text } = await must(`GET ${path}?acl`);
      expect(text).toContain('AllUsers');
      await must(`PUT ${path}?acl`, {}, text);
    }
    expect([await status('anonymous', 'GET /bucket/d/key'), await status('anonymous', 'GET /bucket')]).toEqual([
      200, 403,
    ]);
    await must('PUT /bucket?acl', PRIVATE);
    expect(await status('anonymous', 'GET /bucket/d/key')).toBe(403);
  });

  it("by an object's ACL shows and ends in Swift", async () => {
    const url = String((await must(`HEAD ${BUCKET}/d/public`)).headers['x-object-public']);
    await must(`POST ${BUCKET}/d/public`, { 'x-object-public': url });
    expect(await status('anonymous', `GET ${new URL(url).pathname}`)).toBe(200);
    await must(`POST ${BUCKET}/d/public?update`, { 'x-object-public': 'false' });
    expect(await status('anonymous', 'GET /bucket/d/public')).toBe(403);
  });

  it('by public-read-write allows deletion but no new tags, and ends with the container ACLs', async () => {
    const attempt = async () => [
      await status('anonymous', 'GET /bucket'),
      await status('anonymous', 'DELETE /bucket/a'),
    ];
    await must('PUT /bucket?acl', { 'x-amz-acl': 'public-read-write' });
    await must(`POST ${BUCKET}`, { 'x-container-meta-note': 'unrelated' });
    expect(await status('anonymous', 'PUT /bucket/a', { 'x-amz-tagging': 'k=x' })).toBe(200);
    expect(await status('anonymous', 'PUT /bucket/d/key?tagging', {}, tagging('x'))).toBe(403);
    expect(await attempt()).toEqual([200, 204]);
    await must(`POST ${BUCKET}`, { 'x-container-write': '' });
    expect(await attempt()).toEqual([200, 403]);
    await must(`POST ${BUCKET}`, { 'x-remove-container-read': 'x' });
    expect(await attempt()).toEqual([403, 403]);
  });

  it.each(['*:bob', '*:*:'])('by the ACL entry %s shows and ends in S3', async (entry) => {
    await must(`POST ${BUCKET}`, { 'x-container-read': entry });
    expect(await status('bob', 'GET /bucket/d/key')).toBe(200);
    expect((await must('GET /bucket?acl')).text).toContain('AuthenticatedUsers');
    expect((await must('GET /bucket?policyStatus')).text).toMatch(/>true</i);
    await must('PUT /bucket?acl', PRIVATE);
    expect(await status('bob', 'GET /bucket/d/key')).toBe(403);
  });

  it('by a policy shows in Swift', async () => {
    await fixture.setPolicy([allow('*', 'GetObject')]);
    expect((await must(`HEAD ${BUCKET}`)).headers['x-container-public-by-policy']).toBe('true');
  });

  it.each([
    ['GetObject', 'true'],
    ['PutObject', undefined],
  ])('by a policy for one user shows in Swift only if it allows reading: %s', async (action, expected) => {
    await fixture.setPolicy([allow(USERS.bob, action)]);
    const { headers } = await must(`HEAD ${BUCKET}`);
    expect([headers['x-container-shared-by-policy'], headers['x-container-public-by-policy']]).toEqual([
      expected,
      undefined,
    ]);
  });

  it.each([
    ['PutObjectAcl', 'POST /d/key', 'x-object-public', 'true', 'false'],
    ['PutObject', 'PUT /d/key', 'x-object-public', 'true', 'false'],
    ['PutObjectAcl', 'POST /d/key', 'x-object-sharing', 'read=*', 'read=other'],
    ['PutBucketAcl', 'POST ', 'x-container-read', '.r:*', 'other'],
    ['PutObjectAcl', 'POST ', 'x-container-read', '.r:.example.org', '.r:-*'],
    ['PutBucketAcl', 'POST ', 'x-container-read', '*:admin', 'other:*'],
    ['PutBucketAcl', 'PUT ', 'x-container-write', '*:*', 'other'],
  ])('obeys a Deny of %s by s3:x-amz-acl in %s with %s: %s', async (action, line, header, open, closed) => {
    const condition = { StringLike: { 's3:x-amz-acl': ['public-*', 'authenticated-read'] } };
    await fixture.setPolicy([deny('*', action, 'bucket*', condition)]);
    const request = line.replace(' ', ` ${BUCKET}`);
    expect(await status('anna', request, { ...PRIVATE, [header]: open })).toBe(403);
    await must(request, { [header]: closed });
  });
});

describe('a snapshot', () => {
  it("of another account is not in an owner's manifest, even if an operator reads that", async () => {
    const { users, asOperator: send } = await newTenants();
    const [owner, operator] = [await users.add('demo:anna', 'owner'), await users.add('demo:root', 'operator')];
    const sizes: number[] = [];
    for (const writer of [owner, operator]) {
      const headers = { ...writer, 'x-object-manifest': 'snapshots/other' };
      await send({ method: 'PUT', path: 'demo/box/a', headers, body: '' });
      sizes.push((await send({ method: 'GET', path: 'demo/box/a', headers: operator })).body.length);
    }
    expect(sizes).toEqual([0, SNAPSHOT_CONTENT.length]);
  });

  it("of another account is not in an owner's manifest through an operator's static one", async () => {
    const { users, asOperator: send } = await newTenants();
    const [owner, operator] = [await users.add('demo:anna', 'owner'), await users.add('demo:root', 'operator')];
    const putStatic = (name: string, path: string, headers: typeof owner) =>
      send({
        method: 'PUT',
        path: `demo/box/${name}?multipart-manifest=put`,
        headers,
        body: JSON.stringify([{ path }]),
      });
    await send({ method: 'PUT', path: 'demo/box/a', headers: { ...owner, 'x-object-manifest': 'box/disk' }, body: '' });
    expect((await putStatic('disk', 'snapshots/other-disk', operator)).status).toBe(201);
    expect((await send({ method: 'GET', path: 'demo/box/a', headers: operator })).status).toBe(409);
    expect((await putStatic('b', 'box/disk', owner)).status).toBe(403);
  });

  it("stays the content of its copy when a writer's POST adds a version", async () => {
    const { users, asOperator: send } = await newTenants({ write: 'other' });
    await send({ method: 'POST', path: 'demo/empty', headers: { 'x-versions-enabled': 'true' } });
    await send({ method: 'COPY', path: 'demo/snapshots/demo-disk', headers: { destination: 'empty/a' } });
    await send({ method: 'POST', path: 'demo/empty/a', headers: await users.add('other:bob', 'owner') });
    const { body } = await send({ method: 'GET', path: 'demo/empty?versions' });
    expect(JSON.parse(String(body))).toMatchObject(Array(2).fill({ bytes: SNAPSHOT_CONTENT.length }));
  });
});

it('claims the bucket name with a share', async () => {
  await must(`PUT ${SWIFT}/team`);
  await must(`PUT ${SWIFT}/team/a`, { 'x-object-public': 'true' }, 'a');
  expect(await status('bob', 'GET /team/a')).toBe(404);
  await must(`POST ${SWIFT}/team/a?update`, { 'x-object-sharing': 'read=other' });
  expect(await status('bob', 'GET /team/a')).toBe(200);
});

it.each([
  [409, deny('*', 'GetObject', 'bucket/d/block')],
  [409, deny('demo', 'GetObjectVersion', 'bucket/*', TAGGED)],
  [201, deny(USERS.bob, 'GetObject')],
  [201, deny('*', 'DeleteObject')],
  [201, deny('*', '*', 'bucket*', { StringEquals: { 'aws:UserAgent': 'another' } })],
])("responds with %i to an owner's hashmap of stored blocks under Deny %#", async (expected, statement) => {
  await fixture.setPolicy([statement]);
  expect(await status('anna', `PUT ${SWIFT}/drop/new?hashmap`, {}, hashmap(BLOCK))).toBe(expected);
});
