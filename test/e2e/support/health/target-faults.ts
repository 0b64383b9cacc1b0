/** Faults of an S3 backup target on a single node. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { expect } from 'vitest';
import { awsCredentialsFile, startMinio } from '../../../../chaos/process/minio.ts';
import { atTestEnd } from '../processes.ts';
import { finishedRun, runSchedule } from '../schedules.ts';
import type { Fault } from './fault.ts';

const HOST = '127.0.0.1';

export const UNREACHABLE_TARGET: Fault = {
  name: 'an S3 target that closes all connections',
  findings: { 'backup-waiting': 'warning' },
  affects: 'offsite',
  async cause(cluster) {
    const minio = await startMinio(`${cluster.directory}.minio`, atTestEnd, ['backups']);
    let isDown = false;
    const proxy = createServer((client) => {
      if (isDown) client.destroy();
      else pipeline(client, connect(Number(new URL(minio.endpoint).port), HOST), client, () => undefined);
    });
    await once(proxy.listen(0, HOST), 'listening');
    atTestEnd(() => void proxy.close());
    const endpoint = `http://${HOST}:${(proxy.address() as AddressInfo).port}`;
    const credentials = awsCredentialsFile({ ...minio, endpoint });
    writeFileSync(join(cluster.directory, 'n1', 'aws-credentials'), credentials, { mode: 0o600 });
    const { request } = cluster.admin('n1');
    const [name, labels] = ['offsite', { tier: 'gold' }];
    await request('createVolume', { body: { name, size: 512, labels } });
    await request('createSchedule', { body: { name, labels, cron: '@yearly', keep: 1, target: 's3://backups' } });
    isDown = true;
    await request('runSchedule', { name });
    return async () => {
      isDown = false;
      expect(await finishedRun(request, name)).toMatchObject({ ok: true });
    };
  },
};

export const VERSIONED_BUCKET: Fault = {
  name: 'a versioned bucket without a lifecycle rule',
  findings: { 'backup-versions-kept': 'warning' },
  affects: 'versioned',
  async cause(cluster) {
    const Bucket = 'backups';
    const minio = await startMinio(`${cluster.directory}.versioned`, atTestEnd, [Bucket]);
    await minio.s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: 'Enabled' } });
    writeFileSync(join(cluster.directory, 'n1', 'aws-credentials'), awsCredentialsFile(minio), { mode: 0o600 });
    const { request } = cluster.admin('n1');
    const [name, labels] = ['versioned', { tier: 'silver' }];
    await request('createVolume', { body: { name, size: 512, labels } });
    const body = { name, labels, cron: '@yearly', keep: 1, target: 's3://backups' };
    expect((await request('createSchedule', { body })).warnings).toEqual([expect.stringContaining('frees no space')]);
    expect(await runSchedule(request, name)).toMatchObject({ ok: true });
    return async () => {
      const rule = {
        ID: 'a',
        Status: 'Enabled',
        Filter: {},
        NoncurrentVersionExpiration: { NoncurrentDays: 1 },
      } as const;
      await minio.s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules: [rule] } });
      await runSchedule(request, name);
    };
  },
};
