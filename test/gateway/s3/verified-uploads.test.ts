/** Uploads through the server: only a body that passes every check, from a user who still has access, is stored. */
import { request as httpRequest } from 'node:http';
import { Readable } from 'node:stream';
import {
  CopyObjectCommand,
  type CopyObjectCommandInput,
  GetObjectCommand,
  HeadObjectCommand,
  PutObjectCommand,
} from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { expect, it } from 'vitest';
import { BLOCK_BYTES, REVOCATION_MS } from '../../../src/objects/index.ts';
import { TestClock } from '../../objects/support.ts';
import { failure, type S3World, s3World } from './world.ts';

const TARGET = { Bucket: 'bucket', Key: 'key' };

const isStored = async ({ objects }: S3World) =>
  (await objects.look({ account: 'demo', container: 'bucket', name: 'key' })).object !== null;

it.each(['CRC32', 'CRC32C', 'CRC64NVME', 'SHA1', 'SHA256'] as const)(
  'stores a stream of the SDK with a trailing %s, without its framing',
  async (ChecksumAlgorithm) => {
    const { anna } = await s3World();
    const content = Buffer.from(Array.from({ length: 70_001 }, (_, index) => index % 251));
    const Body = Readable.from([content.subarray(0, 66_000), content.subarray(66_000)]);
    const field = `Checksum${ChecksumAlgorithm}` as const;
    const stored = await anna.send(
      new PutObjectCommand({ ...TARGET, Body, ContentLength: content.length, ChecksumAlgorithm }),
    );
    // The SDK verifies the download against the checksum in the response.
    const download = await anna.send(new GetObjectCommand(TARGET));
    expect(content.equals(await download.Body!.transformToByteArray())).toBe(true);
    expect([download[field], download.ContentEncoding]).toEqual([stored[field]!.toString(), undefined]);
  },
);

it.each([
  ['a buffer', 1, '400 XAmzContentSHA256Mismatch'],
  ['a stream', 1, '400 BadDigest'],
  ['a buffer', BLOCK_BYTES, '400 XAmzContentSHA256Mismatch'],
  ['a stream', BLOCK_BYTES, '400 BadDigest'],
])('stores nothing if a bit flips in %s of %i bytes', async (kind, size, refusal) => {
  const world = await s3World();
  const flip = (chunk: Buffer | string) =>
    Buffer.from(Buffer.from(chunk).toString('latin1').replace('@', 'A'), 'latin1');
  const { requestHandler } = world.bob.config;
  const flipping = world.client('demo:anna', {
    requestHandler: {
      handle: (request: { body: Buffer | Readable }) =>
        requestHandler.handle(
          { ...request, body: request.body instanceof Readable ? request.body.map(flip) : flip(request.body) } as never,
          {},
        ),
    },
  });
  const content = Buffer.alloc(size, '@');
  const Body = kind === 'a stream' ? Readable.from([content]) : content;
  expect(await failure(flipping.send(new PutObjectCommand({ ...TARGET, Body, ContentLength: size })))).toBe(refusal);
  expect(await isStored(world)).toBe(false);
});

it('stores the body of a URL that the SDK has presigned with its defaults', async () => {
  const { anna } = await s3World();
  const url = await getSignedUrl(anna, new PutObjectCommand({ ...TARGET, Metadata: { by: 'url' } }));
  expect((await fetch(url, { method: 'PUT', body: '123456789' })).status).toBe(200);
  expect(await anna.send(new HeadObjectCommand({ ...TARGET, ChecksumMode: 'ENABLED' }))).toMatchObject({
    ChecksumCRC32: 'y/Q5Jg==',
    Metadata: { by: 'url' },
  });
});

it.each<[string, (world: S3World) => unknown, number]>([
  ['its URL expires', () => undefined, 200],
  ['its user is removed', ({ users }) => users.remove('demo:anna'), 403],
  ['the key of its user changes', ({ users }) => users.set('demo:anna', 'owner'), 403],
  ['the S3 secret is rotated', ({ users }) => Object.assign(users, { s3Secret: '01'.repeat(32) }), 403],
])('authorizes an upload again if %s while it is in flight', async (_, change, status) => {
  const clock = new TestClock();
  const world = await s3World(clock);
  const signingDate = new Date(clock.wallMs());
  const url = await getSignedUrl(world.anna, new PutObjectCommand(TARGET), { expiresIn: 1, signingDate });
  const response = await new Promise((resolve, reject) => {
    const upload = httpRequest(url, { method: 'PUT', headers: { expect: '100-continue' } }, resolve).on(
      'error',
      reject,
    );
    upload.on('continue', () => {
      change(world);
      clock.advance(REVOCATION_MS + 1);
      upload.end('data');
    });
  });
  expect(response).toMatchObject({ statusCode: status });
  expect(await isStored(world)).toBe(status === 200);
});

it('keeps the checksum in a copy, or computes the one that the copy asks for', async () => {
  const { anna, viaSwift } = await s3World();
  await anna.send(new PutObjectCommand({ ...TARGET, Body: '123456789', Metadata: { a: 'b' }, Tagging: 'c=d' }));
  const copy = (Key: string, CopySource: string, fields: Partial<CopyObjectCommandInput> = {}) =>
    anna.send(new CopyObjectCommand({ ...TARGET, Key, CopySource, ...fields }));
  const head = (Key: string) => anna.send(new HeadObjectCommand({ ...TARGET, Key, ChecksumMode: 'ENABLED' }));
  const [crc32, crc32c] = [{ ChecksumCRC32: 'y/Q5Jg==' }, { ChecksumCRC32C: '4waSgw==' }];
  expect((await copy('plain', 'bucket/key')).CopyObjectResult).toMatchObject(crc32);
  expect(await head('plain')).toMatchObject(crc32);

  const asked = { ChecksumAlgorithm: 'CRC32C' } as const;
  expect(await failure(copy('key', 'bucket/key', { ...asked, CopySourceIfMatch: 'a' }))).toBe('412 PreconditionFailed');
  expect((await copy('key', 'bucket/key', asked)).CopyObjectResult).toMatchObject(crc32c);
  expect(await head('key')).toMatchObject({ ...crc32c, Metadata: { a: 'b' }, TagCount: 1 });

  await viaSwift({
    method: 'PUT',
    path: 'demo/bucket/large',
    body: '',
    headers: { 'x-object-manifest': 'bucket/plain' },
  });
  await copy('large', 'bucket/large', asked);
  await viaSwift({ method: 'DELETE', path: 'demo/bucket/plain' });
  expect(await head('large')).toMatchObject({ ...crc32c, ContentLength: 9 });
});
