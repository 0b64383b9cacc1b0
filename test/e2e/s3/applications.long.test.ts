/** Applications with S3 clients of their own: s5cmd (Go SDK), pyarrow (C++ SDK) and pgBackRest. */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { S3_APPLICATIONS } from '../../../chaos/process/postgres.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { selfSignedCertificate } from '../../sockets/certificate.ts';
import { requireTools } from '../../support/tools.ts';
import { shareCluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { AWKWARD_NAMES, describeTree, writeTree } from '../support/file-tree.ts';
import { createDatabase } from '../support/postgres.ts';
import { s3Account } from '../support/s3.ts';
import { eventually } from '../support/wait.ts';

const PYARROW_SCRIPT = `
import os, pyarrow as pa, pyarrow.dataset as ds, pyarrow.parquet as pq, random
from pyarrow import fs
env = os.environ
s3 = fs.S3FileSystem(endpoint_override=env['AWS_ENDPOINT_URL'], region=env['AWS_DEFAULT_REGION'],
    access_key=env['AWS_ACCESS_KEY_ID'], secret_key=env['AWS_SECRET_ACCESS_KEY'], allow_bucket_creation=True)
s3.create_dir('lake')
random.seed(1)
table = pa.table({'id': range(3000), 'city': ['New York', 'a+b', 'Αθήνα'] * 1000,
    'data': [random.randbytes(4096) for _ in range(3000)]})
for name in ['old', 'new']:
    ds.write_dataset(table, 'lake/trips', filesystem=s3, format='parquet', basename_template=name + '{i}',
        partitioning=['city'], partitioning_flavor='hive', existing_data_behavior='delete_matching')
trips = ds.dataset('lake/trips', filesystem=s3, partitioning='hive')
print(trips.to_table(columns=table.column_names).sort_by('id').equals(table))
print(trips.count_rows(filter=ds.field('city') == 'a+b'))
pq.write_table(table, 'lake/a b+c', filesystem=s3)
s3.move('lake/a b+c', 'lake/moved')
print(pq.read_table('lake/moved', filesystem=s3).equals(table))
s3.delete_dir('lake/trips')
`;

requireTools(['s3-applications', 'rclone', 's3cmd'])('S3 applications', () => {
  const cluster = shareCluster({ nodes: 1 });

  daemonTest('s5cmd, rclone and s3cmd move keys that differ only in a space and a plus', async () => {
    const { endpoint, run, sdk } = await s3Account(cluster(), 'anna');
    const s5cmd = (...args: string[]) => run(`${S3_APPLICATIONS}/bin/s5cmd`, '--endpoint-url', endpoint, ...args);
    const [tree, copy] = [join(cluster().directory, 'tree'), join(cluster().directory, 'copy')];
    const names = [...new Set(['a b', 'a+b', ...AWKWARD_NAMES])];
    writeTree(tree, [...names.map((name, place) => [name, 100 + place] as const), ['large', 11 << 20]]);
    await s5cmd('mb', 's3://files');
    await s5cmd('sync', '--part-size', '5', 'tree/', 's3://files/1/');
    await s5cmd('mv', 's3://files/1/a b', 's3://files/2/a b');
    expect(await sdk.headObject({ Bucket: 'files', Key: '2/a b' })).toMatchObject({ ContentLength: 100 });
    await s5cmd('mv', 's3://files/1/*', 's3://files/2/');
    await run('rclone', 'move', 's3:files/2', 's3:files/3');
    await run('s3cmd', 'mv', '--recursive', 's3://files/3/', 's3://files/4/');
    await s5cmd('cp', 's3://files/4/*', 'copy/');
    expect(describeTree(copy)).toEqual(describeTree(tree));
    await s5cmd('rm', 's3://files/4/*');
    await s5cmd('rb', 's3://files');
  });

  daemonTest('pyarrow replaces, filters and deletes a partitioned data set, and moves a file', async () => {
    const { run, sdk } = await s3Account(cluster(), 'bob');
    expect(await run(`${S3_APPLICATIONS}/bin/python`, '-c', PYARROW_SCRIPT)).toBe('True\n1000\nTrue\n');
    expect((await sdk.listObjectsV2({ Bucket: 'lake' })).Contents?.map(({ Key }) => Key)).toEqual(['moved']);
  });
});

/** Returns pgBackRest's options for a new bucket. It speaks only HTTPS, so the node restarts with a certificate. */
async function startRepository(): Promise<Record<string, string>> {
  const cluster = await startCluster({ nodes: 1 });
  const { endpoint, sdk, user } = await s3Account(cluster, 'anna');
  await sdk.createBucket({ Bucket: 'backups' });
  await cluster.down();
  const { config } = nodePaths(cluster.directory, 'n1');
  for (const [name, pem] of Object.entries(selfSignedCertificate())) writeFileSync(join(dirname(config), name), pem);
  writeFileSync(config, readFileSync(config, 'utf8').replace('[objects]\n', '$&cert = "cert"\nkey = "key"\n'));
  await cluster.up();
  return {
    'repo1-type': 's3',
    'repo1-path': '/postgres',
    'repo1-s3-bucket': 'backups',
    'repo1-s3-endpoint': new URL(endpoint).host,
    'repo1-s3-region': 'us-east-1',
    'repo1-s3-uri-style': 'path',
    'repo1-s3-key': user.s3.accessKey,
    'repo1-s3-key-secret': user.s3.secretKey,
    'repo1-storage-verify-tls': 'n',
  };
}

requireTools(['s3-applications', 'pgbackrest', 'root'])('pgBackRest', () => {
  daemonTest('expires a backup, and restores a database from the others and the archived WAL', async () => {
    const database = await createDatabase(await startRepository());
    const { pgbackrest, sql } = database;
    const backups = async () => (await pgbackrest('repo-ls', 'backup/main')).match(/^\d.*/gm)!;
    const insert = () => sql('insert into notes select md5(n::text) from generate_series(1, 100000) n');
    await database.start();
    await pgbackrest('stanza-create');
    await sql('create table notes (note text)');
    await pgbackrest('backup', '--type=full');
    await insert();
    // Uncompressed bundles are large enough for multipart uploads, and a restore reads ranges of them.
    await pgbackrest('backup', '--type=full', '--repo1-bundle', '--compress-type=none');
    await insert();
    await pgbackrest('backup', '--type=incr');
    const [, full, incremental] = await backups();
    await pgbackrest('expire', '--repo1-retention-full=1');
    expect(await backups()).toEqual([full, incremental]);

    await insert();
    // This waits until the WAL of the last rows is archived.
    await pgbackrest('check');
    const summary = "select count(*), md5(string_agg(note, '' order by note)) from notes";
    const before = await sql(summary);
    expect(before).toMatch(/^300000\|/);
    await database.destroy();
    await pgbackrest('restore');
    await database.start();
    await eventually('the recovery has ended', async () => (await sql('select pg_is_in_recovery()')) === 'f\n');
    expect(await sql(summary)).toBe(before);
  });
});
