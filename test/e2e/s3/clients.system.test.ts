/** Real S3 clients with their default settings. They write at one node, and read at another. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect } from 'vitest';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { AWKWARD_NAMES, describeTree, writeTree } from '../support/file-tree.ts';
import { type S3Clients, s3Account } from '../support/s3.ts';

const MIB = 1 << 20;

const BOTO3_SCRIPT = `
import os, urllib.request, boto3
s3 = boto3.client('s3', endpoint_url=os.environ['AWS_ENDPOINT_URL'])
s3.create_bucket(Bucket='boto')
s3.put_bucket_versioning(Bucket='boto', VersioningConfiguration={'Status': 'Enabled'})
s3.upload_file('tree/large', 'boto', 'large')
s3.download_file('boto', 'large', 'boto-large')
for body in [b'one', b'two']:
    s3.put_object(Bucket='boto', Key='a b+c', Body=body, Metadata={'colour': 'red'})
print(s3.head_object(Bucket='boto', Key='a b+c')['Metadata'])
print(urllib.request.urlopen(s3.generate_presigned_url('get_object', {'Bucket': 'boto', 'Key': 'a b+c'})).read())
pages = s3.get_paginator('list_object_versions').paginate(Bucket='boto', PaginationConfig={'PageSize': 1})
print([version['Key'] for page in pages for version in page['Versions']])
bucket = boto3.resource('s3', endpoint_url=os.environ['AWS_ENDPOINT_URL']).Bucket('boto')
bucket.object_versions.delete()
bucket.delete()
`;

requireTools(['aws', 'python3-boto3', 's3cmd', 'rclone', 'restic', 'swift'])('S3 clients', () => {
  const cluster = shareCluster();
  const pathOf = (name: string) => join(cluster().directory, name);
  const expectCopy = (name: string) => expect(describeTree(pathOf(name))).toEqual(describeTree(pathOf('tree')));
  let writer: S3Clients;
  let reader: S3Clients;

  beforeAll(async () => {
    writer = await s3Account(cluster(), 'demo');
    reader = await writer.at('n2');
    // awscli uploads `large` in parts.
    const sizes = [...AWKWARD_NAMES.map((name) => [name, 100] as const), ['empty', 0], ['large', 9 * MIB]] as const;
    writeTree(pathOf('tree'), sizes);
  }, 120_000);

  longOnly(daemonTest)(
    'awscli synchronizes a directory there and back, and rclone and Swift find the same',
    async () => {
      await writer.run('aws', 's3', 'mb', 's3://first');
      await writer.run('aws', 's3', 'sync', 'tree', 's3://first');
      await writer.run('rclone', 'mkdir', 's3:second');
      await writer.run('aws', 's3', 'cp', '--recursive', 's3://first', 's3://second');
      await reader.run('aws', 's3', 'sync', 's3://second', 'aws');
      expectCopy('aws');
      await reader.run('rclone', 'check', 'tree', 's3:first');
      await reader.run('swift', 'download', 'first', '--output-dir', 'swift');
      expectCopy('swift');
    },
  );

  daemonTest('boto3 uses versions and presigned URLs', async () => {
    const printed = await writer.run('/usr/bin/python3', '-c', BOTO3_SCRIPT);
    expect(printed).toBe("{'colour': 'red'}\nb'two'\n['a b+c', 'a b+c', 'large']\n");
    expect(readFileSync(pathOf('boto-large')).equals(readFileSync(pathOf('tree/large')))).toBe(true);
  });

  daemonTest('s3cmd synchronizes, describes and removes a bucket', async () => {
    await writer.run('s3cmd', 'mb', 's3://cmd');
    await writer.run('s3cmd', 'sync', 'tree/', 's3://cmd/');
    await reader.run('s3cmd', 'sync', 's3://cmd/', 's3cmd/');
    expectCopy('s3cmd');
    expect(await reader.run('s3cmd', 'info', 's3://cmd')).toMatch(/Location: +us-east-1\n +Payer: +BucketOwner/);
    await writer.run('s3cmd', 'rb', '--recursive', 's3://cmd');
    expect(await reader.run('rclone', 'lsf', 's3:')).not.toContain('cmd');
  });

  daemonTest('restic verifies over Swift what it has written over S3', async () => {
    await writer.run('restic', '-r', `s3:${writer.endpoint}/backup`, 'init');
    await writer.run('restic', '-r', `s3:${writer.endpoint}/backup`, 'backup', 'tree');
    for (const repository of [`s3:${reader.endpoint}/backup`, 'swift:backup:/'])
      expect(await reader.run('restic', '-r', repository, 'check', '--read-data')).toContain('no errors were found');
  });

  longOnly(daemonTest)("rclone copies Swift's large objects and a snapshot over S3", async () => {
    await writer.run('swift', 'upload', 'large', 'tree/large', '--object-name', 'dynamic', '-S', '4M');
    await writer.run('swift', 'upload', 'large', 'tree/large', '--object-name', 'static', '-S', '4M', '--use-slo');
    const content = readFileSync(pathOf('tree/large'));
    writeFileSync(pathOf('disk.raw'), content);
    await cluster().json('volume', 'import', pathOf('disk.raw'), 'disk');
    await cluster().json('volume', 'label', 'disk', 'archipelago/account=demo');
    await cluster().json('volume', 'snapshot', 'disk', 'monday');
    rmSync(pathOf('disk.raw'));
    for (const bucket of ['large', 'snapshots']) {
      await reader.run('rclone', 'copy', '--retries', '1', `s3:${bucket}`, 'copies');
      await reader.run('rclone', 'check', '--one-way', `s3:${bucket}`, 'copies');
    }
    for (const name of ['dynamic', 'static', 'monday'])
      expect(readFileSync(pathOf(`copies/${name}`)).equals(content), name).toBe(true);
  });
});
