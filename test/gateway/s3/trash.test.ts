/** What S3 clients see of a bucket with a trash. */
import * as s3 from '@aws-sdk/client-s3';
import { expect, it } from 'vitest';
import { failure, s3World } from './world.ts';

const Bucket = 'bucket';

async function start() {
  const { anna, viaSwift } = await s3World();
  const trash = async (query = '') =>
    JSON.parse(String((await viaSwift({ method: query ? 'POST' : 'GET', path: `demo/bucket?trash=${query}` })).body));
  await trash('set&retention=60');
  return { anna, trash };
}

it('keeps the retention and the lifecycle rules apart, and versioning enabled', async () => {
  const { anna, trash } = await start();
  const getRules = () => anna.send(new s3.GetBucketLifecycleConfigurationCommand({ Bucket }));
  expect(await failure(getRules())).toBe('404 NoSuchLifecycleConfiguration');
  const Rules = [{ ID: 'logs', Status: 'Enabled' as const, Filter: { Prefix: 'logs/' }, Expiration: { Days: 3 } }];
  await anna.send(new s3.PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } }));
  expect(await trash()).toMatchObject({ retentionSeconds: 60 });
  for (const retention of ['off', '90']) {
    await trash(`set&retention=${retention}`);
    expect((await getRules()).Rules).toEqual(Rules);
  }
  await anna.send(new s3.DeleteBucketLifecycleCommand({ Bucket }));
  const suspend = new s3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Suspended' } });
  expect(await failure(anna.send(suspend))).toBe('409 InvalidBucketState');
  expect(await trash()).toMatchObject({ retentionSeconds: 90, versioning: 'on' });
});

it('reports versioning only if a client has asked for it, and never to rclone, which would purge it', async () => {
  const { anna, trash } = await start();
  const statusFor = async (agent: string) => {
    const command = new s3.GetBucketVersioningCommand({ Bucket });
    command.middlewareStack.add(
      (next) => (args) => {
        (args.request as { headers: Record<string, string> }).headers['user-agent'] = agent;
        return next(args);
      },
      { step: 'finalizeRequest' },
    );
    return (await anna.send(command)).Status;
  };
  const statuses = async () => [await statusFor('terraform'), await statusFor('rclone/v1.60.1')];
  expect(await statuses()).toEqual([undefined, undefined]);
  await trash('set&retention=off');
  expect(await statuses()).toEqual([undefined, undefined]);
  await anna.send(new s3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }));
  await trash('set&retention=60');
  expect(await statuses()).toEqual(['Enabled', undefined]);
  await trash('set&retention=off');
  for (const Status of ['Suspended', 'Enabled'] as const) {
    await anna.send(new s3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status } }));
    expect(await statuses()).toEqual([Status, Status]);
  }
});

it('restores a multipart object with its ETag, parts, tags and version id', async () => {
  const { anna, trash } = await start();
  const object = { Bucket, Key: 'a' };
  const { UploadId } = await anna.send(new s3.CreateMultipartUploadCommand({ ...object, Tagging: 'k=v' }));
  const part = await anna.send(new s3.UploadPartCommand({ ...object, UploadId, PartNumber: 1, Body: 'text' }));
  const upload = { ...object, UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag: part.ETag }] } };
  const { ETag, VersionId } = await anna.send(new s3.CompleteMultipartUploadCommand(upload));
  await anna.send(new s3.DeleteObjectsCommand({ Bucket, Delete: { Objects: [{ Key: 'a' }] } }));
  expect(await trash('restore')).toMatchObject({ restored: 1 });
  const { Body, ...restored } = await anna.send(new s3.GetObjectCommand({ ...object, PartNumber: 1 }));
  expect(restored).toMatchObject({ ETag, VersionId, PartsCount: 1, TagCount: 1 });
  expect(await Body!.transformToString()).toBe('text');
});
