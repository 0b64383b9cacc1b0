/** Objects, copies and tags, with the AWS SDK as the client. */
import { hash } from 'node:crypto';
import { Agent } from 'node:http';
import { Readable } from 'node:stream';
import * as sdk from '@aws-sdk/client-s3';
import { Upload } from '@aws-sdk/lib-storage';
import { describe, expect, it } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { DOMAIN, failure, type S3World, s3World } from './world.ts';

const Bucket = 'bucket';
const put = ({ anna }: S3World, Key: string, Body: string, more: Partial<sdk.PutObjectCommandInput> = {}) =>
  anna.send(new sdk.PutObjectCommand({ Bucket, Key, Body, ...more }));
const get = ({ anna }: S3World, Key: string, more: Partial<sdk.GetObjectRequest> = {}) =>
  anna.send(new sdk.GetObjectCommand({ Bucket, Key, ...more }));
const read = async (...request: Parameters<typeof get>) => (await get(...request)).Body!.transformToString();
const copy = ({ anna }: S3World, CopySource: string, Key: string, more: Partial<sdk.CopyObjectRequest> = {}) =>
  anna.send(new sdk.CopyObjectCommand({ Bucket, Key, CopySource, ...more }));
const remove = ({ anna }: S3World, Key: string, more: Partial<sdk.DeleteObjectRequest> = {}) =>
  anna.send(new sdk.DeleteObjectCommand({ Bucket, Key, ...more }));
const tagsOf = async ({ anna }: S3World, Key: string, VersionId?: string) =>
  (await anna.send(new sdk.GetObjectTaggingCommand({ Bucket, Key, VersionId }))).TagSet;
const putTags = ({ anna }: S3World, Key: string, TagSet: sdk.Tag[], VersionId?: string) =>
  anna.send(new sdk.PutObjectTaggingCommand({ Bucket, Key, VersionId, Tagging: { TagSet } }));
const enableVersions = ({ viaSwift }: S3World) =>
  viaSwift({ method: 'POST', path: 'demo/bucket', headers: { 'x-versions-enabled': 'true' } });

describe('an object', () => {
  it.each(['007', ' a + b ', 'a%2Fb', '/x//y/../z/.', 'folder/', '__proto__', '?&=#', '\u{1f600}\u00e9', 'a\nb'])(
    'keeps the key %j',
    async (key) => {
      const world = await s3World();
      await put(world, key, 'content');
      await copy(world, `bucket/${encodeURIComponent(key)}`, `${key}2`);
      expect(await read(world, `${key}2`)).toBe('content');
      const listing = await world.viaSwift({ method: 'GET', path: 'demo/bucket?format=json' });
      expect(JSON.parse(String(listing.body))).toMatchObject([{ name: key }, { name: `${key}2` }]);
    },
  );

  it('is reached through the virtual host of its bucket, even with a key that is a path of Swift', async () => {
    const world = await s3World();
    const hosts = new Set<string>();
    const httpAgent = new Agent({
      lookup(host, _options, done) {
        hosts.add(host);
        done(null, [{ address: '127.0.0.1', family: 4 }]);
      },
    });
    const anna = world.client('demo:anna', {
      endpoint: world.endpoint.replace('127.0.0.1', DOMAIN),
      requestHandler: { httpAgent },
    });
    await put({ ...world, anna }, 'v1/a', 'content');
    expect((await anna.send(new sdk.ListObjectsV2Command({ Bucket }))).Contents).toMatchObject([{ Key: 'v1/a' }]);
    expect([await read(world, 'v1/a'), ...hosts]).toEqual(['content', `bucket.${DOMAIN}`]);
  });

  it('is uploaded from a stream of unknown length, with the defaults of the SDK', async () => {
    const world = await s3World();
    const chunks = ['a'.repeat(5 << 20), 'end'];
    const params = { Bucket, Key: 'a', Body: Readable.from(chunks.map((chunk) => Buffer.from(chunk))) };
    expect((await new Upload({ client: world.anna, params }).done()).ETag).toMatch(/-2"$/);
    expect(hash('md5', await read(world, 'a'))).toBe(hash('md5', chunks.join('')));
  });

  it('has the same content and metadata in both protocols', async () => {
    const world = await s3World();
    const Metadata = { colour: 'Blue', empty: '', long: 'x'.repeat(1500) };
    const { ETag } = await put(world, 'a', 'content', { Metadata, ContentType: 'a/b', CacheControl: 'no-cache' });
    expect(ETag).toBe(`"${hash('md5', 'content')}"`);
    expect(await get(world, 'a')).toMatchObject({ Metadata, ETag, ContentType: 'a/b', CacheControl: 'no-cache' });
    const { headers } = await world.viaSwift({ method: 'HEAD', path: 'demo/bucket/a' });
    expect(headers).toMatchObject({ 'x-object-meta-colour': 'Blue', 'cache-control': 'no-cache' });
    await world.viaSwift({ method: 'COPY', path: 'demo/bucket/a', headers: { destination: 'bucket/b' } });
    expect((await get(world, 'b')).Metadata).toEqual(Metadata);
  });

  it('is not stored if the request exceeds a limit or its MD5 is wrong', async () => {
    const world = await s3World();
    expect(await failure(put(world, 'k'.repeat(1025), 'x'))).toBe('400 KeyTooLongError');
    expect(await failure(put(world, 'a', 'x', { Metadata: { a: 'x'.repeat(2048) } }))).toBe('400 MetadataTooLarge');
    expect(await failure(put(world, 'a', 'x', { ContentMD5: hash('md5', 'y', 'base64') }))).toBe('400 BadDigest');
    expect(await failure(put(world, 'a', 'x', { ContentMD5: 'short' }))).toBe('400 InvalidDigest');
    expect(await failure(put(world, 'a', 'x', { Bucket: 'missing' }))).toBe('404 NoSuchBucket');
    expect(await failure(get(world, 'a'))).toBe('404 NoSuchKey');
  });

  it('is read by range, and under conditions', async () => {
    const world = await s3World();
    const { ETag } = await put(world, 'a', '0123456789');
    expect(await read(world, 'a', { Range: 'bytes=2-4' })).toBe('234');
    expect(await read(world, 'a', { Range: 'bytes=-3' })).toBe('789');
    expect(await read(world, 'a', { Range: 'bytes=0-1,5-6' })).toBe('0123456789');
    expect(await failure(get(world, 'a', { Range: 'bytes=10-' }))).toBe('416 InvalidRange');
    expect(await failure(get(world, 'a', { IfMatch: '"other"' }))).toBe('412 PreconditionFailed');
    expect(await failure(get(world, 'a', { IfNoneMatch: ETag }))).toMatch(/^304/);
    expect(await read(world, 'a', { IfMatch: ETag, IfUnmodifiedSince: new Date(0) })).toBe('0123456789');
  });

  it('is written and deleted under conditions', async () => {
    const world = await s3World();
    expect(await failure(put(world, 'a', '0', { IfMatch: '*' }))).toBe('404 NoSuchKey');
    const results = await Promise.all(['1', '2', '3'].map((n) => failure(put(world, 'a', n, { IfNoneMatch: '*' }))));
    expect(results.toSorted()).toEqual(['412 PreconditionFailed', '412 PreconditionFailed', 'no failure']);
    const { ETag: first } = await get(world, 'a');
    const { ETag: second } = await put(world, 'a', '4', { IfMatch: first });
    expect(await failure(put(world, 'a', '5', { IfMatch: first }))).toBe('412 PreconditionFailed');
    expect(await failure(remove(world, 'a', { IfMatch: first }))).toBe('412 PreconditionFailed');
    expect(await failure(put(world, 'a', '6', { IfNoneMatch: second }))).toBe('412 PreconditionFailed');
    await put(world, 'a', '4', { IfNoneMatch: first });
    await remove(world, 'a', { IfMatch: second });
    expect((await remove(world, 'a')).$metadata.httpStatusCode).toBe(204);
    expect(await failure(get(world, 'a'))).toBe('404 NoSuchKey');
  });

  it('has versions and delete markers', async () => {
    const world = await s3World();
    expect((await put(world, 'a', 'zero')).VersionId).toBeUndefined();
    await enableVersions(world);
    const { VersionId } = await put(world, 'a', 'one');
    const marker = await remove(world, 'a');
    const { headers } = (await get(world, 'a').catch((error) => error)).$response;
    expect(headers).toMatchObject({ 'x-amz-delete-marker': 'true', 'x-amz-version-id': marker.VersionId });
    expect(await failure(get(world, 'a', { VersionId: marker.VersionId }))).toBe('405 MethodNotAllowed');
    expect(await failure(get(world, 'a', { VersionId: '12' }))).toBe('404 NoSuchVersion');
    expect(await failure(remove(world, 'a', { VersionId: '' }))).toBe('400 InvalidArgument');
    expect(await read(world, 'a', { VersionId: 'null' })).toBe('zero');
    expect((await copy(world, `bucket/a?versionId=${VersionId}`, 'b')).CopySourceVersionId).toBe(VersionId);
    expect((await remove(world, 'a', { VersionId: marker.VersionId })).DeleteMarker).toBe(true);
    expect(await read(world, 'a')).toBe('one');
  });

  it('has an ETag with a dash if that is not its MD5', async () => {
    const world = await s3World();
    await put(world, 'part/1', 'large');
    const headers = { 'x-object-manifest': 'bucket/part/' };
    await world.viaSwift({ method: 'PUT', path: 'demo/bucket/large', headers, body: '' });
    const { ETag } = await get(world, 'large');
    expect(ETag).toMatch(/^"[0-9a-f]{32}-1"$/);
    expect(await failure(put(world, 'large', 'x', { IfNoneMatch: ETag }))).toBe('412 PreconditionFailed');
    expect(await read(world, 'large', { IfMatch: ETag })).toBe('large');
    expect(await get(world, 'monday', { Bucket: 'snapshots' })).toMatchObject({ ETag: '"snapshot-1"' });
    expect(await failure(put(world, 'monday', 'x', { Bucket: 'snapshots' }))).toBe('405 MethodNotAllowed');
  });

  it('is served with the headers that a signed request asks for, but never with a line break', async () => {
    const world = await s3World();
    await put(world, 'a', 'x');
    expect((await get(world, 'a', { ResponseContentType: 'a/b' })).ContentType).toBe('a/b');
    expect(await failure(get(world, 'a', { ResponseContentType: 'a\r\nb: c' }))).toBe('400 InvalidArgument');
  });
});

describe('a copy', () => {
  it('takes or replaces the metadata and the tags of its source', async () => {
    const world = await s3World();
    await put(world, 'a', 'x', { Metadata: { old: '1' }, Tagging: 'old=1' });
    const replacement = { Metadata: { new: '2' }, Tagging: 'new=2' };
    await copy(world, 'bucket/a', 'b', { ...replacement, MetadataDirective: 'REPLACE' });
    await copy(world, '/bucket/a', 'c', { ...replacement, TaggingDirective: 'REPLACE' });
    await copy(world, 'bucket/a', 'd', { TaggingDirective: 'REPLACE' });
    expect([(await get(world, 'b')).Metadata, (await get(world, 'c')).Metadata]).toEqual([{ new: '2' }, { old: '1' }]);
    expect(await tagsOf(world, 'b')).toEqual([{ Key: 'old', Value: '1' }]);
    expect(await tagsOf(world, 'c')).toEqual([{ Key: 'new', Value: '2' }]);
    expect(await tagsOf(world, 'd')).toEqual([]);
  });

  it('is refused without a change', async () => {
    const world = await s3World();
    await put(world, 'a', 'x');
    expect(await failure(copy(world, 'bucket/a', 'a'))).toBe('400 InvalidRequest');
    expect(await failure(copy(world, 'bucket', 'b'))).toBe('400 InvalidArgument');
    expect(await failure(copy(world, 'bucket/missing', 'b'))).toBe('404 NoSuchKey');
    expect(await failure(copy(world, 'bucket/a', 'b', { CopySourceIfMatch: '"x"' }))).toBe('412 PreconditionFailed');
    expect(await failure(get(world, 'b'))).toBe('404 NoSuchKey');
  });
});

describe('tags', () => {
  const TAGS = [
    { Key: ' 007 ', Value: '' },
    { Key: '__proto__', Value: '<&>\u{1f600}' },
  ];

  it('change without a new version or time, also on an old version, and survive a Swift POST', async () => {
    let aheadMs = 0;
    const world = await s3World({ ...systemClock, wallMs: () => systemClock.wallMs() + aheadMs });
    await enableVersions(world);
    const old = await put(world, 'a', 'one');
    await put(world, 'a', 'two', { Tagging: '' });
    const { LastModified, VersionId } = await get(world, 'a');
    aheadMs = 5000;
    await putTags(world, 'a', TAGS);
    await putTags(world, 'a', TAGS.slice(1), old.VersionId);
    expect(await get(world, 'a')).toMatchObject({ LastModified, VersionId, TagCount: 2 });
    await world.viaSwift({ method: 'POST', path: 'demo/bucket/a', headers: { 'x-object-meta-a': 'b' } });
    expect([await tagsOf(world, 'a'), await tagsOf(world, 'a', old.VersionId)]).toEqual([TAGS, TAGS.slice(1)]);
    await world.anna.send(new sdk.DeleteObjectTaggingCommand({ Bucket, Key: 'a' }));
    expect(await tagsOf(world, 'a')).toEqual([]);
    expect(await read(world, 'a', { VersionId: old.VersionId })).toBe('one');
  });

  it('have limits', async () => {
    const world = await s3World();
    await put(world, 'a', 'x');
    const eleven = Array.from({ length: 11 }, (_, n) => ({ Key: `${n}`, Value: '' }));
    for (const tags of [eleven, [TAGS[0]!, TAGS[0]!], [{ Key: 'k'.repeat(129), Value: '' }]])
      expect(await failure(putTags(world, 'a', tags))).toBe('400 InvalidTag');
    expect(await failure(putTags(world, 'missing', TAGS))).toBe('404 NoSuchKey');
  });
});

describe('a request that is not implemented', () => {
  it('gets 501 and changes nothing', async () => {
    const world = await s3World();
    const { anna } = world;
    await put(world, 'a', 'kept');
    const requests = [
      put(world, 'a', 'new', { ServerSideEncryption: 'AES256' }),
      put(world, 'a', 'new', { WriteOffsetBytes: 4 }),
      put(world, 'a', 'new', { WebsiteRedirectLocation: '/b' }),
      remove(world, 'a', { IfMatchSize: 1 }),
      anna.send(new sdk.RenameObjectCommand({ Bucket, Key: 'a', RenameSource: 'bucket/b' })),
      anna.send(new sdk.GetObjectTorrentCommand({ Bucket, Key: 'a' })),
      anna.send(new sdk.RestoreObjectCommand({ Bucket, Key: 'a' })),
      anna.send(new sdk.DeleteBucketWebsiteCommand({ Bucket })),
      anna.send(new sdk.GetBucketReplicationCommand({ Bucket })),
    ];
    expect(await Promise.all(requests.map(failure))).toEqual(requests.map(() => '501 NotImplemented'));
    for (const method of ['PUT', 'DELETE'])
      expect((await fetch(`${world.endpoint}/bucket/a?invented=1`, { method })).status).toBe(501);
    expect(await read(world, 'a')).toBe('kept');
  });
});
