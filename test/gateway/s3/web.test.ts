/** CORS, POST forms and the lifecycle configuration, over HTTP. */
import { createHmac, hash, randomBytes } from 'node:crypto';
import * as s3 from '@aws-sdk/client-s3';
import { createPresignedPost, type PresignedPost, type PresignedPostOptions } from '@aws-sdk/s3-presigned-post';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { describe, expect, it, vi } from 'vitest';
import { DAY_MS } from '../../../src/base/index.ts';
import { failure, type S3World, s3World } from './world.ts';

const Bucket = 'bucket';
const APP = 'https://app.example';
const CORSRules = [
  { AllowedOrigins: ['https://*.example'], AllowedMethods: ['PUT'], AllowedHeaders: ['X-Amz-*'], MaxAgeSeconds: 0 },
  { ID: 'all', AllowedOrigins: ['*'], AllowedMethods: ['GET'], ExposeHeaders: ['ETag'] },
];
const putCors = (client: s3.S3Client) =>
  client.send(new s3.PutBucketCorsCommand({ Bucket, CORSConfiguration: { CORSRules } }));

/** Returns the status and the CORS headers without their prefix. */
async function crossOrigin(url: string, method: string, headers: Record<string, string>) {
  const response = await fetch(url, { method, headers });
  await response.arrayBuffer();
  const shown = [...response.headers].filter(([name]) => /^(access-control-|vary)/.test(name));
  const named = shown.map(([name, value]) => [name.replace('access-control-', ''), value]);
  return { status: response.status, ...Object.fromEntries(named) };
}

const preflight = (url: string, origin: string, method: string, headers = '') =>
  crossOrigin(url, 'OPTIONS', {
    origin,
    'access-control-request-method': method,
    'access-control-request-headers': headers,
  });

const vary = expect.stringContaining('Origin');

describe('CORS', () => {
  it('is configured by the owner only', async () => {
    const { anna, carl, bob, endpoint } = await s3World();
    const get = (client: s3.S3Client) => client.send(new s3.GetBucketCorsCommand({ Bucket }));
    expect(await failure(get(anna))).toBe('404 NoSuchCORSConfiguration');
    await putCors(anna);
    expect((await get(anna)).CORSRules).toEqual(CORSRules);
    for (const request of [get, putCors])
      for (const client of [carl, bob]) expect(await failure(request(client))).toBe('403 AccessDenied');
    await anna.send(new s3.DeleteBucketCorsCommand({ Bucket }));
    expect(await preflight(`${endpoint}/bucket/a`, APP, 'GET')).toEqual({ status: 403, vary });
  });

  it('allows the preflight of a presigned URL by the first rule that covers it', async () => {
    const { anna, endpoint } = await s3World();
    await putCors(anna);
    const url = await getSignedUrl(anna, new s3.PutObjectCommand({ Bucket, Key: 'a' }));
    const allowed = { status: 200, 'allow-origin': APP, 'allow-methods': 'PUT', 'allow-credentials': 'true', vary };
    expect(await preflight(url, APP, 'PUT', 'X-Amz-Acl')).toEqual({
      ...allowed,
      'allow-headers': 'x-amz-acl',
      'max-age': '0',
    });
    expect(await crossOrigin(url, 'PUT', { origin: APP })).toMatchObject(allowed);
    for (const [target, origin, method, headers] of [
      [url, `${APP}.evil`, 'PUT', ''],
      [url, APP, 'DELETE', ''],
      [url, APP, 'PUT', 'x-amz-acl, range'],
      [`${endpoint}/missing/a`, APP, 'GET', ''],
    ] as const)
      expect(await preflight(target, origin, method, headers)).toEqual({ status: 403, vary });
    expect(await crossOrigin(url, 'OPTIONS', { origin: APP })).toEqual({ status: 400, vary });
  });

  it('covers errors, grants no access, and costs a request without an origin nothing', async () => {
    const { anna, endpoint, objects } = await s3World();
    await putCors(anna);
    const url = await getSignedUrl(anna, new s3.GetObjectCommand({ Bucket, Key: 'missing' }));
    const configuration = vi.spyOn(objects, 'configuration');
    expect([await crossOrigin(url, 'GET', {}), configuration.mock.calls]).toEqual([{ status: 404, vary }, []]);
    const allowed = { 'allow-origin': '*', 'allow-methods': 'GET', 'expose-headers': 'ETag', vary };
    expect(await crossOrigin(url, 'GET', { origin: APP })).toEqual({ status: 404, ...allowed });
    for (const denied of [`${endpoint}/bucket/a`, url.replace('/missing', '/other')])
      expect(await crossOrigin(denied, 'GET', { origin: APP })).toEqual({ status: 403, ...allowed });
  });

  it("applies neither to another account's container of that name, nor to a new bucket", async () => {
    const { anna, bob, endpoint, viaSwift } = await s3World();
    await putCors(anna);
    await viaSwift({ method: 'PUT', path: 'other/bucket' }, 'bob');
    const url = await getSignedUrl(bob, new s3.GetObjectCommand({ Bucket, Key: 'a' }));
    expect(await crossOrigin(url, 'GET', { origin: APP })).toEqual({ status: 404, vary });
    for (const method of ['DELETE', 'PUT']) await viaSwift({ method, path: 'demo/bucket' });
    expect((await preflight(`${endpoint}/bucket/a`, APP, 'GET')).status).toBe(403);
  });

  it('allows nothing and keeps the status if the stored rules are damaged', async () => {
    const { anna, objects } = await s3World();
    await objects.changeConfiguration({ account: 'demo', container: Bucket, kind: 'cors', text: '{' });
    const url = await getSignedUrl(anna, new s3.PutObjectCommand({ Bucket, Key: 'a' }));
    expect((await preflight(url, APP, 'PUT')).status).toBe(500);
    expect(await crossOrigin(url, 'PUT', { origin: APP })).toEqual({ status: 200, vary });
  });
});

const FILENAME = ['$', '{filename}'].join('');

function formData(fields: Record<string, string>, content: string | Buffer<ArrayBuffer> = 'text') {
  const body = new FormData();
  for (const [name, value] of Object.entries(fields)) body.append(name, value);
  body.append('file', new Blob([content]), 'é $&.txt');
  return body;
}

async function post({ url, fields }: PresignedPost, changed = {}, content?: string | Buffer<ArrayBuffer>) {
  const body = formData({ ...fields, ...changed }, content);
  const response = await fetch(url, { method: 'POST', body, redirect: 'manual' });
  const text = await response.text();
  const outcome = `${response.status} ${/<Code>(\w+)/.exec(text)?.[1] ?? ''}`.trim();
  return { outcome, text, headers: response.headers };
}

const sign = (client: s3.S3Client, options: Partial<PresignedPostOptions> = {}) =>
  createPresignedPost(client, { Bucket, Key: `in/${FILENAME}`, ...options });
const namesIn = async ({ viaSwift }: S3World) => String((await viaSwift({ method: 'GET', path: 'demo/bucket' })).body);

describe('a POST form', () => {
  it('stores its file with metadata, tags and a checksum', async () => {
    const { anna } = await s3World();
    const content = randomBytes(5 << 20);
    const Fields = {
      'Content-Type': 'image/png',
      'Cache-Control': 'no-store',
      'x-amz-meta-note': '007',
      'x-amz-checksum-sha256': hash('sha256', content, 'base64'),
      tagging: '<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>',
      success_action_status: '201',
    };
    const { outcome, text } = await post(await sign(anna, { Fields }), { 'x-ignore-me': '1' }, content);
    expect([outcome, text]).toEqual(['201', expect.stringContaining('<Key>in/é $&amp;.txt</Key>')]);
    const stored = await anna.send(new s3.GetObjectCommand({ Bucket, Key: 'in/é $&.txt' }));
    expect(content.equals(await stored.Body!.transformToByteArray())).toBe(true);
    expect(stored).toMatchObject({
      ContentType: 'image/png',
      CacheControl: 'no-store',
      Metadata: { note: '007' },
      TagCount: 1,
      ChecksumSHA256: Fields['x-amz-checksum-sha256'],
    });
  });

  it('takes signature version 2, and redirects', async () => {
    const { users, endpoint } = await s3World();
    const { accessKeyId, secretAccessKey } = users.s3Keys('demo:anna');
    const covered = { key: 'a b', success_action_redirect: `${APP}/done?x=1#top` };
    const policy = btoa(JSON.stringify({ expiration: '2999-01-01T00:00:00Z', conditions: [{ Bucket }, covered] }));
    const signature = createHmac('sha1', secretAccessKey).update(policy).digest('base64');
    const fields = { ...covered, AWSAccessKeyId: accessKeyId, policy, signature };
    const { outcome, headers } = await post({ url: `${endpoint}/bucket`, fields });
    const location = `${APP}/done?x=1&bucket=bucket&key=a%20b&etag=%22${hash('md5', 'text')}%22#top`;
    expect([outcome, headers.get('location')]).toEqual(['303', location]);
  });

  it('stores nothing that its policy or its signer does not allow', async () => {
    const world = await s3World();
    const { anna, carl, endpoint, viaSwift } = world;
    await viaSwift({ method: 'PUT', path: 'demo/second' });
    const form = await sign(anna, {
      Fields: { 'Content-Type': 'image/png' },
      Conditions: [['content-length-range', 4, 5]],
    });
    const open = (name: string) => sign(anna, { Conditions: [['starts-with', `$${name}`, 'image/']] });
    const { bucket: _bucket, ...withoutBucket } = form.fields;
    const attempts = {
      '403 AccessDenied': [
        post(form, { key: 'elsewhere' }),
        post(form, { 'Content-Type': 'text/html' }),
        post(form, { 'x-amz-meta-extra': '1' }),
        post({ url: `${endpoint}/second`, fields: withoutBucket }),
        post(await open('Content-Type'), { 'Content-Type': 'image/png, text/html' }),
        post(await sign(anna, { Expires: -1 })),
        post(await sign(carl)),
      ],
      '403 SignatureDoesNotMatch': [post(form, { Policy: (await sign(anna)).fields['Policy'] })],
      '400 EntityTooSmall': [post(form, {}, 'abc')],
      '400 EntityTooLarge': [post(form, {}, 'abcdef')],
      '400 BadDigest': [post(form, { 'x-amz-checksum-crc32': 'AAAAAA==' })],
      '400 InvalidArgument': [
        post(form, { KEY: 'elsewhere' }),
        post(await open('x-amz-meta-a'), { 'x-amz-meta-a': 'image/\r\nSet-Cookie: a' }),
      ],
      '501 NotImplemented': [post(await sign(anna, { Fields: { 'x-amz-server-side-encryption': 'AES256' } }))],
    };
    for (const [outcome, responses] of Object.entries(attempts))
      expect((await Promise.all(responses)).map((each) => each.outcome)).toEqual(responses.map(() => outcome));
    expect(await namesIn(world)).toBe('');
    expect((await post(form, {}, 'abcde')).outcome).toBe('204');
    expect((await post(await sign(anna, { Fields: { 'If-None-Match': '*' } }))).outcome).toBe('412 PreconditionFailed');
  });

  it('needs no signature where the bucket allows anonymous uploads, and obeys ACLs and the bucket policy', async () => {
    const { anna, endpoint } = await s3World();
    const url = `${endpoint}/bucket`;
    const outcomeOf = async (fields: Record<string, string>) => (await post({ url, fields })).outcome;
    expect((await post(await sign(anna, { Key: 'shown', Fields: { acl: 'public-read' } }))).outcome).toBe('204');
    expect(await (await fetch(`${url}/shown`)).text()).toBe('text');
    expect(await outcomeOf({ key: 'in/a' })).toBe('403 AccessDenied');
    const uploads = { Principal: '*', Action: 's3:PutObject', Resource: 'arn:aws:s3:::bucket/in/*' };
    const Statement = [
      { ...uploads, Effect: 'Allow' },
      { ...uploads, Effect: 'Deny', Condition: { StringEquals: { 's3:x-amz-acl': 'private' } } },
    ];
    await anna.send(
      new s3.PutBucketPolicyCommand({ Bucket, Policy: JSON.stringify({ Version: '2012-10-17', Statement }) }),
    );
    expect(await outcomeOf({ key: 'in/a' })).toBe('204');
    for (const fields of [{ key: 'a' }, { key: 'in/a', acl: 'public-read' }, { key: 'in/a', acl: 'private' }])
      expect(await outcomeOf(fields)).toBe('403 AccessDenied');
  });

  it('stores nothing if it is truncated or exceeds the quota', async () => {
    const world = await s3World();
    const form = await sign(world.anna);
    const whole = new Response(formData(form.fields));
    const [body, headers] = [Buffer.from(await whole.arrayBuffer()), whole.headers];
    for (const missing of [4, 20, 50])
      expect((await fetch(form.url, { method: 'POST', headers, body: body.subarray(0, -missing) })).status).toBe(400);
    await world.viaSwift({ method: 'POST', path: 'demo/bucket', headers: { 'x-container-meta-quota-bytes': '3' } });
    expect([(await post(form)).outcome, await namesIn(world)]).toEqual(['403 QuotaExceeded', '']);
  });
});

describe('the lifecycle configuration', () => {
  const Rules: s3.LifecycleRule[] = [
    { ID: 'week', Status: 'Enabled', Filter: { Prefix: 'tmp/' }, Expiration: { Days: 7 } },
    {
      ID: '"é"',
      Status: 'Enabled',
      Filter: { And: { Tags: [{ Key: 'a', Value: 'b' }], ObjectSizeGreaterThan: 1 } },
      Expiration: { Days: 1 },
      NoncurrentVersionExpiration: { NoncurrentDays: 3, NewerNoncurrentVersions: 2 },
    },
  ];
  const put = (client: s3.S3Client) =>
    client.send(new s3.PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } }));
  const get = (client: s3.S3Client) => client.send(new s3.GetBucketLifecycleConfigurationCommand({ Bucket }));

  it('is set, read and deleted by the owner only', async () => {
    const { anna, carl, viaSwift } = await s3World();
    await put(anna);
    expect((await get(anna)).Rules).toEqual(Rules);
    await viaSwift({ method: 'POST', path: 'demo/bucket', headers: { 'x-container-write': 'demo:carl' } });
    for (const request of [get, put]) expect(await failure(request(carl))).toBe('403 AccessDenied');
    await anna.send(new s3.DeleteBucketLifecycleCommand({ Bucket }));
    expect(await failure(get(anna))).toBe('404 NoSuchLifecycleConfiguration');
  });

  it('shows the earliest expiry of an object when it is written and read', async () => {
    const { anna, objects } = await s3World();
    await put(anna);
    for (const [Key, Tagging, days, id] of [
      ['tmp/a', '', 7, 'week'],
      ['tmp/b', 'a=b', 1, '%22%C3%A9%22'],
      ['kept', '', 0, null],
    ] as const) {
      const written = await anna.send(new s3.PutObjectCommand({ Bucket, Key, Tagging, Body: 'text' }));
      const read = await anna.send(new s3.HeadObjectCommand({ Bucket, Key }));
      const { object } = await objects.look({ account: 'demo', container: Bucket, name: Key });
      const date = new Date(new Date(object!.modifiedAtMs).setUTCHours(24, 0, 0, 0) + days * DAY_MS).toUTCString();
      const expected = id === null ? undefined : `expiry-date="${date}", rule-id="${id}"`;
      expect([written.Expiration, read.Expiration]).toEqual([expected, expected]);
    }
    const copied = await anna.send(new s3.CopyObjectCommand({ Bucket, Key: 'tmp/c', CopySource: 'bucket/kept' }));
    expect(copied.Expiration).toContain('week');
  });

  it('fails no upload or download if it is damaged', async () => {
    const { anna, objects } = await s3World();
    await objects.changeConfiguration({ account: 'demo', container: Bucket, kind: 'lifecycle', text: '[]' });
    await anna.send(new s3.PutObjectCommand({ Bucket, Key: 'a', Body: 'text' }));
    await anna.send(new s3.HeadObjectCommand({ Bucket, Key: 'a' }));
    expect(await failure(get(anna))).toBe('500 InternalError');
  });
});
