/** Canned ACLs and anonymous requests. */
import { GetBucketAclCommand, GetObjectAclCommand, PutBucketAclCommand } from '@aws-sdk/client-s3';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { S3Error } from '../../../src/gateway/s3/errors.ts';
import { aclInDocument, aclInHeaders, renderAcl } from '../../../src/gateway/s3/grants.ts';
import { parseXml } from '../../../src/gateway/s3/xml-input.ts';
import { xmlResponse } from '../../../src/gateway/s3/xml-output.ts';
import { send } from '../swift/client.ts';
import { allow, raw, setPolicy, statusOf, store, USERS } from './access.ts';
import { s3World } from './world.ts';

const ALL_USERS = 'http://acs.amazonaws.com/groups/global/AllUsers';
const CANNED = ['private', 'authenticated-read', 'public-read', 'public-read-write'] as const;
const acl = (value: string) => ({ headers: { 'x-amz-acl': value } });

describe('the ACL of a bucket', () => {
  it.each([
    ['private', [403, 403, 403, 403, 403]],
    ['authenticated-read', [200, 403, 403, 403, 403]],
    ['public-read', [200, 200, 404, 403, 403]],
    ['public-read-write', [200, 200, 404, 403, 200]],
  ])('%s opens listing and writing, but no object', async (canned, statuses) => {
    const world = await s3World();
    await store(world, 'a');
    await raw(world, 'anna', 'PUT /bucket?acl', acl('public-read-write'));
    expect(await statusOf(world, 'anna', 'PUT /bucket?acl', acl(canned))).toBe(200);
    expect([
      (await world.viaSwift({ method: 'GET', path: 'demo/bucket' }, 'bob')).status,
      await statusOf(world, 'anonymous', 'GET /v1/AUTH_demo/bucket').then((status) => (status === 401 ? 403 : status)),
      await statusOf(world, 'anonymous', 'GET /bucket/missing'),
      await statusOf(world, 'anonymous', 'GET /bucket/a'),
      await statusOf(world, 'anonymous', 'PUT /bucket/b', { body: 'b' }),
    ]).toEqual(statuses);
    expect(await statusOf(world, 'anonymous', 'PUT /bucket/c', acl('public-read'))).toBe(403);
  });

  it('takes effect with the creation of the bucket', async () => {
    const world = await s3World();
    await raw(world, 'anna', 'PUT /listed', acl('public-read'));
    expect(await statusOf(world, 'anonymous', 'GET /listed')).toBe(200);
    expect((await raw(world, 'anna', 'GET /listed?policyStatus')).text).toContain('<IsPublic>true');
  });

  it('shows a public container ACL, and private removes all its entries', async () => {
    const world = await s3World();
    const headers = { 'x-container-read': '.r:*,other:bob,.rlistings', 'x-container-write': '*:*' };
    await world.viaSwift({ method: 'POST', path: 'demo/bucket', headers });
    const { Owner, Grants = [] } = await world.anna.send(new GetBucketAclCommand({ Bucket: 'bucket' }));
    expect(Grants.map(({ Grantee }) => Grantee?.URI ?? Grantee?.ID)).toEqual([ALL_USERS, 'demo']);
    await world.anna.send(
      new PutBucketAclCommand({ Bucket: 'bucket', AccessControlPolicy: { Owner, Grants: Grants.slice(1) } }),
    );
    const after = (await world.viaSwift({ method: 'HEAD', path: 'demo/bucket' })).headers;
    expect([after['x-container-read'], after['x-container-write']]).toEqual([undefined, undefined]);
  });

  it('keeps the named entries of a container ACL unless it is private', async () => {
    const world = await s3World();
    await store(world, 'a');
    await world.viaSwift({ method: 'POST', path: 'demo/bucket', headers: { 'x-container-read': 'other' } });
    for (const [canned, status] of [
      ['public-read', 200],
      ['private', 403],
    ] as const) {
      await raw(world, 'anna', 'PUT /bucket?acl', acl(canned));
      expect((await world.viaSwift({ method: 'GET', path: 'demo/bucket/a' }, 'bob')).status).toBe(status);
    }
  });
});

describe('the ACL private on an object', () => {
  async function sharedWorld() {
    const world = await s3World();
    await store(world, 'docs/a', 'docs/b');
    const post = (path: string, headers: Record<string, string>) =>
      world.viaSwift({ method: 'POST', path: `demo/bucket${path}?update`, headers });
    await post('/docs', { 'x-object-sharing': 'read=other' });
    await post('/docs/a', { 'x-object-sharing': 'write=demo:carl' });
    const reads = async (user: 'bob' | 'carl', name: string) =>
      (await world.viaSwift({ method: 'GET', path: `demo/bucket/docs/${name}` }, user)).status === 200;
    return { world, post, reads };
  }

  it('ends its share, without opening it to the readers of its folder', async () => {
    const { world, reads } = await sharedWorld();
    expect(await statusOf(world, 'anna', 'PUT /bucket/docs/a?acl', acl('private'))).toBe(200);
    expect([await reads('carl', 'a'), await reads('bob', 'a')]).toEqual([false, false]);
  });

  it('fails and names the readers that its folder or bucket still gives it', async () => {
    const { world, post } = await sharedWorld();
    await post('', { 'x-container-read': 'demo:carl' });
    const { status, text } = await raw(world, 'anna', 'PUT /bucket/docs/b?acl', acl('private'));
    expect([status, text]).toEqual([
      409,
      expect.stringMatching(/admins of other \(a share of docs\), demo:carl \(.*Swift ACL/),
    ]);
  });

  it('also fails for a document from which s3cmd has removed the grant to all users', async () => {
    const { world, post } = await sharedWorld();
    await post('', { 'x-container-read': '.r:*' });
    const { text } = await raw(world, 'anna', 'GET /bucket/docs/b?acl');
    const body = text.replace(/<Grant>.*?<\/Grant>/, '');
    expect([text.includes(ALL_USERS), body.includes(ALL_USERS)]).toEqual([true, false]);
    expect(await statusOf(world, 'anna', 'PUT /bucket/docs/b?acl', { body })).toBe(409);
  });

  it('names no reader to a client that only a policy admits', async () => {
    const { world } = await sharedWorld();
    await setPolicy(world, allow(USERS.carl, 'PutObjectAcl'));
    const { status, text } = await raw(world, 'carl', 'PUT /bucket/docs/b?acl', acl('private'));
    expect([status, text]).toEqual([409, expect.stringContaining('read by others.')]);
  });

  it('changes no share if a client sends back the document that it has read', async () => {
    const { world, reads } = await sharedWorld();
    for (const name of ['a', 'b']) {
      const { text: body } = await raw(world, 'anna', `GET /bucket/docs/${name}?acl`);
      expect(await statusOf(world, 'anna', `PUT /bucket/docs/${name}?acl`, { body })).toBe(200);
    }
    expect([await reads('carl', 'a'), await reads('bob', 'b')]).toEqual([true, true]);
  });
});

describe('a public object', () => {
  it('is readable in both protocols until it is made private or replaced', async () => {
    const world = await s3World();
    const read = async () => [
      await statusOf(world, 'anonymous', 'GET /bucket/a'),
      (await send(world.swift, { method: 'GET', path: 'demo/bucket/a' })).status,
    ];
    await raw(world, 'anna', 'PUT /bucket/a', { ...acl('public-read'), body: '<script>' });
    expect(await read()).toEqual([200, 200]);
    const { Grants } = await world.anna.send(new GetObjectAclCommand({ Bucket: 'bucket', Key: 'a' }));
    expect(Grants?.[0]).toEqual({ Grantee: { Type: 'Group', URI: ALL_USERS }, Permission: 'READ' });
    expect((await raw(world, 'anonymous', 'GET /bucket/a')).headers['x-content-type-options']).toBe('nosniff');
    expect(await statusOf(world, 'anonymous', 'GET /bucket/a?response-content-type=text/html')).toBe(400);
    for (const line of ['GET /bucket/a?acl', 'GET /bucket/a?tagging', 'GET /bucket/missing', 'DELETE /bucket/a'])
      expect(await statusOf(world, 'anonymous', line), line).toBe(403);
    await raw(world, 'anna', 'PUT /bucket/a?acl', acl('bucket-owner-full-control'));
    expect(await read()).toEqual([403, 401]);
    await raw(world, 'anna', 'PUT /bucket/a?acl', acl('public-read'));
    expect(await read()).toEqual([200, 200]);
    await store(world, 'a');
    expect(await read()).toEqual([403, 401]);
  });

  it('has private copies and private old versions', async () => {
    const world = await s3World();
    await world.viaSwift({ method: 'POST', path: 'demo/bucket', headers: { 'x-versions-enabled': 'true' } });
    const [first] = await store(world, 'a');
    await raw(world, 'anna', 'PUT /bucket/a?acl', acl('public-read'));
    await raw(world, 'anna', 'PUT /bucket/copy', { headers: { 'x-amz-copy-source': 'bucket/a' } });
    expect(await statusOf(world, 'anonymous', `GET /bucket/a?versionId=${first}`)).toBe(200);
    await raw(world, 'anna', 'PUT /bucket/a', {
      headers: { 'x-amz-copy-source': 'bucket/copy', 'x-amz-acl': 'public-read' },
    });
    const statuses = ['a', 'copy', `a?versionId=${first}`].map((path) =>
      statusOf(world, 'anonymous', `GET /bucket/${path}`),
    );
    expect(await Promise.all(statuses)).toEqual([200, 403, 403]);
  });

  it('can be uploaded in parts', async () => {
    const world = await s3World();
    const created = await raw(world, 'anna', 'POST /bucket/a?uploads', acl('public-read'));
    const path = `/bucket/a?uploadId=${/<UploadId>(\w+)/.exec(created.text)?.[1]}`;
    const { headers } = await raw(world, 'anna', `PUT ${path}&partNumber=1`, { body: 'a' });
    const part = `<Part><PartNumber>1</PartNumber><ETag>${headers['etag']}</ETag></Part>`;
    await raw(world, 'anna', `POST ${path}`, { body: `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>` });
    expect((await raw(world, 'anonymous', 'GET /bucket/a')).text).toBe('a');
  });

  it('cannot be made by a user who may only write', async () => {
    const world = await s3World();
    await world.viaSwift({ method: 'POST', path: 'demo/bucket', headers: { 'x-container-write': 'demo:carl' } });
    expect(await statusOf(world, 'carl', 'PUT /bucket/a', acl('private'))).toBe(200);
    for (const path of ['a', 'a?acl'])
      expect(await statusOf(world, 'carl', `PUT /bucket/${path}`, acl('public-read'))).toBe(403);
  });
});

it('refuses a bucket of another account than the expected one', async () => {
  const world = await s3World();
  await store(world, 'a');
  const copy = (header: string, owner: string) =>
    statusOf(world, 'anna', 'PUT /bucket/b', { headers: { 'x-amz-copy-source': 'bucket/a', [header]: owner } });
  for (const header of ['x-amz-expected-bucket-owner', 'x-amz-source-expected-bucket-owner'])
    expect([await copy(header, 'other'), await copy(header, 'demo')]).toEqual([403, 200]);
});

describe('grants', () => {
  function parse(headers: Record<string, string>) {
    try {
      return aclInHeaders({ headers }, 'demo');
    } catch (error) {
      if (error instanceof S3Error) return error.code;
      throw error;
    }
  }

  it.each([
    [{ 'x-amz-grant-read': `uri="${ALL_USERS}", id=demo`, 'x-amz-grant-full-control': 'id="demo"' }, 'public-read'],
    [{ 'x-amz-grant-read': 'id=other' }, 'NotImplemented'],
    [{ 'x-amz-grant-write-acp': `uri=${ALL_USERS}` }, 'NotImplemented'],
    [{ 'x-amz-grant-read': 'id=demo', 'x-amz-acl': 'private' }, 'InvalidRequest'],
    [{ 'x-amz-acl': 'constructor' }, 'InvalidArgument'],
  ])('%j give %s', (headers, expected) => expect(parse(headers)).toBe(expected));

  it('in any header never publish without naming all users', () => {
    const part = fc.oneof(fc.constantFrom('id', 'uri', '=', '"', ',', ' ', 'demo', ALL_USERS), fc.string());
    const property = fc.property(fc.array(part), (parts) => {
      const value = parts.join('');
      if (parse({ 'x-amz-grant-read': value }) === 'public-read') expect(value).toMatch(/uri *= *"?http/);
    });
    fc.assert(property, { numRuns: 1000 });
  });

  it('are read back from the XML of each canned ACL, only for its owner', () => {
    const property = fc.property(fc.constantFrom(...CANNED), fc.stringMatching(/^[\w.-]{1,64}$/), (canned, owner) => {
      const { body } = xmlResponse('AccessControlPolicy', renderAcl(canned, owner));
      const document = parseXml(Buffer.from(body), 'AccessControlPolicy');
      expect(aclInDocument(document, owner)).toBe(canned);
      expect(() => aclInDocument(document, `${owner}2`)).toThrow('owner');
    });
    fc.assert(property, { numRuns: 50 });
  });
});
