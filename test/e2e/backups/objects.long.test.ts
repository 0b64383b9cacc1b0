/** Objects pass through the transfer processes of real nodes, and clients find them unchanged in a new cluster. */
import { hash, randomBytes } from 'node:crypto';
import type { S3 } from '@aws-sdk/client-s3';
import { expect } from 'vitest';
import { backupObjects } from '../../../src/backup/objects/backup.ts';
import type { DiskObject } from '../../../src/backup/objects/requests.ts';
import { restoreObjects } from '../../../src/backup/objects/restore.ts';
import { restoreVolumes } from '../../../src/backup/volumes/restore-set.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { s3Account } from '../support/s3.ts';

const Bucket = 'box';

async function describeBucket(sdk: S3) {
  const { Versions = [], DeleteMarkers } = await sdk.listObjectVersions({ Bucket });
  const contents = Versions.map(async ({ Key, VersionId }) => {
    const request = { Bucket, Key, VersionId, ...(Key === 'parts' && { PartNumber: 2 }) };
    const { $metadata: _, Body, ...headers } = await sdk.getObject(request);
    return { headers, content: hash('sha1', await Body!.transformToByteArray()) };
  });
  return { Versions, DeleteMarkers, contents: await Promise.all(contents) };
}

async function uploadInParts(sdk: S3): Promise<void> {
  const key = { Bucket, Key: 'parts', ChecksumAlgorithm: 'CRC32' } as const;
  const { UploadId } = await sdk.createMultipartUpload(key);
  const parts = [1, 2, 3, 4, 5].map(async (PartNumber) => {
    const { ETag, ChecksumCRC32 } = await sdk.uploadPart({
      ...key,
      UploadId,
      PartNumber,
      Body: randomBytes(5 * MIB + 7),
    });
    return { PartNumber, ETag, ChecksumCRC32 };
  });
  await sdk.completeMultipartUpload({ ...key, UploadId, MultipartUpload: { Parts: await Promise.all(parts) } });
}

daemonTest('restores versions, multipart objects and sparse disks into another cluster', async () => {
  const [lost, fresh] = await Promise.all([startCluster({ nodes: 1 }), startCluster({ nodes: 1 })]);
  const here = backupsAt(lost.admin('n1'));
  const there = backupsAt(fresh.admin('n1'), here.path);
  await here.context.target.identity.initialize();
  const backUp = (previous: string[] = []) => backupObjects({ schedule: null, previous }, here.context);
  expect((await backUp()).parts).toEqual([]);

  const { sdk } = await s3Account(lost, 'anna');
  await sdk.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
  await sdk.putObject({
    Bucket,
    Key: 'a',
    Body: 'one',
    Tagging: 'k=v',
    Metadata: { m: 'n' },
    ObjectLockLegalHoldStatus: 'ON',
  });
  await sdk.deleteObject({ Bucket, Key: 'a' });
  await uploadInParts(sdk);
  await here.api('createVolume', { body: { name: 'disk', size: 40 * MIB + 512, account: 'anna' } });
  for (const offset of [9 * MIB, 40 * MIB]) await here.write('disk', offset, 512);
  await here.api('snapshotVolume', { name: 'disk', body: { name: 'golden' } });
  await sdk.copyObject({ Bucket, Key: 'disk', CopySource: 'snapshots/golden' });
  const Rules = [{ Status: 'Enabled' as const, Filter: {}, Expiration: { Days: 9 } }];
  await sdk.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } });
  const first = await backUp();
  expect(first.readBytes).toBeLessThan(30 * MIB);
  const { parts, readBytes } = await backUp(first.parts);
  expect(readBytes).toBe(0);

  const restored = await s3Account(fresh, 'anna');
  const restoreDisks = async (disks: readonly DiskObject[]) =>
    void (await restoreVolumes({ clusterId: 'lost', items: [], disks }, there.context));
  const restore = (accountId: string | null) => {
    const accounts = new Map([['anna', { accountId }]]);
    return restoreObjects(
      { parts, accounts, withAccess: true, trusted: new Set(['anna']), restoreDisks },
      there.context,
    );
  };
  await expect(restore('another tenant')).rejects.toMatchObject({ code: 'conflict' });
  expect(await restore(null)).toMatchObject({ restored: { objects: 2, versions: 2 }, lost: { first: [] } });
  expect(await describeBucket(restored.sdk)).toEqual(await describeBucket(sdk));
  expect(await there.api('resumeObjectDeletion')).toEqual({ buckets: ['/anna/box'] });
  expect(await there.api('checkObjects')).toMatchObject({ ok: true });
  const jobs = JSON.stringify(await here.api('listJobs'));
  expect([jobs.includes('object-backup'), jobs.includes('failed')]).toEqual([true, false]);
});
