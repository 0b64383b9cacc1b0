/** Backups to the real S3 servers that the reference names, with their own quotas and versioning. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { type AtEnd, Ending } from '../../../chaos/process/ending.ts';
import { awsCredentialsFile, awsEnvironment } from '../../../chaos/process/minio.ts';
import { startGarage } from '../../../chaos/process/s3-services/garage.ts';
import { startMinioWithQuotas } from '../../../chaos/process/s3-services/minio.ts';
import { startRadosgw } from '../../../chaos/process/s3-services/radosgw.ts';
import { startSeaweedFs } from '../../../chaos/process/s3-services/seaweedfs.ts';
import type { S3Service } from '../../../chaos/process/s3-services/service.ts';
import { eventually, sleep } from '../../../chaos/process/wait.ts';
import { noncurrentVersionWarnings } from '../../../src/backup/noncurrent-versions.ts';
import { listNames } from '../../../src/backup/target/format.ts';
import { withTarget } from '../../../src/backup/target/target.ts';
import { EMPTY, forEachBounded } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { useEnvironment } from '../../backup/s3-server.ts';
import { expectTargetContract } from '../../contract/backup-target.ts';
import { requireTools } from '../../support/tools.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { finishedRun, runSchedule } from '../support/schedules.ts';

const OPTIONS = { clock: systemClock };

function testService(start: (directory: string, atEnd: AtEnd) => Promise<S3Service>, { hasVersioning = true } = {}) {
  let service: S3Service;
  const ending = new Ending();
  beforeAll(async () => {
    const directory = mkdtempSync(join(tmpdir(), 'archipelago-s3-'));
    ending.add(() => rmSync(directory, { recursive: true, force: true }));
    service = await start(directory, ending.add);
    for (const Bucket of ['contract', 'limited', 'versioned']) await service.s3.createBucket({ Bucket });
  });
  afterAll(() => ending.run());
  beforeEach(() => useEnvironment(awsEnvironment(service)));

  it('fulfills the contract of a target', async () => {
    await withTarget('s3://contract/plain', OPTIONS, expectTargetContract);
    await withTarget(
      's3://contract/with a+key',
      { ...OPTIONS, key: Buffer.from('plum vivid anchor torch mango') },
      expectTargetContract,
    );
    expect(await withTarget('s3://contract/plain', OPTIONS, noncurrentVersionWarnings)).toEqual([]);
  });

  it('lists more files than fit on a page', () =>
    withTarget('s3://contract/pages', OPTIONS, async (target) => {
      const names = Array.from({ length: 1010 }, (_, index) => `a${index % 3}/${index}`).sort();
      await forEachBounded(names, 16, (name) => target.write(`chunks/${name}`, EMPTY));
      expect(await listNames(target, 'chunks')).toEqual(names);
    }));

  it('reports a bucket over its quota as full, and a lower retention frees it', () => freeFullBucket(service));

  if (!hasVersioning) return;
  it('warns of a versioned bucket until a rule expires its noncurrent versions', async () => {
    const [Bucket, location] = ['versioned', 's3://versioned/site'];
    await service.s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: 'Enabled' } });
    await withTarget(location, OPTIONS, expectTargetContract);
    const warningsWithRule = async (Prefix: string) => {
      const Rules = [
        { ID: 'a', Status: 'Enabled', Filter: { Prefix }, NoncurrentVersionExpiration: { NoncurrentDays: 1 } } as const,
      ];
      await service.s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } });
      return withTarget(location, OPTIONS, noncurrentVersionWarnings);
    };
    const warning = expect.stringContaining('pruning frees no space');
    expect(await withTarget(location, OPTIONS, noncurrentVersionWarnings)).toEqual([warning]);
    expect(await warningsWithRule('other/')).toEqual([warning]);
    expect(await warningsWithRule('site/')).toEqual([]);
  });
}

async function freeFullBucket(service: S3Service): Promise<void> {
  const [name, target] = ['nightly', 's3://limited/site'];
  const cluster = await startCluster({ nodes: 1 });
  writeFileSync(join(cluster.directory, 'n1', 'aws-credentials'), awsCredentialsFile(service), { mode: 0o600 });
  const { api, fill, write, hash } = backupsAt(cluster.admin('n1'));
  // The leader repeats a failed run by itself. Such a repeat serves as well.
  const run = () =>
    runSchedule(api, name).catch((error) => (error.code === 'in-use' ? finishedRun(api, name) : Promise.reject(error)));
  const listBackups = async () => (await api('listBackups', { query: { target, volume: 'disk' } })).backups;
  const waitUntilFull = (isFull: boolean) =>
    eventually(`the bucket is ${isFull ? 'full' : 'writable'}`, async () => {
      await Promise.all([service.enforceQuotas?.(), sleep(1000)]);
      const [upload] = await Promise.allSettled([service.s3.putObject({ Bucket: 'limited', Key: 'probe', Body: 'x' })]);
      return isFull === (upload.status === 'rejected');
    });
  await fill('disk');
  await api('createSchedule', { body: { name, all: true, cron: '@yearly', keep: 5, target } });
  for (let count = 0; count < 3; count++) {
    expect(await run()).toMatchObject({ ok: true });
    await write('disk', 0, 6 * MIB);
  }
  // The bucket has 18 MiB.
  await service.setQuota('limited', 16 * MIB);
  await waitUntilFull(true);
  const { failures, pruned } = await run();
  expect([new Set(failures.map(({ error }) => error.code)), pruned]).toEqual([new Set(['no-space']), 0]);
  await followFullBucket(service, target, name);

  await api('updateSchedule', { name, body: { keep: 1 } });
  // A repeat that has already started has the old retention.
  await finishedRun(api, name);
  await run();
  expect(await listBackups()).toHaveLength(1);
  await service.compact?.();
  await waitUntilFull(false);
  await eventually('a run has succeeded', async () => (await finishedRun(api, name)).ok || (await run()).ok);
  const backups = await listBackups();
  expect(backups).toHaveLength(1);
  await api('restoreBackup', { body: { id: backups[0]!.id, name: 'restored', target } });
  expect(await hash('restored')).toBe(await hash('disk'));
}

/** After a disaster, the bucket may be full, and its primary gone. */
async function followFullBucket(service: S3Service, target: string, schedule: string): Promise<void> {
  const standby = await startCluster({ nodes: 1 });
  writeFileSync(join(standby.directory, 'n1', 'aws-credentials'), awsCredentialsFile(service), { mode: 0o600 });
  const { request } = standby.admin('n1');
  const { warnings } = await request('followStandby', { body: { target, schedule } });
  expect(warnings).toContainEqual(expect.stringContaining('is full'));
  // A sync ends early while the follower waits, which it does until it has recognized a full SeaweedFS.
  await eventually('the standby has the disk', async () =>
    (await request('syncStandby')).volumes.some(({ name }) => name === 'disk'),
  );
  await request('stopStandby', { query: { removeReplicas: true } });
}

requireTools(['minio', 'mcli'])('MinIO', () => testService(startMinioWithQuotas));
requireTools(['garage'])('Garage', () => testService(startGarage, { hasVersioning: false }));
requireTools(['weed'])('SeaweedFS', () => testService(startSeaweedFs));
requireTools(['radosgw', 'ceph-mon', 'ceph-osd'])('radosgw', () => testService(startRadosgw));
