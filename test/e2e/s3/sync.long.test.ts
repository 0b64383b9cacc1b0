/** Long runs of real S3 clients: more files than one listing has, changes and deletions, and each installed awscli. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { AWKWARD_NAMES, describeTree, writeTree } from '../support/file-tree.ts';
import { type S3Clients, s3Account } from '../support/s3.ts';

const MIB = 1 << 20;
const SMALL_FILES = Array.from({ length: 1100 }, (_, number) => `many/${number}`);

requireTools(['aws', 'rclone', 'restic', 'swift'])('S3 clients', () => {
  const cluster = shareCluster();
  const pathOf = (name: string) => join(cluster().directory, name);
  const expectSame = (copy: string, tree: string) =>
    expect(describeTree(pathOf(copy))).toEqual(describeTree(pathOf(tree)));
  let writer: S3Clients;
  let reader: S3Clients;

  beforeAll(async () => {
    writer = await s3Account(cluster(), 'demo');
    reader = await writer.at('n3');
  }, 120_000);

  // A newer awscli on the PATH sends checksums that Debian's does not know.
  for (const [name, aws] of Object.entries({ debian: '/usr/bin/aws', path: 'aws' })) {
    daemonTest(`${aws} transfers only what has changed`, async () => {
      const [bucket, copy] = [`s3://${name}`, `${name}-copy`];
      const small = [...AWKWARD_NAMES, ...SMALL_FILES].map((file) => [file, 50] as const);
      writeTree(pathOf(name), [...small, ['large', 40 * MIB]]);
      await writer.run(aws, 's3', 'mb', bucket);
      await writer.run(aws, 's3', 'sync', '--quiet', name, bucket);
      await reader.run(aws, 's3', 'sync', '--quiet', bucket, copy);
      expectSame(copy, name);
      expect(await reader.run(aws, 's3', 'sync', bucket, copy)).toBe('');

      rmSync(pathOf(`${name}/many/999`));
      writeTree(pathOf(name), [['007', 51]]);
      await writer.run(aws, 's3', 'sync', '--delete', name, bucket);
      const changes = await reader.run(aws, 's3', 'sync', '--delete', '--no-progress', bucket, copy);
      expect(changes.trim().split('\n')).toHaveLength(2);
      expectSame(copy, name);
      await reader.run('rclone', 'check', name, `s3:${name}`);
      await writer.run('rclone', 'purge', `s3:${name}`);
    });
  }

  daemonTest("awscli downloads Swift's large objects and a snapshot once", async () => {
    writeTree(pathOf('source'), [['image', 20 * MIB]]);
    const upload = ['upload', 'large', 'source/image', '-S', '3M', '--object-name'];
    await writer.run('swift', ...upload, 'dynamic');
    await writer.run('swift', ...upload, 'static', '--use-slo');
    await cluster().json('volume', 'import', pathOf('source/image'), 'disk');
    await cluster().json('volume', 'label', 'disk', 'archipelago/account=demo');
    await cluster().json('volume', 'snapshot', 'disk', 'monday');
    await writer.run('aws', 's3', 'cp', 's3://snapshots/monday', 's3://large/kept');
    for (const bucket of ['s3://large', 's3://snapshots']) {
      await reader.run('aws', 's3', 'sync', bucket, 'copies');
      expect(await reader.run('aws', 's3', 'sync', bucket, 'copies')).toBe('');
    }
    for (const name of ['dynamic', 'static', 'monday', 'kept'])
      expect(readFileSync(pathOf(`copies/${name}`)).equals(readFileSync(pathOf('source/image'))), name).toBe(true);
  });

  daemonTest('restic prunes and restores over S3 what it has written over Swift', async () => {
    const overSwift = (...args: string[]) => writer.run('restic', '-r', 'swift:backup:/', ...args);
    const overS3 = (...args: string[]) => reader.run('restic', '-r', `s3:${reader.endpoint}/backup`, ...args);
    await overSwift('init');
    for (const size of [30 * MIB, 20 * MIB]) {
      writeTree(pathOf('data'), [...AWKWARD_NAMES.map((name) => [name, 1000] as const), ['large', size]]);
      await overSwift('backup', 'data');
    }
    await overS3('forget', '--keep-last', '1', '--prune');
    for (const restic of [overS3, overSwift]) expect(await restic('check', '--read-data')).toContain('no errors');
    await overS3('restore', 'latest', '--target', 'restored');
    expectSame('restored/data', 'data');
  });
});
