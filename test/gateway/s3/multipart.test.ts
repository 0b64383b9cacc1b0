/** Multipart uploads through the AWS SDK. `test/objects/multipart` has the races, the quotas and the cleanup. */
import { hash } from 'node:crypto';
import { text } from 'node:stream/consumers';
import * as sdk from '@aws-sdk/client-s3';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createChecksum } from '../../../src/gateway/s3/body/checksums.ts';
import { S3Error } from '../../../src/gateway/s3/errors.ts';
import { parseCopyRange, parsePartList } from '../../../src/gateway/s3/multipart/parameters.ts';
import type { S3Request } from '../../../src/gateway/s3/request.ts';
import { respondEventually } from '../../../src/gateway/s3/slow-responses.ts';
import { parseXml } from '../../../src/gateway/s3/xml-input.ts';
import { renderXml, xmlResponse } from '../../../src/gateway/s3/xml-output.ts';
import { ObjectError } from '../../../src/objects/index.ts';
import { content, md5 } from '../../objects/multipart/fixture.ts';
import { settle, TestClock } from '../../objects/support.ts';
import { raw } from './access.ts';
import { failure, type S3World, s3World } from './world.ts';

const MIB = 1 << 20;
const [FIRST, LAST] = [content(5 * MIB, 'first'), content(1000, 'last')];
const OBJECT = { Bucket: 'bucket', Key: 'key' };

async function begin({ anna }: S3World, input: Partial<sdk.CreateMultipartUploadCommandInput> = {}) {
  const { UploadId, Key } = await anna.send(new sdk.CreateMultipartUploadCommand({ ...OBJECT, ...input }));
  const upload = { ...OBJECT, Key, UploadId };
  return {
    upload,
    async put(PartNumber: number, Body: Buffer, more: Partial<sdk.UploadPartCommandInput> = {}) {
      const { $metadata: _, ...part } = await anna.send(
        new sdk.UploadPartCommand({ ...upload, PartNumber, Body, ...more }),
      );
      return { ...part, PartNumber };
    },
    copy: (CopySource: string, more: Partial<sdk.UploadPartCopyCommandInput> = {}) =>
      anna.send(new sdk.UploadPartCopyCommand({ ...upload, PartNumber: 1, CopySource, ...more })),
    complete: (Parts: sdk.CompletedPart[], more: Partial<sdk.CompleteMultipartUploadCommandInput> = {}) =>
      anna.send(new sdk.CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts }, ...more })),
  };
}

async function download({ anna }: S3World, input: Partial<sdk.GetObjectCommandInput> = {}) {
  const { Body, ...response } = await anna.send(new sdk.GetObjectCommand({ ...OBJECT, ...input }));
  return { ...response, md5: md5(await Body!.transformToByteArray()) };
}

it('forms an object with the settings of its upload, and serves its parts', async () => {
  const world = await s3World();
  const { put, complete } = await begin(world, { Metadata: { colour: 'blue' }, Tagging: 'a=b', ACL: 'public-read' });
  const parts = [await put(3, FIRST), await put(8, LAST)];
  const refusals = [
    [],
    parts.toReversed(),
    [parts[0]!, parts[0]!],
    [{ ...parts[0]!, PartNumber: 4 }],
    [parts[1]!, await put(9, LAST)],
  ];
  expect(await Promise.all(refusals.map((list) => failure(complete(list))))).toEqual(
    ['MalformedXML', 'InvalidPartOrder', 'InvalidPartOrder', 'InvalidPart', 'EntityTooSmall'].map(
      (code) => `400 ${code}`,
    ),
  );
  expect(await failure(complete(parts, { MpuObjectSize: 1 }))).toBe('400 InvalidRequest');
  expect(await failure(complete(parts, { IfMatch: '"x"' }))).toBe('404 NoSuchKey');
  expect(await failure(put(10_001, LAST))).toBe('400 InvalidArgument');
  expect(await failure(put(8, FIRST, { ContentMD5: hash('md5', LAST, 'base64') }))).toBe('400 BadDigest');
  const { ETag } = await complete(parts, { IfNoneMatch: '*' });
  expect(ETag).toBe(`"${md5(Buffer.from(md5(FIRST) + md5(LAST), 'hex'))}-2"`);
  expect(await download(world)).toMatchObject({
    ETag,
    Metadata: { colour: 'blue' },
    TagCount: 1,
    md5: md5(Buffer.concat([FIRST, LAST])),
  });
  expect((await raw(world, 'anonymous', 'HEAD /bucket/key?partNumber=1')).headers['content-length']).toBe(FIRST.length);
  const ContentRange = `bytes ${5 * MIB}-${5 * MIB + 999}/${5 * MIB + 1000}`;
  expect(await download(world, { PartNumber: 2 })).toMatchObject({ ETag, PartsCount: 2, ContentRange, md5: md5(LAST) });
  expect(await failure(download(world, { PartNumber: 3 }))).toBe('400 InvalidPart');
  expect(await failure(download(world, { PartNumber: 1, Range: 'bytes=0-1' }))).toBe('400 InvalidRequest');
  await world.bob.send(new sdk.CreateBucketCommand({ Bucket: 'foreign' }));
  await world.bob.send(new sdk.CopyObjectCommand({ Bucket: 'foreign', Key: 'key', CopySource: 'bucket/key' }));
  const query = { Bucket: 'foreign', Key: 'key', PartNumberMarker: '1' };
  const attributes = await world.bob.send(
    new sdk.GetObjectAttributesCommand({ ...query, ObjectAttributes: ['ObjectParts', 'ETag'] }),
  );
  expect([attributes.ETag, attributes.ObjectSize]).toEqual([ETag!.slice(1, -1), undefined]);
  expect(attributes.ObjectParts).toMatchObject({
    TotalPartsCount: 2,
    IsTruncated: false,
    Parts: [{ PartNumber: 2, Size: 1000 }],
  });
});

it.each([
  ['SHA256', 'COMPOSITE'],
  ['CRC32', 'FULL_OBJECT'],
] as const)('computes a %s checksum of type %s, also of copied parts', async (algorithm, ChecksumType) => {
  const world = await s3World();
  const field = `Checksum${algorithm}` as const;
  const checksumOf = (...chunks: Buffer[]) => {
    const checksum = createChecksum(algorithm);
    for (const chunk of chunks) checksum.update(chunk);
    return checksum.digest();
  };
  const digests = [FIRST, LAST].map((part) => Buffer.from(checksumOf(part), 'base64'));
  const expected = ChecksumType === 'COMPOSITE' ? `${checksumOf(...digests)}-2` : checksumOf(FIRST, LAST);
  await world.anna.send(new sdk.PutObjectCommand({ ...OBJECT, Key: 'source', Body: LAST }));
  const { put, copy, complete } = await begin(world, { ChecksumAlgorithm: algorithm, ChecksumType });
  // The SDK declares a CRC32 for this part.
  const first = await put(1, FIRST);
  const parts = [first, { ...(await copy('bucket/source', { PartNumber: 2 })).CopyPartResult, PartNumber: 2 }];
  expect(await failure(complete(parts, { [field]: checksumOf(LAST) }))).toBe('400 BadDigest');
  expect(await failure(complete([{ ...first, [field]: checksumOf(LAST) }]))).toBe('400 InvalidPart');
  for (const _ of [1, 2])
    expect(await complete(parts, { [field]: expected })).toMatchObject({ [field]: expected, ChecksumType });
  expect(await download(world)).toMatchObject({ [field]: expected, ChecksumType });
  expect(await download(world, { PartNumber: 2 })).toMatchObject({ [field]: checksumOf(LAST), ChecksumType });
  expect(await failure(begin(world, { ChecksumAlgorithm: 'SHA1', ChecksumType: 'FULL_OBJECT' }))).toBe(
    '400 InvalidRequest',
  );
});

it('copies ranges of versions and snapshots, if the client may read them and the conditions hold', async () => {
  const world = await s3World();
  const { anna, bob } = world;
  await anna.send(new sdk.PutBucketVersioningCommand({ ...OBJECT, VersioningConfiguration: { Status: 'Enabled' } }));
  const { VersionId } = await anna.send(new sdk.PutObjectCommand({ ...OBJECT, Body: 'old content' }));
  await anna.send(new sdk.DeleteObjectCommand(OBJECT));
  await bob.send(new sdk.CreateBucketCommand({ Bucket: 'foreign' }));
  await bob.send(new sdk.PutObjectCommand({ Bucket: 'foreign', Key: 'secret', Body: 'secret' }));
  const { copy, complete } = await begin(world);
  const version = `bucket/key?versionId=${VersionId}`;
  const refused = [
    copy('bucket/key'),
    copy('foreign/secret'),
    copy(version, { CopySourceIfMatch: '"other"' }),
    copy(version, { CopySourceRange: 'bytes=4-11' }),
    copy(version, { CopySourceRange: 'bytes=4-' }),
  ];
  expect(await Promise.all(refused.map(failure))).toEqual([
    '404 NoSuchKey',
    '403 AccessDenied',
    '412 PreconditionFailed',
    '416 InvalidRange',
    '400 InvalidArgument',
  ]);
  const snapshot = await copy('snapshots/monday', { CopySourceRange: 'bytes=3-5' });
  expect(snapshot.CopyPartResult!.ETag).toBe(`"${md5(Buffer.from('mon'))}"`);
  const { CopyPartResult, CopySourceVersionId } = await copy(version, { CopySourceRange: 'bytes=4-10' });
  const completed = await complete([{ ...CopyPartResult, PartNumber: 1 }]);
  expect(CopySourceVersionId).toBe(VersionId);
  expect(await download(world)).toMatchObject({ VersionId: completed.VersionId!, md5: md5(Buffer.from('content')) });
});

it('accepts an upload id only with its key, its bucket and its account', async () => {
  const world = await s3World();
  const { upload, put, complete } = await begin(world);
  const Parts = [await put(1, LAST)];
  await world.anna.send(new sdk.CreateBucketCommand({ Bucket: 'second' }));
  const attempts = (client: sdk.S3Client, other: object) => {
    const input = { ...upload, ...other };
    const requests = [
      client.send(new sdk.UploadPartCommand({ ...input, PartNumber: 1, Body: 'x' })),
      client.send(new sdk.ListPartsCommand(input)),
      client.send(new sdk.CompleteMultipartUploadCommand({ ...input, MultipartUpload: { Parts } })),
      client.send(new sdk.AbortMultipartUploadCommand(input)),
    ];
    return Promise.all(requests.map(failure)).then((failures) => [...new Set(failures)]);
  };
  for (const other of [{ Key: 'key2' }, { Bucket: 'second' }, { UploadId: `${upload.UploadId}0` }])
    expect(await attempts(world.anna, other)).toEqual(['404 NoSuchUpload']);
  expect(await attempts(world.carl, {})).toEqual(['403 AccessDenied']);
  await world.viaSwift({ method: 'PUT', path: 'other/bucket' }, 'bob');
  expect(await attempts(world.bob, {})).toEqual(['404 NoSuchUpload']);
  await complete(Parts);
  expect((await download(world)).md5).toBe(md5(LAST));
});

it('lists uploads and parts in pages', async () => {
  const clock = new TestClock();
  clock.wallOffsetMs = Date.now();
  const world = await s3World(clock);
  const uploads: Awaited<ReturnType<typeof begin>>[] = [];
  for (const Key of ['a', 'a', 'a b+', 'dir/1', 'dir/2', 'z']) {
    uploads.push(await begin(world, { Key }));
    clock.advance(1);
  }
  const list = (input: object) => world.anna.send(new sdk.ListMultipartUploadsCommand({ Bucket: 'bucket', ...input }));
  const rows: (string | undefined)[] = [];
  for (let markers: object | undefined = {}; markers !== undefined; ) {
    const page = await list({ ...markers, Delimiter: '/', MaxUploads: 1 });
    rows.push(page.Uploads?.[0]?.UploadId ?? page.CommonPrefixes?.[0]?.Prefix);
    markers = page.IsTruncated ? { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker } : undefined;
  }
  const ids = uploads.map(({ upload }) => upload.UploadId);
  expect(rows).toEqual([...ids.slice(0, 3), 'dir/', ids[5]]);
  const encoded = await list({ Prefix: 'a', KeyMarker: 'a', EncodingType: 'url' });
  expect(encoded.Uploads).toMatchObject([{ Key: 'a%20b%2B', Initiator: { ID: 'demo' } }]);
  const { upload, put } = uploads[0]!;
  for (const number of [10_000, 2, 10]) await put(number, LAST);
  const parts: unknown[] = [];
  for await (const page of sdk.paginateListParts({ client: world.anna, pageSize: 2 }, { ...upload }))
    parts.push(page.Parts);
  const part = (PartNumber: number) => ({ PartNumber, Size: 1000, ETag: `"${md5(LAST)}"` });
  expect(parts).toMatchObject([[part(2), part(10)], [part(10_000)]]);
});

it.each([
  ['<Done xmlns', () => xmlResponse('Done', {})],
  ['<Error><Code>InvalidPart', () => Promise.reject(new ObjectError('bad-part'))],
])('sends blanks during long work, and then %s', async (expected, result) => {
  const clock = new TestClock();
  const work = () => new Promise<void>((resolve) => clock.setTimer(32_000, resolve)).then(result);
  const pending = respondEventually({ core: { clock }, requestId: 'id' } as unknown as S3Request, work);
  clock.advance(20_000);
  const { status, body } = await pending;
  const received = text(body as AsyncIterable<Uint8Array>);
  for (const _ of [1, 2, 3]) await settle().then(() => clock.advance(5_000));
  expect(status).toBe(200);
  expect(await received).toMatch(new RegExp(`^<\\?xml[^>]*>\\n {2,3}${expected}`));
});

describe('the parsers', () => {
  const options = { seed: 33, numRuns: 200 };

  it('return the range that the text names, or refuse it', () => {
    const token = fc.oneof(fc.nat().map(String), fc.constantFrom('-', ',', ' ', '', '1e3', '0x1', '9'.repeat(20)));
    const ranges = fc.array(token, { maxLength: 4 }).map((tokens) => `bytes=${tokens.join('-')}`);
    fc.assert(
      fc.property(ranges, (range) => {
        const [first, last, ...rest] = range
          .slice(6)
          .split('-')
          .map((each) => (String(Number(each)) === each ? Number(each) : Number.NaN));
        if (first! <= last! && rest.length === 0)
          expect(parseCopyRange(range)).toEqual({ start: first, end: last! + 1 });
        else expect(() => parseCopyRange(range)).toThrow(S3Error);
      }),
      options,
    );
  });

  it('return the listed parts in their order, or refuse a number outside the limits', () => {
    const part = fc.record({
      number: fc.integer({ min: -1, max: 10_050 }),
      etag: fc.stringMatching(/^[0-9a-f]{32}$/),
      quote: fc.constantFrom('', '"'),
    });
    fc.assert(
      fc.property(fc.array(part, { minLength: 1, maxLength: 4 }), (parts) => {
        const Part = parts.map(({ number, etag, quote }) => ({
          ETag: quote + etag.toUpperCase() + quote,
          PartNumber: number,
        }));
        const parse = () => parsePartList(parseXml(Buffer.from(renderXml({ List: { Part } })), 'List'));
        if (parts.some(({ number }) => number < 1 || number > 10_000)) expect(parse).toThrow('part-number');
        else expect(parse()).toEqual(parts.map(({ number, etag }) => ({ number, etag, checksums: [] })));
      }),
      options,
    );
  });
});
