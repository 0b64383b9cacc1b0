/** The versioned bucket of the reference, with its policy and lifecycle rule, on MinIO. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { S3 } from '@aws-sdk/client-s3';
import { expect, it } from 'vitest';
import { awsEnvironment, type S3Access, startMinio } from '../../../chaos/process/minio.ts';
import { runMinioClient } from '../../../chaos/process/s3-services/minio.ts';
import { noncurrentVersionWarnings } from '../../../src/backup/noncurrent-versions.ts';
import { withTarget } from '../../../src/backup/target/target.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { useEnvironment } from '../../backup/s3-server.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { expectTargetContract } from '../../contract/backup-target.ts';
import { cli } from '../../gateway/cli/run.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { backupsAt } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { atTestEnd } from '../support/processes.ts';

const REFERENCE = readFileSync(join(ROOT, 'docs/reference/backups.md'), 'utf8');
const [POLICY, LIFECYCLE] = Array.from(REFERENCE.matchAll(/```json\n(.*?)```/gs), (match) => match[1]!);
const Bucket = 'backups';
const TARGET = 's3://backups/site';

async function setUp() {
  const directory = temporaryDirectory();
  const file = (name: string, content: string) => {
    writeFileSync(join(directory, name), content, { mode: 0o600 });
    return join(directory, name);
  };
  const mc = (access: S3Access, ...args: string[]) => runMinioClient(access, directory, ...args);
  const minio = await startMinio(directory, atTestEnd, ['unversioned']);
  const access = { endpoint: minio.endpoint, accessKey: 'backup', secretKey: 'backup-secret' };
  useEnvironment(awsEnvironment(access));
  await minio.s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
  await minio.s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: JSON.parse(LIFECYCLE!) });
  await mc(minio, 'admin', 'user', 'add', 'own', access.accessKey, access.secretKey);
  await mc(minio, 'admin', 'policy', 'create', 'own', 'backup', file('policy.json', POLICY!));
  await mc(minio, 'admin', 'policy', 'attach', 'own', 'backup', '--user', access.accessKey);
  const s3 = new S3({ endpoint: minio.endpoint, region: 'us-east-1' });
  atTestEnd(() => s3.destroy());
  return { directory, file, mc, minio, access, s3 };
}

requireTools(['minio', 'mcli'])('a versioned bucket', () => {
  it("is a target, from which the backup's key deletes no version", async () => {
    const { mc, access, s3 } = await setUp();
    await withTarget(TARGET, { clock: systemClock }, expectTargetContract);
    expect(await withTarget(TARGET, { clock: systemClock }, noncurrentVersionWarnings)).toEqual([]);
    const { VersionId } = await s3.putObject({ Bucket, Key: 'file', Body: 'data' });
    const version = { Key: 'file', VersionId };
    await expect(s3.deleteObject({ Bucket, ...version })).rejects.toThrow('Access Denied');
    expect((await s3.deleteObjects({ Bucket, Delete: { Objects: [version] } })).Errors).toHaveLength(1);
    await expect(mc(access, 'rm', '--force', '--purge', 'own/backups/file')).rejects.toThrow('force-delete');
    const suspended = { Bucket, VersioningConfiguration: { Status: 'Suspended' } } as const;
    await expect(s3.putBucketVersioning(suspended)).rejects.toThrow('Access Denied');
    const sooner = { Bucket, LifecycleConfiguration: JSON.parse(LIFECYCLE!.replace('30', '1')) };
    await expect(s3.putBucketLifecycleConfiguration(sooner)).rejects.toThrow('Access Denied');
    expect(await (await s3.getObject({ Bucket, ...version })).Body!.transformToString()).toBe('data');
  });

  it('restores with --as-of after a key change, a removal and overwrites', async () => {
    const { directory, file, minio, access, s3 } = await setUp();
    const cluster = await startCluster({ nodes: 1 });
    const { api, fill, hash } = backupsAt(cluster.admin('n1'));
    const [keyFile, newKeyFile] = [file('old.key', 'the first passphrase'), file('new.key', 'the second passphrase')];
    const options = { env: awsEnvironment(access), socket: cluster.node('n1').adminSocket };
    const backup = (...args: string[]) => cli(['backup', ...args, '--json', '--key-file', keyFile], options);
    await fill('disk');
    await backup('init', TARGET);
    const { id } = (await backup('create', 'disk', '--to', TARGET)).json;
    const asOf = new Date().toISOString();
    const { Contents } = await s3.listObjectsV2({ Bucket });

    expect((await backup('rm', id, '--from', TARGET)).stderr).toContain('the space stays in use');
    expect((await backup('change-key', TARGET, '--new-key-file', newKeyFile)).status).toBe(0);
    const withNewKey = ['backup', 'ls', '--from', TARGET, '--as-of', asOf, '--key-file', newKeyFile, '--json'];
    expect((await cli(withNewKey, options)).json).toMatchObject([{ id }]);
    for (const { Key } of Contents!) await s3.putObject({ Bucket, Key, Body: 'overwritten' });
    expect((await backup('ls', '--from', TARGET)).status).not.toBe(0);

    const { Versions } = await s3.listObjectVersions({ Bucket });
    const earlier = (...args: string[]) => backup(...args, '--from', TARGET, '--as-of', asOf);
    expect((await earlier('ls')).json).toMatchObject([{ id }]);
    expect((await earlier('verify')).json).toMatchObject({ ok: true, chunks: 6 });
    expect(await earlier('restore', id, 'by-cli')).toMatchObject({
      status: 0,
      stderr: expect.not.stringContaining('protected'),
    });
    await api('restoreBackup', { body: { id, name: 'by-node', target: TARGET, keyFile, asOf } });
    for (const name of ['by-cli', 'by-node']) expect(await hash(name)).toBe(await hash('disk'));
    expect((await s3.listObjectVersions({ Bucket })).Versions).toEqual(Versions);

    const list = (from: string) =>
      cli(['backup', 'ls', '--from', from, '--as-of', asOf], { env: awsEnvironment(minio) });
    expect((await list('s3://unversioned')).stderr).toContain('is not versioned');
    expect((await list(directory)).stderr).toContain('is a directory');
  });
});
