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
  return { anna, trash, viaSwift };
}

function sentBy<Command extends s3.GetBucketVersioningCommand | s3.DeleteObjectCommand>(
  agent: string,
  command: Command,
) {
  (command as s3.DeleteObjectCommand).middlewareStack.add(
    (next) => (args) => {
      (args.request as { headers: Record<string, string> }).headers['user-agent'] = agent;
      return next(args);
    },
    { step: 'finalizeRequest' },
  );
  return command;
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
  const statusFor = async (agent: string) =>
    (await anna.send(sentBy(agent, new s3.GetBucketVersioningCommand({ Bucket })))).Status;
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

it('deletes the marker that `rclone purge` names with two slashes, which ends the share, and nothing else', async () => {
  const { anna, viaSwift } = await start();
  await viaSwift({ method: 'POST', path: 'demo/bucket/inbox?update', headers: { 'x-object-sharing': 'write=other' } });
  const objects = { 'both/': '', 'both//': '', 'data/': 'content', 'kept/': '' };
  for (const [Key, Body] of Object.entries(objects))
    await anna.send(new s3.PutObjectCommand({ Bucket, Key, Body: Buffer.from(Body) }));
  const remove = (agent: string, Key: string) => anna.send(sentBy(agent, new s3.DeleteObjectCommand({ Bucket, Key })));
  const upload = async () => (await viaSwift({ method: 'PUT', path: 'demo/bucket/inbox/a', body: '1' }, 'bob')).status;
  expect(await upload()).toBe(201);
  await remove('aws-cli/2.36', 'kept//');
  for (const Key of ['both//', 'data//', 'inbox//', 'inbox/a']) await remove('rclone/v1.73.3', Key);
  const { Contents } = await anna.send(new s3.ListObjectsV2Command({ Bucket }));
  expect(Contents?.map(({ Key }) => Key)).toEqual(['both/', 'data/', 'kept/']);
  expect(await upload()).toBe(403);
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
