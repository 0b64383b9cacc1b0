/** The storage classes of buckets and objects with a real daemon, and the AWS CLI as the client. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { createClassPools } from '../../../chaos/ceph/class-pools.ts';
import { CLASS_POOLS, ceph as cephCommand, startManager } from '../../../chaos/ceph/cluster.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { blocksIn } from '../support/classes.ts';
import { startCluster } from '../support/cluster.ts';
import { atTestEnd } from '../support/processes.ts';
import { s3Account } from '../support/s3.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;
const { cold } = CLASS_POOLS;

requireTools([...CEPH_TOOLS, 'ceph-mgr', 'aws'])('the storage classes of objects', () => {
  it('put uploads, copies and unpacked images into their pools, and keep a class from being removed', async () => {
    const ceph = await sharedCeph();
    const [cluster] = await Promise.all([startCluster({ nodes: 1, store: 'rados' }), createClassPools(ceph, cold)]);
    const { sdk, run } = await s3Account(cluster, 'anna');
    const counts = () =>
      Promise.all([ceph.blocksPool, cold].map(async (pool) => (await blocksIn(cluster, pool)).length));
    const data = randomBytes(9 * MIB);
    writeFileSync(join(cluster.directory, 'data'), data);
    for (const Bucket of ['web', 'logs']) await sdk.createBucket({ Bucket });
    await cluster.json('class', 'create', 'cold', '--pool', cold, '--s3-name', 'STANDARD_IA');
    expect(await cluster.json('objects', 'class', 'object:/anna/logs', 'cold')).toMatchObject({ class: 'cold' });
    expect((await cluster.cli(['class', 'rm', 'cold'])).error?.message).toContain('object:/anna/logs');

    // The gateway may not have noticed the class yet, and then leaves a block of garbage in the default one.
    await sdk.putObject({ Bucket: 'logs', Key: 'disk.gz', Body: gzipSync(Buffer.alloc(MIB, 'disk')) });
    const [garbage] = await counts();
    expect(await counts()).toEqual([garbage, 1]);
    // The CLI sends two parts.
    await run('aws', 's3', 'cp', 'data', 's3://web/data', '--storage-class', 'STANDARD_IA');
    expect(await counts()).toEqual([garbage, 4]);
    await run('aws', 's3', 'cp', 's3://web/data', 's3://logs/shared');
    expect(await counts()).toEqual([garbage, 4]);
    expect(await cluster.json('volume', 'clone', 'object:/anna/logs/disk.gz', 'vm')).toMatchObject({ class: 'cold' });
    expect(await counts()).toEqual([garbage, 5]);

    await run('aws', 's3', 'cp', 's3://web/data', 's3://web/data', '--storage-class', 'STANDARD');
    expect(await counts()).toEqual([garbage! + 3, 5]);
    const classesIn = async (Bucket: string) =>
      (await sdk.listObjectsV2({ Bucket })).Contents!.map(({ StorageClass }) => StorageClass);
    expect([await classesIn('web'), await classesIn('logs')]).toEqual([['STANDARD'], ['STANDARD_IA', 'STANDARD_IA']]);
    for (const url of ['s3://web/data', 's3://logs/shared']) {
      await run('aws', 's3', 'cp', url, 'download');
      expect(readFileSync(join(cluster.directory, 'download')).equals(data)).toBe(true);
    }
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });

    await cluster.json('objects', 'class', 'object:/anna/logs', 'default');
    await cluster.json('volume', 'rm', 'vm', '--permanent');
    expect((await cluster.cli(['class', 'rm', 'cold'])).error?.message).toContain('blocks of data');
    for (const Key of ['disk.gz', 'shared']) await sdk.deleteObject({ Bucket: 'logs', Key });
    await cluster.json('class', 'rm', 'cold');
    expect(await blocksIn(cluster, cold)).toEqual([]);
  });

  it('take uploads into a new class while the default one is full', async () => {
    const ceph = await sharedCeph();
    const [cluster] = await Promise.all([
      startCluster({ nodes: 1, store: 'rados' }),
      createClassPools(ceph, cold),
      startManager(ceph),
    ]);
    const { sdk } = await s3Account(cluster, 'anna');
    const statusOfPut = (Bucket: string) =>
      sdk.putObject({ Bucket, Key: 'a', Body: 'data' }).then(
        () => 200,
        (error) => error.$metadata.httpStatusCode,
      );
    for (const Bucket of ['web', 'logs']) await sdk.createBucket({ Bucket });
    expect(await statusOfPut('web')).toBe(200);
    const setQuota = (objects: string) =>
      cephCommand(ceph.confFile, 'osd', 'pool', 'set-quota', ceph.blocksPool, 'max_objects', objects);
    atTestEnd(() => setQuota('0'));
    await setQuota('1');
    await eventually('the default class is full', async () => (await statusOfPut('web')) === 507);

    await cluster.json('class', 'create', 'cold', '--pool', cold);
    await cluster.json('objects', 'class', 'object:/anna/logs', 'cold');
    expect([await statusOfPut('logs'), await statusOfPut('web')]).toEqual([200, 507]);
    expect(await blocksIn(cluster, cold)).toHaveLength(1);
  });
});
