/** Requests as web pages, CDNs, Go clients and older SDKs spell them. */
import { hash } from 'node:crypto';
import { GetObjectCommand } from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { describe, expect, it } from 'vitest';
import { deny, raw, setPolicy, statusOf, store } from './access.ts';
import { type S3World, s3World } from './world.ts';

const startUpload = async (world: S3World) =>
  /<UploadId>(\w+)/.exec((await raw(world, 'anna', 'POST /bucket/copy?uploads')).text)![1]!;

describe('a copy source', () => {
  const from = (source: string) => ({ headers: { 'x-amz-copy-source': source } });

  it('has a space for +, in a copy and in a part', async () => {
    const world = await s3World();
    await store(world, 'a%20b', 'a%2Bb');
    const sources = { 'bucket/a+b': 'a%20b', 'bucket%2Fa+b?versionId=null': 'a%20b', '/bucket/a%2Bb': 'a%2Bb' };
    for (const query of ['', `?uploadId=${await startUpload(world)}&partNumber=1`])
      for (const [source, content] of Object.entries(sources))
        expect((await raw(world, 'anna', `PUT /bucket/copy${query}`, from(source))).text).toContain(
          hash('md5', content),
        );
  });

  it('is the same object for a policy', async () => {
    const world = await s3World();
    await store(world, 'a%20b', 'a%2Bb');
    await setPolicy(
      world,
      deny('*', 'PutObject', 'bucket/*', { StringEquals: { 's3:x-amz-copy-source': 'bucket/a b' } }),
    );
    expect(await statusOf(world, 'anna', 'PUT /bucket/copy', from('bucket/a+b'))).toBe(403);
    expect(await statusOf(world, 'anna', 'PUT /bucket/copy', from('bucket/a%2Bb'))).toBe(200);
  });
});

describe('a download', () => {
  async function withLogo() {
    const world = await s3World();
    await raw(world, 'anna', 'PUT /bucket/logo', { body: 'logo', headers: { 'x-amz-acl': 'public-read' } });
    return world;
  }

  it('ignores the parameters that S3 does not have, which a change still refuses', async () => {
    const world = await withLogo();
    for (const query of ['1700000000', 'utm_source=', 'tag=a&tag=b', 'off=50%', 'caf%E9', '=', 'location=paris']) {
      expect((await raw(world, 'anonymous', `GET /bucket/logo?${query}`)).text, query).toBe('logo');
      expect(await statusOf(world, 'anonymous', `HEAD /bucket/logo?${query}`), query).toBe(200);
      expect([400, 501], query).toContain(await statusOf(world, 'anna', `DELETE /bucket/logo?${query}`));
    }
  });

  it('refuses subresources, and ambiguous options', async () => {
    const world = await withLogo();
    for (const [query, status] of [
      ['torrent', 501],
      ['v=2&annotation', 501],
      ['versionId=1&versionId=2', 400],
      ['response-expires=%', 400],
      ['X-Amz-Expires=1&X-Amz-Expires=2', 400],
      ['uploadId=1&max-parts=1&max-parts=2', 400],
    ] as const)
      expect(await statusOf(world, 'anonymous', `GET /bucket/logo?${query}`), query).toBe(status);
  });

  it('ignores unknown headers, but no key for decryption', async () => {
    const world = await withLogo();
    const withHeader = (name: string) => statusOf(world, 'anonymous', 'GET /bucket/logo', { headers: { [name]: 'a' } });
    expect([await withHeader('x-amz-cf-id'), await withHeader('x-amz-cf-pop')]).toEqual([200, 200]);
    expect(await withHeader('x-amz-server-side-encryption-customer-key')).toBe(501);
  });

  it("has a signature that covers each repeated value, but not a CDN's request id", async () => {
    const { anna } = await withLogo();
    const command = new GetObjectCommand({ Bucket: 'bucket', Key: 'logo' });
    command.middlewareStack.add(
      (next) => (args) => {
        Object.assign((args.request as { query: object }).query, { tag: ['b', 'a'] });
        return next(args);
      },
      { step: 'build' },
    );
    const url = await getSignedUrl(anna, command);
    expect(await (await fetch(url, { headers: { 'x-amz-cf-id': 'a' } })).text()).toBe('logo');
    expect(await (await fetch(`${url}&tag=c`)).text()).toContain('SignatureDoesNotMatch');
  });

  it('varies by origin even without one, also when it is not modified', async () => {
    const world = await withLogo();
    for (const headers of [{}, { 'if-none-match': '*' }])
      expect((await raw(world, 'anonymous', 'GET /bucket/logo', { headers })).headers['vary']).toBe('Origin');
  });
});

describe('an XML document', () => {
  const rule = (filter: string) =>
    `<Rule><Status>Enabled</Status>${filter}<Expiration><Days>1</Days></Expiration></Rule>`;
  const xml = (root: string, content: string) => ({
    body: `<?xml version="1.0"?>\n<${root} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">\n${content}</${root}>\n`,
  });

  it('may have the root element of an older SDK', async () => {
    const world = await s3World();
    await raw(world, 'anna', 'PUT /vault', { headers: { 'x-amz-bucket-object-lock-enabled': 'true' } });
    await raw(world, 'anna', 'PUT /vault/a');
    const retention = '<Mode>GOVERNANCE</Mode><RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate>';
    for (const [path, root, content, stored] of [
      ['/vault?lifecycle', 'BucketLifecycleConfiguration', rule('<Prefix>tmp/</Prefix>'), 'tmp/'],
      ['/vault/a?legal-hold', 'ObjectLockLegalHold', '<Status>ON</Status>', '>ON<'],
      ['/vault/a?retention', 'ObjectLockRetention', retention, '2099'],
    ] as const) {
      expect(await statusOf(world, 'anna', `PUT ${path}`, xml(root, content)), root).toBe(200);
      expect((await raw(world, 'anna', `GET ${path}`)).text).toContain(stored);
    }
    const upload = `/bucket/copy?uploadId=${await startUpload(world)}`;
    await raw(world, 'anna', `PUT ${upload}&partNumber=1`, { body: 'a' });
    const part = `<Part><PartNumber>1</PartNumber><ETag>${hash('md5', 'a')}</ETag></Part>`;
    expect(await statusOf(world, 'anna', `POST ${upload}`, xml('CompletedMultipartUpload', part))).toBe(200);
  });

  it('expires a whole bucket only if no input is lost', async () => {
    const world = await s3World();
    const put = (rules: string) => raw(world, 'anna', 'PUT /bucket?lifecycle', xml('LifecycleConfiguration', rules));
    for (const rules of [
      rule('<Filter Prefix="tmp/"/>'),
      rule('<Filter xmlns:s="s" s:Prefix="tmp/"/>'),
      rule('<Filter><Prefix value="tmp/"/></Filter>'),
      rule('<Filter><And/></Filter>'),
      rule('<Filter><Prefix/>tmp/</Filter>'),
      rule('').replace('<Rule', "<Rule Prefix = 'tmp/'"),
      rule('').replace('<Days', 'tmp/<Days'),
      rule('').replace('<Days', '<Days unit="years"'),
    ])
      expect((await put(rules)).text, rules).toContain('MalformedXML');
    for (const filter of ['', '<Filter/>', '<Filter xmlns=""><Prefix/></Filter>'])
      expect((await put(rule(filter))).status, filter).toBe(200);
  });

  it('does not delete the current version in place of a misplaced one', async () => {
    const world = await s3World();
    await store(world, 'a');
    for (const object of ['<Object VersionId="1"><Key>a</Key></Object>', '<Object><Key>a</Key>1</Object>'])
      expect((await raw(world, 'anna', 'POST /bucket?delete', xml('Delete', object))).text).toContain('MalformedXML');
    expect(await statusOf(world, 'anna', 'GET /bucket/a')).toBe(200);
  });
});
