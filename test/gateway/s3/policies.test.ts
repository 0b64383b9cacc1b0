/** Bucket policies, through S3 and through Swift. */

import { createHmac } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { configurationKey } from '../../../src/objects/core/keys.ts';
import { type Request, send } from '../swift/client.ts';
import { allow, deny, raw, setPolicy, statusOf, store, USERS } from './access.ts';
import { type S3World, s3World } from './world.ts';

/** `line` is the method and the path below the account `demo`. */
async function swift(world: S3World, user: 'anna' | 'carl' | 'bob' | null, line: string, more: Partial<Request> = {}) {
  const [method = '', path] = line.split(' ');
  const request = { method, path: `demo/${path}`, ...more };
  return user === null ? send(world.swift, request) : world.viaSwift(request, user);
}

const swiftStatus = async (...request: Parameters<typeof swift>) => (await swift(...request)).status;

async function worldWith(...names: string[]): Promise<S3World> {
  const world = await s3World();
  await store(world, ...names);
  return world;
}

describe('a policy', () => {
  it('loses the byte order mark with which an editor has saved it', async () => {
    const world = await s3World();
    const body = JSON.stringify({ Statement: allow('*', 'ListBucket') });
    await raw(world, 'anna', 'PUT /bucket?policy', { body: `\ufeff${body}` });
    expect((await raw(world, 'anna', 'GET /bucket?policy')).text).toBe(body);
    expect(await swiftStatus(world, null, 'GET bucket')).toBe(204);
  });

  it('is returned as it was sent, refused if invalid, and removed with its bucket', async () => {
    const world = await s3World();
    const body = JSON.stringify({ Statement: allow('*', 'ListBucket') }, null, 3);
    const isPublic = async () => (await raw(world, 'anna', 'GET /bucket?policyStatus')).text.includes('true');
    expect(await isPublic()).toBe(false);
    await raw(world, 'anna', 'PUT /bucket?policy', { body });
    const refused = await raw(world, 'anna', 'PUT /bucket?policy', { body: body.replace('"Action"', '"NotAction"') });
    expect(refused.text).toMatch(/MalformedPolicy.*NotAction/);
    expect([(await raw(world, 'anna', 'GET /bucket?policy')).text, await isPublic()]).toEqual([body, true]);
    expect([await swiftStatus(world, 'anna', 'DELETE bucket'), await swiftStatus(world, 'anna', 'PUT bucket')]).toEqual(
      [204, 201],
    );
    expect((await raw(world, 'anna', 'GET /bucket?policy')).text).toContain('NoSuchBucketPolicy');
    expect(await swiftStatus(world, null, 'GET bucket')).toBe(401);
  });

  it('never locks an owner out, and never lets another account manage it', async () => {
    const world = await worldWith('a');
    await setPolicy(world, allow('*', '*'));
    for (const caller of ['bob', 'anonymous'] as const)
      expect(await statusOf(world, caller, 'DELETE /bucket?policy')).toBe(403);
    await setPolicy(world, deny('*', '*'));
    expect(await statusOf(world, 'anna', 'GET /bucket/a')).toBe(403);
    expect(await statusOf(world, 'anna', 'GET /bucket?policy')).toBe(200);
    expect(await statusOf(world, 'anna', 'DELETE /bucket?policy')).toBe(204);
    expect(await statusOf(world, 'anna', 'GET /bucket/a')).toBe(200);
  });

  it('closes the bucket if it is lost, until an owner replaces it', async () => {
    const world = await worldWith('a');
    await setPolicy(world, deny('*', 'GetObject'));
    const key = configurationKey('policy', { account: 'demo', container: 'bucket' });
    await world.objects.steps.run(null, [key], (step) => step.remove(key));
    expect([await statusOf(world, 'anna', 'GET /bucket/a'), await swiftStatus(world, 'anna', 'GET bucket/a')]).toEqual([
      500, 500,
    ]);
    await setPolicy(world, deny('*', 'PutObject'));
    expect(await statusOf(world, 'anna', 'GET /bucket/a')).toBe(200);
  });

  it('does not exist for snapshots', async () => {
    const world = await s3World();
    const body = JSON.stringify({ Statement: allow('*', '*', '*') });
    expect(await statusOf(world, 'anna', 'PUT /snapshots?policy', { body })).toBe(405);
    expect(await statusOf(world, 'anna', 'PUT /snapshots?acl', { headers: { 'x-amz-acl': 'public-read' } })).toBe(405);
    expect(await statusOf(world, 'anna', 'GET /snapshots?policy')).toBe(404);
    expect(await statusOf(world, 'anna', 'GET /snapshots/monday?acl')).toBe(200);
  });

  it('has no effect once its account has no users', async () => {
    const world = await worldWith('a');
    await setPolicy(world, allow('*', '*'));
    for (const user of ['demo:anna', 'demo:carl']) world.users.remove(user);
    for (const caller of ['bob', 'anonymous'] as const)
      expect(await statusOf(world, caller, 'GET /bucket/a')).toBe(403);
  });
});

describe('an Allow', () => {
  it('for an account does not reach its members, whereas a Deny does', async () => {
    const world = await worldWith('a');
    await setPolicy(world, allow('arn:aws:iam::demo:root', '*'), allow('other', '*'));
    expect([await statusOf(world, 'carl', 'GET /bucket/a'), await statusOf(world, 'bob', 'GET /bucket/a')]).toEqual([
      403, 200,
    ]);
    await setPolicy(world, allow('*', '*'), deny('demo', '*'));
    expect([await statusOf(world, 'carl', 'GET /bucket/a'), await statusOf(world, 'bob', 'GET /bucket/a')]).toEqual([
      403, 200,
    ]);
  });

  it('opens objects in Swift, but no administration and no metadata of the container', async () => {
    const world = await worldWith('a', 'b');
    const headers = { 'x-container-meta-temp-url-key': 'hidden', 'x-container-meta-note': 'hidden' };
    await swift(world, 'anna', 'POST bucket', { headers });
    await setPolicy(world, allow(USERS.bob, '*'));
    expect(JSON.stringify((await swift(world, 'bob', 'GET bucket')).headers)).not.toContain('hidden');
    const cases: [string, number, Partial<Request>?][] = [
      ['GET bucket', 200],
      ['GET bucket/a', 200],
      ['PUT bucket/c', 201, { body: 'c' }],
      ['DELETE bucket/b', 204],
      ['POST bucket', 403, { headers: { 'x-container-read': '.r:*' } }],
      ['PUT bucket', 403],
      ['DELETE bucket', 403],
      ['DELETE bucket/a?delimiter=/', 403],
      ['DELETE bucket/a?bulk-delete', 403, { body: 'bucket/a' }],
      ['POST bucket/a', 403, { headers: { 'x-object-public': 'true' } }],
      ['PUT bucket/d', 403, { headers: { 'x-object-sharing': 'read=other' }, body: 'd' }],
      ['GET ', 403],
    ];
    for (const [line, status, more] of cases) expect(await swiftStatus(world, 'bob', line, more), line).toBe(status);
  });

  it('to upload does not let a client delete, read, tag or publish', async () => {
    const world = await worldWith('a');
    await setPolicy(world, allow('*', 'PutObject'));
    expect(await statusOf(world, 'anonymous', 'PUT /bucket/b', { body: 'b' })).toBe(200);
    for (const [name, value] of [
      ['acl', 'public-read'],
      ['tagging', 'a=b'],
      ['copy-source', 'bucket/a'],
    ])
      expect(await statusOf(world, 'bob', 'PUT /bucket/b', { headers: { [`x-amz-${name}`]: value! } }), name).toBe(403);
    expect(await swiftStatus(world, 'bob', 'DELETE bucket/a')).toBe(403);
    expect(await swiftStatus(world, 'bob', 'POST bucket/a', { headers: { 'x-delete-after': '1' } })).toBe(403);
  });

  it('for current objects does not open old versions', async () => {
    const world = await s3World();
    await swift(world, 'anna', 'POST bucket', { headers: { 'x-versions-enabled': 'true' } });
    const [old] = await store(world, 'a', 'a');
    await setPolicy(world, allow('*', ['GetObject', 'PutObject', 'DeleteObject', 'ListBucket']));
    for (const line of [
      `GET bucket/a?version=${old}`,
      'GET bucket?versions',
      `DELETE bucket/a?version-id=${old}`,
      'GET bucket/a?version=list',
    ])
      expect(await swiftStatus(world, 'bob', line), line).toBe(403);
    const copy = { headers: { 'x-amz-copy-source': `bucket/a?versionId=${old}` } };
    expect(await statusOf(world, 'bob', 'PUT /bucket/b', copy)).toBe(403);
    await setPolicy(world, allow('*', ['GetObjectVersion', 'PutObject']));
    expect([
      await statusOf(world, 'bob', 'PUT /bucket/b', copy),
      await statusOf(world, 'bob', `GET /bucket/a?versionId=${old}`),
    ]).toEqual([200, 200]);
  });

  it('to list a prefix discloses nothing outside it', async () => {
    const world = await worldWith('open/a', 'closed/a');
    await swift(world, 'anna', 'PUT bucket/joined', { headers: { 'x-object-manifest': 'bucket/closed/' }, body: '' });
    await setPolicy(
      world,
      allow('*', 'ListBucket', 'bucket', { StringLike: { 's3:prefix': 'open/*' } }),
      allow('*', 'GetObject'),
    );
    const listed = await swift(world, null, 'GET bucket?prefix=open/');
    expect([listed.body.toString(), listed.headers['x-container-object-count']]).toEqual(['open/a\n', 0]);
    for (const line of ['GET bucket', 'GET bucket?prefix=open/&path=closed', 'HEAD bucket/joined?prefix=open/'])
      expect(await swiftStatus(world, 'bob', line), line).toBe(403);
    expect(await statusOf(world, 'anonymous', 'GET /bucket/open/missing')).toBe(404);
    expect(await statusOf(world, 'anonymous', 'GET /bucket/closed/missing?prefix=open/')).toBe(403);
  });

  it('depends on the tags of an object, which a reader gets neither as a count nor in a copy', async () => {
    const world = await worldWith('plain');
    await raw(world, 'anna', 'PUT /bucket/tagged', { headers: { 'x-amz-tagging': 'Open=yes' }, body: '' });
    const condition = { StringEquals: { 's3:ExistingObjectTag/Open': 'yes' } };
    await setPolicy(world, allow('*', 'GetObject', 'bucket/*', condition), allow('*', 'PutObject'));
    expect(await statusOf(world, 'bob', 'GET /bucket/plain')).toBe(403);
    const { status, headers } = await raw(world, 'bob', 'GET /bucket/tagged');
    expect([status, headers['x-amz-tagging-count']]).toEqual([200, undefined]);
    expect(
      await statusOf(world, 'bob', 'PUT /bucket/copy', { headers: { 'x-amz-copy-source': 'bucket/tagged' } }),
    ).toBe(200);
    expect((await raw(world, 'anna', 'GET /bucket/copy?tagging')).text).not.toContain('Open');
  });

  it('that requires an ACL lets a multipart upload continue, and only that', async () => {
    const world = await s3World();
    const headers = { 'x-amz-acl': 'bucket-owner-full-control' };
    await setPolicy(
      world,
      allow('other', 'PutObject', 'bucket/*', { StringEquals: { 's3:x-amz-acl': headers['x-amz-acl'] } }),
    );
    expect(await statusOf(world, 'bob', 'POST /bucket/a?uploads')).toBe(403);
    const [, id] = /<UploadId>(\w+)/.exec((await raw(world, 'bob', 'POST /bucket/a?uploads', { headers })).text) ?? [];
    expect(await swiftStatus(world, 'bob', `PUT bucket/a?uploadId=${id}`, { body: 'a' })).toBe(403);
    const part = await raw(world, 'bob', `PUT /bucket/a?uploadId=${id}&partNumber=1`, { body: 'a' });
    const body = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${part.headers['etag']}</ETag></Part></CompleteMultipartUpload>`;
    expect(await statusOf(world, 'bob', `POST /bucket/a?uploadId=${id}`, { body })).toBe(200);
    expect((await raw(world, 'anna', 'GET /bucket/a')).text).toBe('a');
  });

  it('decides each key and version of a multi-delete', async () => {
    const world = await worldWith('in/a', 'in/b', 'in/kept', 'out');
    await setPolicy(world, allow('*', 'DeleteObject', 'bucket/in/*'), deny('*', '*', 'bucket/in/kept'));
    const objects = ['in/a', 'in/kept', 'out'].map((key) => `<Object><Key>${key}</Key></Object>`).join('');
    const body = `<Delete>${objects}<Object><Key>in/b</Key><VersionId>null</VersionId></Object></Delete>`;
    expect((await raw(world, 'anonymous', 'POST /bucket?delete', { body })).text.match(/AccessDenied/g)).toHaveLength(
      3,
    );
    expect((await swift(world, 'anna', 'GET bucket')).body.toString()).toBe('in/b\nin/kept\nout\n');
  });

  it('depends on the connection, and not on forwarding headers', async () => {
    const world = await worldWith('near', 'far', 'secure');
    await setPolicy(
      world,
      allow('*', 'GetObject', 'bucket/near', { IpAddress: { 'aws:SourceIp': '127.0.0.0/8' } }),
      allow('*', 'GetObject', 'bucket/far', { IpAddress: { 'aws:SourceIp': '192.0.2.0/24' } }),
      allow('*', 'GetObject', 'bucket/secure', { Bool: { 'aws:SecureTransport': 'true' } }),
    );
    const headers = { 'x-forwarded-for': '192.0.2.1', 'x-forwarded-proto': 'https' };
    const statuses = ['near', 'far', 'secure'].map((name) =>
      fetch(`${world.endpoint}/bucket/${name}`, { method: 'HEAD', headers }).then(({ status }) => status),
    );
    expect(await Promise.all(statuses)).toEqual([403, 403, 403]);
    expect((await fetch(`${world.endpoint}/bucket/near`, { method: 'HEAD' })).status).toBe(200);
    expect(await swiftStatus(world, null, 'GET bucket/far', { address: '192.0.2.1' })).toBe(200);
    expect(await swiftStatus(world, null, 'GET bucket/secure', { isSecure: true } as Partial<Request>)).toBe(200);
  });
});

describe('a Deny', () => {
  const to = (name: string) => ({ headers: { destination: `bucket/${name}` } });
  const HASHMAP = { body: '{"bytes":0,"hashes":[]}' };

  it.each<[action: string, line: string, more?: Partial<Request>]>([
    ['GetObject', 'GET bucket/dir/a'],
    ['GetObject', 'GET bucket/dir/a?hashmap&format=json'],
    ['GetObject', 'COPY bucket/dir/a', to('b')],
    ['GetObject', 'MOVE bucket/dir/a', to('b')],
    ['GetObjectVersion', 'GET bucket/dir/a?version-id=OLD'],
    ['PutObject', 'PUT bucket/dir/a', { body: 'small, so without a lookup' }],
    ['PutObject', 'PUT bucket/dir/a?hashmap&format=json', HASHMAP],
    ['PutObject', 'POST bucket/dir/a'],
    ['PutObject', 'COPY bucket/free', to('dir/b')],
    ['DeleteObject', 'DELETE bucket/dir/a'],
    ['DeleteObject', 'DELETE bucket/dir/a?version-id=OLD'],
    ['DeleteObject', 'PUT bucket/b', { headers: { 'x-move-from': 'bucket/dir/a' }, body: '' }],
    ['DeleteObject', 'PUT bucket/dir/a', { headers: { 'x-delete-after': '1' }, body: '' }],
    ['DeleteObject', 'DELETE bucket/dir?delimiter=/'],
    ['DeleteObjectVersion', 'DELETE bucket/dir/a?version-id=OLD'],
    ['PutObjectAcl', 'POST bucket/dir/a?update', { headers: { 'x-object-public': 'true' } }],
    ['ListBucket', 'GET bucket'],
    ['ListBucket', 'GET bucket?shared'],
    ['ListBucketVersions', 'GET bucket?versions'],
    ['ListBucketVersions', 'GET bucket/dir/a?version=list'],
    ['PutBucketAcl', 'POST bucket', { headers: { 'x-container-read': '.r:*' } }],
    ['PutBucketVersioning', 'POST bucket', { headers: { 'x-versions-enabled': 'false' } }],
  ])('of %s stops an owner in Swift: %s', async (action, template, more) => {
    const world = await s3World();
    await swift(world, 'anna', 'POST bucket', { headers: { 'x-versions-enabled': 'true' } });
    const [old = ''] = await store(world, 'dir/a', 'dir/a', 'free');
    const line = template.replace('OLD', old);
    await setPolicy(world, deny('*', action, action.includes('Bucket') ? 'bucket' : 'bucket/dir/*'));
    const before = world.table.entries;
    expect(await swiftStatus(world, 'anna', line, more)).toBe(403);
    expect(world.table.entries).toEqual(before);
    await setPolicy(world, deny(USERS.bob, '*'));
    expect(await swiftStatus(world, 'anna', line, more)).toBeLessThan(300);
  });

  it('keeps its objects and its container out of a bulk delete', async () => {
    const world = await worldWith('kept', 'free');
    await setPolicy(world, deny('*', 'DeleteObject', 'bucket/kept'), deny('*', 'DeleteBucket'));
    const { body } = await swift(world, 'anna', 'POST ?bulk-delete', { body: 'bucket/kept\nbucket/free\nbucket' });
    expect(body.toString()).toMatch(/Deleted: 1\n.*bucket\/kept, 403 Forbidden\nbucket, 403 Forbidden/s);
    expect((await swift(world, 'anna', 'GET bucket')).body.toString()).toBe('kept\n');
    expect(await swiftStatus(world, 'anna', 'DELETE bucket')).toBe(403);
  });

  it.each([
    ['POST ?bulk-delete', { body: 'bucket/folder/kept' }],
    ['DELETE bucket/folder?delimiter=/', {}],
  ])('stops %s', async (line, more) => {
    const world = await s3World();
    await store(world, 'folder/kept');
    await setPolicy(world, deny('*', 'DeleteObject', 'bucket/folder/kept'));
    await swift(world, 'anna', line, more);
    expect((await swift(world, 'anna', 'GET bucket')).body.toString()).toBe('folder/kept\n');
  });

  it('protects the segments of a large object in another container', async () => {
    const world = await worldWith('segment');
    await swift(world, 'anna', 'PUT large');
    await swift(world, 'anna', 'PUT large/a?multipart-manifest=put', { body: '[{"path":"bucket/segment"}]' });
    await setPolicy(world, deny('*', ['GetObject', 'DeleteObject']));
    expect(await swiftStatus(world, 'anna', 'GET large/a')).toBe(409);
    await swift(world, 'anna', 'DELETE large/a?multipart-manifest=delete');
    await setPolicy(world, deny(USERS.bob, '*'));
    expect((await swift(world, 'anna', 'GET large/a')).body.toString()).toBe('segment');
  });

  it('overrides container ACLs, shares, temporary URLs and public links', async () => {
    const world = await worldWith('a');
    await swift(world, 'anna', 'POST bucket', {
      headers: { 'x-container-read': 'demo:carl', 'x-container-meta-temp-url-key': 'k' },
    });
    await swift(world, 'anna', 'POST bucket/a?update', {
      headers: { 'x-object-sharing': 'read=other', 'x-object-public': 'true' },
    });
    const link = String((await swift(world, 'anna', 'HEAD bucket/a')).headers['x-object-public']);
    const signature = createHmac('sha256', 'k').update('GET\n9999999999\n/v1/AUTH_demo/bucket/a').digest('hex');
    const statuses = async () => [
      await swiftStatus(world, 'carl', 'GET bucket/a'),
      await statusOf(world, 'carl', 'GET /bucket/a?versionId=null'),
      await swiftStatus(world, 'bob', 'GET bucket/a'),
      await swiftStatus(world, null, `GET bucket/a?temp_url_sig=${signature}&temp_url_expires=9999999999`),
      await statusOf(world, 'anonymous', `GET ${new URL(link).pathname}`),
    ];
    await setPolicy(world, deny('*', 'GetObject', 'bucket/b'));
    expect(await statuses()).toEqual([200, 200, 200, 200, 200]);
    await setPolicy(world, deny('*', 'GetObject'));
    expect(await statuses()).toEqual([403, 403, 403, 403, 404]);
    await setPolicy(world, deny('demo', 'GetObject'));
    expect(await statuses()).toEqual([403, 403, 200, 403, 404]);
  });

  it.each([
    ['a Deny stops', [allow('*', '*'), deny('*', 'PutObject')], 403],
    ['the removal of its Allow stops', [allow('*', 'GetObject')], 403],
    ['an unrelated change lets through', [allow('*', 'PutObject')], 201],
  ])('%s an upload in flight', async (_name, statements, status) => {
    const world = await s3World();
    await setPolicy(world, allow('*', '*'));
    const commit = world.objects.commit.bind(world.objects);
    world.objects.commit = async (request) => setPolicy(world, ...statements).then(() => commit(request));
    expect(await swiftStatus(world, 'bob', 'PUT bucket/a', { body: 'a' })).toBe(status);
    expect(await swiftStatus(world, 'anna', 'GET bucket/a')).toBe(status === 201 ? 200 : 404);
  });

  it('of publishing holds for every way to ask for it', async () => {
    const world = await worldWith('a');
    await setPolicy(world, deny('*', 'Put*', 'bucket*', { StringLike: { 's3:x-amz-acl': 'public*' } }));
    const headers = { 'x-amz-grant-read': 'uri="http://acs.amazonaws.com/groups/global/AllUsers"' };
    for (const path of ['/b', '/a?acl', '?acl'])
      expect(await statusOf(world, 'anna', `PUT /bucket${path}`, { headers }), path).toBe(403);
    expect(await statusOf(world, 'anna', 'PUT /bucket/b', { headers: { 'x-amz-acl': 'private' } })).toBe(200);
  });

  it('tests the tags of the version that is deleted', async () => {
    const world = await s3World();
    await swift(world, 'anna', 'POST bucket', { headers: { 'x-versions-enabled': 'true' } });
    const [kept] = await store(world, 'a');
    const body = '<Tagging><TagSet><Tag><Key>keep</Key><Value>yes</Value></Tag></TagSet></Tagging>';
    await raw(world, 'anna', 'PUT /bucket/a?tagging', { body });
    const [current] = await store(world, 'a');
    await setPolicy(world, deny('*', 'Delete*', 'bucket/*', { StringEquals: { 's3:ExistingObjectTag/keep': 'yes' } }));
    for (const query of [`versionId=${kept}`, `versionId=${kept}&tagging`])
      expect(await statusOf(world, 'anna', `DELETE /bucket/a?${query}`)).toBe(403);
    expect(await statusOf(world, 'anna', `DELETE /bucket/a?versionId=${current}`)).toBe(204);
  });
});
