/** The state that S3 adds, with real daemons: through failures and a disaster recovery, and on a full store. */
import { randomBytes } from 'node:crypto';
import { renameSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import type { CompletedPart, S3 } from '@aws-sdk/client-s3';
import { expect } from 'vitest';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { indexOwner } from '../../../chaos/process/file-service.ts';
import { failure } from '../../gateway/s3/world.ts';
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { NewNode } from '../support/new-node.ts';
import { atTestEnd } from '../support/processes.ts';
import { type CreatedUser, type S3Clients, s3Account, s3Clients } from '../support/s3.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;
const Bucket = 'vault';
const ORIGIN = 'https://app.test';
const DENIED = '403 AccessDenied';
const TAGS = [{ Key: 'team', Value: 'blue' }];
const PARTS = [randomBytes(5 * MIB), randomBytes(5 * MIB + 1), randomBytes(1000)];
const RETAINED_UNTIL = new Date('2090-01-01');
const RULES = [
  { ID: 'past', Status: 'Enabled', Filter: { Prefix: 'tmp/' }, Expiration: { Date: new Date('2020-01-01') } },
  { ID: 'month', Status: 'Enabled', Filter: { Prefix: 'public' }, Expiration: { Days: 30 } },
] as const;
const POLICY = JSON.stringify({
  Version: '2012-10-17',
  Statement: [
    { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${Bucket}/*` },
    { Effect: 'Deny', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${Bucket}/denied` },
  ],
});

async function anonymousStatus({ endpoint }: S3Clients, path: string): Promise<number> {
  const response = await fetch(`${endpoint}/${path}`);
  await response.arrayBuffer();
  return response.status;
}

async function expectContent(sdk: S3, object: { Key: string; VersionId?: string | undefined }, content: Buffer) {
  const { Body } = await sdk.getObject({ Bucket, ...object });
  expect(content.equals(await Body!.transformToByteArray()), object.Key).toBe(true);
}

async function uploadParts(sdk: S3, Key: string, parts: readonly Buffer[]) {
  const upload = { Bucket, Key, UploadId: (await sdk.createMultipartUpload({ Bucket, Key })).UploadId };
  const Parts: CompletedPart[] = [];
  for (const [place, Body] of parts.entries()) {
    const PartNumber = place + 1;
    Parts.push({ PartNumber, ETag: (await sdk.uploadPart({ ...upload, PartNumber, Body })).ETag });
  }
  return { upload, Parts };
}

/** No two objects have the same data, so deduplication cannot hide that GC has deleted the blocks of one. */
async function fillBucket(sdk: S3) {
  const [lockedData, completedData] = [randomBytes(MIB), [randomBytes(5 * MIB), randomBytes(1000)]];
  await sdk.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
  await sdk.putObject({ Bucket, Key: 'public', Body: 'public', Tagging: 'team=blue' });
  await sdk.putObject({ Bucket, Key: 'denied', Body: 'denied' });
  await sdk.putBucketPolicy({ Bucket, Policy: POLICY });
  const CORSRules = [{ AllowedOrigins: [ORIGIN], AllowedMethods: ['PUT'] }];
  await sdk.putBucketCors({ Bucket, CORSConfiguration: { CORSRules } });
  await sdk.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules: [...RULES] } });
  await sdk.putBucketTagging({ Bucket, Tagging: { TagSet: TAGS } });
  const lock = { ObjectLockMode: 'COMPLIANCE', ObjectLockRetainUntilDate: RETAINED_UNTIL } as const;
  const { VersionId } = await sdk.putObject({ Bucket, Key: 'locked', Body: lockedData, ...lock });
  await sdk.deleteObject({ Bucket, Key: 'locked' });
  const completed = await uploadParts(sdk, 'completed', completedData);
  await sdk.completeMultipartUpload({ ...completed.upload, MultipartUpload: { Parts: completed.Parts } });
  const unfinished = await uploadParts(sdk, 'unfinished', PARTS.slice(0, -1));
  return { locked: { Bucket, Key: 'locked', VersionId }, lockedData, completedData, ...unfinished };
}

async function expectBucket(clients: S3Clients, state: Awaited<ReturnType<typeof fillBucket>>): Promise<void> {
  const { sdk, endpoint } = clients;
  const { locked, upload } = state;
  await eventually('the object index has an owner', async () => (await anonymousStatus(clients, Bucket)) !== 503);
  expect(await anonymousStatus(clients, `${Bucket}/public`)).toBe(200);
  expect(await anonymousStatus(clients, `${Bucket}/denied`)).toBe(403);
  expect(await failure(sdk.getObject({ Bucket, Key: 'denied' }))).toBe(DENIED);
  expect((await sdk.getBucketPolicy({ Bucket })).Policy).toBe(POLICY);
  const headers = { origin: ORIGIN, 'access-control-request-method': 'PUT' };
  const preflight = await fetch(`${endpoint}/${Bucket}/new`, { method: 'OPTIONS', headers });
  expect(preflight.headers.get('access-control-allow-origin')).toBe(ORIGIN);
  expect((await sdk.getBucketLifecycleConfiguration({ Bucket })).Rules).toEqual(RULES);
  expect((await sdk.headObject({ Bucket, Key: 'public' })).Expiration).toContain('rule-id="month"');
  expect((await sdk.getBucketTagging({ Bucket })).TagSet).toEqual(TAGS);
  expect((await sdk.getObjectTagging({ Bucket, Key: 'public' })).TagSet).toEqual(TAGS);
  expect(await failure(sdk.deleteObject({ ...locked, BypassGovernanceRetention: true }))).toBe(DENIED);
  expect((await sdk.getObjectRetention(locked)).Retention?.RetainUntilDate).toEqual(RETAINED_UNTIL);
  await expectContent(sdk, locked, state.lockedData);
  await expectContent(sdk, { Key: 'completed' }, Buffer.concat(state.completedData));
  expect((await sdk.listMultipartUploads({ Bucket })).Uploads).toMatchObject([{ UploadId: upload.UploadId }]);
  expect((await sdk.listParts(upload)).Parts).toMatchObject(state.Parts);
}

daemonTest('a bucket keeps its state through garbage collection, a kill, a drain and a restore', async () => {
  const cluster = await startCluster();
  const anna = await s3Account(cluster, 'anna');
  const state = await fillBucket(anna.sdk);
  const otherThan = (node: string) => cluster.names.find((name) => name !== node)!;
  await expectBucket(await anna.at('n2'), state);

  await cluster.json('gc', 'run', '--now');
  await expectBucket(await anna.at('n3'), state);

  const killed = indexOwner(cluster)!;
  await cluster.kill(killed);
  await expectBucket(await anna.at(otherThan(killed)), state);
  await cluster.up();

  const drained = indexOwner(cluster)!;
  await cluster.json('node', 'drain', drained);
  await expectBucket(await anna.at(drained), state);
  expect(indexOwner(cluster)).not.toBe(drained);

  const bob = await cluster.json<CreatedUser>('account', 'create', 'bob');
  await expect
    .poll(async () => cluster.admin((await cluster.leader('n1'))!).call('GET', '/v1/cluster'), { timeout: 30_000 })
    .toMatchObject({ store: { copyBehindMs: 0 } });
  await cluster.killAll();
  const node = new NewNode(cluster, 'n9');
  node.prepare('n1');
  for (const name of cluster.names) renameSync(join(cluster.directory, name), join(cluster.directory, `lost-${name}`));
  expect(await cluster.cli(['cluster', 'restore', '--config', node.config])).toMatchObject({ status: 0 });
  await node.start();
  // The new node has the addresses of n1.
  const restored = await s3Clients(cluster, anna.user);
  const { sdk } = restored;
  await expectBucket(restored, state);
  await sdk.putObject({ Bucket, Key: 'tmp/expired', Body: 'expired' });
  const { sdk: other } = await s3Clients(cluster, { ...bob, authUrl: anna.user.authUrl });
  expect(await failure(other.createBucket({ Bucket }))).toBe('409 BucketAlreadyExists');
  expect(await node.json('gc', 'adopt')).toMatchObject({ problems: [], collects: true });
  await node.json('gc', 'run');
  await expectBucket(restored, state);

  const last = { PartNumber: PARTS.length, Body: PARTS.at(-1)! };
  const { ETag } = await sdk.uploadPart({ ...state.upload, ...last });
  const Parts = [...state.Parts, { PartNumber: last.PartNumber, ETag }];
  await sdk.completeMultipartUpload({ ...state.upload, MultipartUpload: { Parts } });
  await expectContent(sdk, { Key: 'unfinished' }, Buffer.concat(PARTS));
  const hasExpired = async () => (await sdk.listObjectsV2({ Bucket, Prefix: 'tmp/' })).KeyCount === 0;
  await eventually('the lifecycle rule has deleted its object', hasExpired);
  expect(await node.json('objects', 'check')).toMatchObject({ ok: true });
});

requireTools(process.getuid?.() === 0 ? ['mount', 'umount'] : ['the right to mount'])('a full store', () => {
  daemonTest('refuses S3 uploads, and serves the requests that delete data or revoke access', async () => {
    const disk = mountSmall('tmpfs', 64 * MIB, atTestEnd);
    const cluster = await prepareCluster(atTestEnd);
    await cluster.up('--nodes', '1', '--store-directory', `${disk}/store`);
    const anna = await s3Account(cluster, 'anna');
    const { sdk } = anna;
    const { upload, locked } = await fillBucket(sdk);
    const [open, history] = [{ Bucket: 'open' }, { Bucket: 'history' }];
    await sdk.createBucket({ ...open, ACL: 'public-read' });
    for (const Key of ['a', 'b', 'c'])
      await sdk.putObject({ ...open, Key, Body: randomBytes(4 * MIB), ACL: 'public-read' });
    await sdk.createBucket({ ...history, ObjectLockEnabledForBucket: true });
    const held = { ...history, Key: 'held' };
    const { VersionId } = await sdk.putObject({ ...held, Body: 'held', ObjectLockLegalHoldStatus: 'ON' });
    const publicStatuses = () =>
      Promise.all([`${Bucket}/public`, 'open', 'open/a'].map((path) => anonymousStatus(anna, path)));
    expect(await publicStatuses()).toEqual([200, 200, 200]);

    fillUp(`${disk}/foreign`);
    const FULL = '507 InsufficientStorage';
    const putLarge = () => sdk.putObject({ ...open, Key: 'new', Body: randomBytes(MIB) });
    await expect(putLarge()).rejects.toMatchObject({
      name: 'InsufficientStorage',
      message: expect.stringContaining('no free space'),
    });
    expect(await failure(sdk.uploadPart({ ...upload, PartNumber: 3, Body: randomBytes(5 * MIB) }))).toBe(FULL);
    await eventually('the owner of the index has measured the store', async () => {
      return (await failure(sdk.putObject({ ...open, Key: 'empty', Body: Buffer.alloc(0) }))) === FULL;
    });
    expect(await failure(sdk.createMultipartUpload({ Bucket, Key: 'new' }))).toBe(FULL);
    expect(await failure(sdk.createBucket({ Bucket: 'new' }))).toBe(FULL);

    await sdk.deleteBucketPolicy({ Bucket });
    await sdk.putBucketAcl({ ...open, ACL: 'private' });
    await sdk.putObjectAcl({ ...open, Key: 'a', ACL: 'private' });
    expect(await publicStatuses()).toEqual([403, 403, 403]);
    await sdk.deleteBucketCors({ Bucket });
    await sdk.deleteBucketLifecycle({ Bucket });
    await sdk.deleteObjectTagging({ Bucket, Key: 'public' });
    await sdk.putObjectLegalHold({ ...held, LegalHold: { Status: 'OFF' } });
    await sdk.deleteObject({ ...held, VersionId });
    await sdk.deleteBucket(history);
    expect(await sdk.deleteObject({ Bucket, Key: 'completed' })).toMatchObject({ DeleteMarker: true });
    expect(await failure(sdk.deleteObject(locked))).toBe(DENIED);
    await sdk.abortMultipartUpload(upload);
    await sdk.deleteObject({ ...open, Key: 'a' });
    const { Deleted } = await sdk.deleteObjects({ ...open, Delete: { Objects: [{ Key: 'b' }, { Key: 'c' }] } });
    expect(Deleted).toHaveLength(2);

    await cluster.json('gc', 'run', '--now');
    // The objects alone had 12 MiB.
    await eventually('the space of the parts is free too', () => statfsSync(disk).bavail * 4096 > 18 * MIB);
    await eventually('uploads succeed', async () => (await failure(putLarge())) !== FULL);
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
  });
});
