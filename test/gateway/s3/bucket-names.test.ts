/** Two accounts have a container of one name. No request silently reaches the wrong one. */
import * as sdk from '@aws-sdk/client-s3';
import { describe, expect, it, vi } from 'vitest';
import { send } from '../swift/client.ts';
import { failure, s3World } from './world.ts';

const Bucket = 'bucket';
const TAKEN = '409 BucketAlreadyExists';
const AMBIGUOUS = '409 AmbiguousBucketName';

/** `other` has claimed the name of demo's container. */
async function setUp() {
  const world = await s3World();
  await world.viaSwift({ method: 'PUT', path: 'other/bucket', headers: { 'x-container-read': 'none' } }, 'bob');
  await world.viaSwift({ method: 'PUT', path: 'demo/bucket/key', body: 'demo' });
  const token = await world.users.add('third:eve', 'owner');
  const share = (account: 'demo' | 'other', value: string) =>
    world.viaSwift(
      { method: 'PUT', path: `${account}/bucket/in/`, body: '', headers: { 'x-object-sharing': value } },
      account === 'demo' ? 'anna' : 'bob',
    );
  const eve = world.client('third:eve');
  const upload = (ExpectedBucketOwner?: string) =>
    failure(eve.send(new sdk.PutObjectCommand({ Bucket, Key: 'in/new', Body: 'x', ExpectedBucketOwner })));
  const has = async (account: string) =>
    (await world.objects.look({ account, container: Bucket, name: 'in/new' })).object !== null;
  return { ...world, token, eve, share, upload, has };
}

const policy = (Effect: string, AWS: string) =>
  JSON.stringify({
    Statement: [{ Effect, Principal: { AWS }, Action: 's3:GetObject', Resource: 'arn:aws:s3:::bucket/*' }],
  });

describe('a bucket whose name another account has claimed', () => {
  it('cannot be opened to other accounts over S3', async () => {
    const { anna } = await setUp();
    const [object, ACL] = [{ Bucket, Key: 'key' }, 'public-read' as const];
    const results = [
      anna.send(new sdk.PutBucketPolicyCommand({ Bucket, Policy: policy('Allow', '*') })),
      anna.send(new sdk.PutBucketPolicyCommand({ Bucket, Policy: policy('Allow', 'third') })),
      anna.send(new sdk.PutBucketAclCommand({ Bucket, ACL })),
      anna.send(new sdk.PutObjectAclCommand({ ...object, ACL })),
      anna.send(new sdk.PutObjectCommand({ ...object, Body: 'x', ACL })),
      anna.send(new sdk.CopyObjectCommand({ Bucket, Key: 'copy', CopySource: 'bucket/key', ACL })),
      anna.send(new sdk.CreateMultipartUploadCommand({ ...object, ACL })),
    ].map(failure);
    expect(await Promise.all(results)).toEqual(results.map(() => TAKEN));
  });

  it('takes the settings that open nothing new to them', async () => {
    const { anna, objects } = await setUp();
    const put = (Policy: string) => anna.send(new sdk.PutBucketPolicyCommand({ Bucket, Policy }));
    const text = policy('Allow', 'third');
    await objects.changeConfiguration({ account: 'demo', container: Bucket, kind: 'policy', text });
    for (const each of [text, policy('Deny', '*'), policy('Allow', 'arn:aws:iam::demo:user/carl')]) await put(each);
    await anna.send(new sdk.PutBucketAclCommand({ Bucket, ACL: 'private' }));
  });
});

it('lets only one of two accounts open a free name at once', async () => {
  const { anna, bob, viaSwift, objects } = await s3World();
  await viaSwift({ method: 'PUT', path: 'other/bucket' }, 'bob');
  const change = objects.changeContainer.bind(objects);
  const changes = vi.spyOn(objects, 'changeContainer').mockImplementation(async (...call) => {
    await vi.waitUntil(() => changes.mock.calls.length >= 2, 10_000);
    return change(...call);
  });
  const open = (client: sdk.S3Client) =>
    failure(client.send(new sdk.PutBucketAclCommand({ Bucket, ACL: 'public-read' })));
  expect((await Promise.all([anna, bob].map(open))).sort()).toEqual([TAKEN, 'no failure']);
});

describe('a request that could mean two foreign buckets', () => {
  it.each(['third', 'third:eve', 'AUTH_demo:crew'])('by a share with %s needs the owner', async (entry) => {
    const { share, upload, has, viaSwift, eve } = await setUp();
    await viaSwift({ method: 'POST', path: 'demo', headers: { 'x-account-group-crew': 'third' } });
    await share('other', 'write=third');
    await share('demo', `write=${entry}`);
    expect([await upload(), await upload('demo'), await has('demo'), await has('other')]).toEqual([
      AMBIGUOUS,
      'no failure',
      true,
      false,
    ]);
    const copy = { Bucket, Key: 'in/copy', CopySource: 'bucket/in/new', ExpectedBucketOwner: 'other' };
    expect(await failure(eve.send(new sdk.CopyObjectCommand(copy)))).toBe(AMBIGUOUS);
    await eve.send(new sdk.CopyObjectCommand({ ...copy, ExpectedSourceBucketOwner: 'demo' }));
  });

  it('is not made ambiguous by a share with all users, or by a group without a share', async () => {
    const { share, upload, has, viaSwift } = await setUp();
    await viaSwift({ method: 'POST', path: 'demo', headers: { 'x-account-group-crew': 'third' } });
    await share('other', 'write=third');
    expect(await upload('demo')).toBe('403 AccessDenied');
    await share('demo', 'write=*');
    expect([await upload(), await has('other')]).toEqual(['no failure', true]);
  });

  it("means the caller's own bucket, unless it names an account that shares one", async () => {
    const { share, upload, has, swift, token } = await setUp();
    await send(swift, { method: 'PUT', path: 'third/bucket' }, token);
    await share('demo', 'write=third');
    await upload();
    expect([await has('third'), await has('demo')]).toEqual([true, false]);
    expect([await upload('demo'), await has('demo')]).toEqual(['no failure', true]);
  });
});
