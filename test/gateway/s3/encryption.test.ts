/** SSE-S3, which an encrypted store accepts and reports, and a plain store refuses. */
import * as s3 from '@aws-sdk/client-s3';
import { createPresignedPost } from '@aws-sdk/s3-presigned-post';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { describe, expect, it } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { openEncryptedMemoryStore } from '../../support/encrypted-store.ts';
import { allow, deny, raw, setPolicy, statusOf, store, USERS } from './access.ts';
import { failure, type S3World, s3World } from './world.ts';

const HEADER = 'x-amz-server-side-encryption';
const Bucket = 'bucket';
const AES = { [HEADER]: 'AES256' };
const SOURCE = { 'x-amz-copy-source': 'bucket/source' };
const UPLOADS = [['PUT /bucket/a'], ['PUT /bucket/a', SOURCE], ['POST /bucket/a?uploads']] as const;
const DENY_WITHOUT_HEADER = deny('*', 'PutObject', 'bucket/*', { Null: { [`s3:${HEADER}`]: 'true' } });

const encryptedWorld = () => s3World(systemClock, { blockStore: openEncryptedMemoryStore() });

async function postForm({ anna }: S3World, Fields: Record<string, string>): Promise<Response> {
  const { url, fields } = await createPresignedPost(anna, { Bucket, Key: 'a', Fields });
  const body = new FormData();
  for (const [name, value] of Object.entries(fields)) body.append(name, value);
  body.append('file', new Blob(['posted']));
  return fetch(url, { method: 'POST', body });
}

/** Returns the algorithm that each operation on objects reports. */
async function reportedAlgorithms({ anna }: S3World, requested?: 'AES256') {
  const [key, encryption] = [{ Bucket, Key: 'a' }, { ServerSideEncryption: requested }];
  const copy = { Bucket, Key: 'copy', CopySource: 'bucket/a' };
  const responses: { ServerSideEncryption?: string | undefined }[] = [
    await anna.send(new s3.PutObjectCommand({ ...key, ...encryption, Body: 'content' })),
    await anna.send(new s3.CopyObjectCommand({ ...copy, ...encryption })),
    await anna.send(new s3.HeadObjectCommand(key)),
    await anna.send(new s3.GetObjectCommand(key)),
    await anna.send(new s3.GetObjectCommand({ ...key, Range: 'bytes=1-2' })),
  ];
  const created = await anna.send(new s3.CreateMultipartUploadCommand({ ...key, ...encryption }));
  const part = { ...key, UploadId: created.UploadId, PartNumber: 1 };
  responses.push(created, await anna.send(new s3.UploadPartCopyCommand({ ...copy, ...part })));
  const uploaded = await anna.send(new s3.UploadPartCommand({ ...part, Body: 'part' }));
  const MultipartUpload = { Parts: [{ PartNumber: 1, ETag: uploaded.ETag }] };
  responses.push(uploaded, await anna.send(new s3.CompleteMultipartUploadCommand({ ...part, MultipartUpload })));
  return responses.map(({ ServerSideEncryption }) => ServerSideEncryption);
}

const putRule = ({ anna }: S3World, ...Rules: s3.ServerSideEncryptionRule[]) =>
  anna.send(new s3.PutBucketEncryptionCommand({ Bucket, ServerSideEncryptionConfiguration: { Rules } }));
const byDefault = (SSEAlgorithm: string, KMSMasterKeyID?: string) => ({
  ApplyServerSideEncryptionByDefault: {
    SSEAlgorithm: SSEAlgorithm as 'AES256',
    ...(KMSMasterKeyID && { KMSMasterKeyID }),
  },
});

describe('an encrypted store', () => {
  it('copies an object onto itself to encrypt it, and ignores a bucket key', async () => {
    const { anna } = await encryptedWorld();
    const object = { Bucket, Key: 'a', ServerSideEncryption: 'AES256' } as const;
    await anna.send(new s3.PutObjectCommand({ ...object, Body: 'content', BucketKeyEnabled: true }));
    await anna.send(new s3.CopyObjectCommand({ ...object, CopySource: 'bucket/a' }));
    const { Body } = await anna.send(new s3.GetObjectCommand({ Bucket, Key: 'a' }));
    expect(await Body!.transformToString()).toBe('content');
  });

  it.each(['AES256', undefined] as const)('reports AES256 for objects that were uploaded with %s', async (asked) => {
    expect(await reportedAlgorithms(await encryptedWorld(), asked)).toEqual(Array(9).fill('AES256'));
  });

  it('accepts the header in a form and in a presigned URL', async () => {
    const world = await encryptedWorld();
    const posted = await postForm(world, AES);
    expect([posted.status, posted.headers.get(HEADER)]).toEqual([204, 'AES256']);
    const command = new s3.PutObjectCommand({ Bucket, Key: 'a', ServerSideEncryption: 'AES256' });
    for (const [hoisted, headers] of [
      [[], AES],
      [[HEADER], {}],
    ] as const) {
      const url = await getSignedUrl(world.anna, command, { hoistableHeaders: new Set(hoisted) });
      expect(url.includes(`${HEADER}=AES256`)).toBe(hoisted.length > 0);
      const put = await fetch(url, { method: 'PUT', headers, body: 'signed' });
      expect([put.status, put.headers.get(HEADER)]).toEqual([200, 'AES256']);
    }
  });

  it('refuses the header where no object is written, and reports nothing there', async () => {
    const world = await encryptedWorld();
    await store(world, 'a');
    for (const line of ['GET /bucket/a', 'HEAD /bucket/a', 'DELETE /bucket/a', 'PUT /created'])
      expect(await statusOf(world, 'anna', line, { headers: AES }), line).toBe(400);
    for (const line of ['GET /bucket/missing', 'GET /bucket/a?tagging', 'GET /bucket', 'DELETE /bucket/a'])
      expect((await raw(world, 'anna', line)).headers, line).not.toHaveProperty(HEADER);
  });

  it.each([
    { [HEADER]: 'aws:kms' },
    { [HEADER]: 'aws:kms:dsse' },
    { ...AES, [`${HEADER}-aws-kms-key-id`]: 'key' },
    { [`${HEADER}-customer-algorithm`]: 'AES256' },
    { 'x-amz-copy-source-server-side-encryption-customer-algorithm': 'AES256' },
  ])('refuses %o', async (refused) => {
    const world = await encryptedWorld();
    await store(world, 'source');
    const before = world.table.entries;
    for (const [line, headers] of UPLOADS)
      expect(await statusOf(world, 'anna', line, { headers: { ...headers, ...refused } }), line).toBe(501);
    expect((await postForm(world, refused)).status).toBe(501);
    expect(world.table.entries).toBe(before);
  });

  it('gives each bucket SSE-S3 as a default that cannot change', async () => {
    const world = await encryptedWorld();
    const rule = { ...byDefault('AES256'), BucketKeyEnabled: false };
    const get = async () =>
      (await world.anna.send(new s3.GetBucketEncryptionCommand({ Bucket }))).ServerSideEncryptionConfiguration!.Rules!;
    expect(await get()).toMatchObject([rule]);
    await putRule(world, ...(await get()));
    await putRule(world, { ...rule, BucketKeyEnabled: true });
    for (const refused of [byDefault('aws:kms'), byDefault('aws:kms:dsse'), byDefault('AES256', 'key')])
      expect(await failure(putRule(world, refused))).toBe('501 NotImplemented');
    const unblocked = { BlockedEncryptionTypes: { EncryptionType: ['NONE' as const] } };
    expect(await failure(putRule(world, unblocked))).toBe('501 NotImplemented');
    for (const rules of [[], [rule, rule], [byDefault('AES128')]])
      expect(await failure(putRule(world, ...rules))).toBe('400 MalformedXML');
    expect(await statusOf(world, 'anna', 'DELETE /bucket?encryption')).toBe(204);
    expect(await get()).toMatchObject([rule]);
    for (const method of ['GET', 'PUT', 'DELETE'])
      expect(await statusOf(world, 'anna', `${method} /missing?encryption`), method).toBe(404);
  });

  it('lets a policy require the header, which the parts of an upload do not repeat', async () => {
    const world = await encryptedWorld();
    await store(world, 'source');
    await setPolicy(world, DENY_WITHOUT_HEADER);
    for (const [line, headers = {}] of UPLOADS) expect(await statusOf(world, 'anna', line, { headers })).toBe(403);
    expect([(await postForm(world, {})).status, (await postForm(world, AES)).status]).toEqual([403, 204]);
    await reportedAlgorithms(world, 'AES256');
  });
});

describe('a plain store', () => {
  const reason = expect.stringContaining('store is not encrypted');

  it('reports no encryption', async () => {
    const world = await s3World();
    expect(await reportedAlgorithms(world)).toEqual(Array(9).fill(undefined));
    expect((await postForm(world, {})).headers.has(HEADER)).toBe(false);
  });

  it('refuses every request for encryption, and gives the reason', async () => {
    const world = await s3World();
    await store(world, 'source');
    const before = world.table.entries;
    const refusal = { status: 501, text: reason };
    for (const [line, headers] of UPLOADS)
      expect(await raw(world, 'anna', line, { headers: { ...headers, ...AES } })).toMatchObject(refusal);
    for (const method of ['GET', 'PUT', 'DELETE'])
      expect(await raw(world, 'anna', `${method} /bucket?encryption`)).toMatchObject(refusal);
    const posted = await postForm(world, AES);
    expect({ status: posted.status, text: await posted.text() }).toEqual(refusal);
    for (const Statement of [DENY_WITHOUT_HEADER, allow(USERS.carl, ['ListBucket', 'GetEncryptionConfiguration'])]) {
      const body = JSON.stringify({ Statement });
      expect(await raw(world, 'anna', 'PUT /bucket?policy', { body })).toMatchObject({ status: 400, text: reason });
    }
    expect(world.table.entries).toBe(before);
  });
});
