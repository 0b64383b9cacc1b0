/** Real clients with keys that are confined to one bucket, and the settings that the reference names for them. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { type S3Clients, s3Account, s3Clients } from '../support/s3.ts';

const cli = (clients: S3Clients, ...args: string[]) => clients.run(join(ROOT, 'bin/archipelago'), ...args);
const shell = (clients: S3Clients, line: string) => clients.run('sh', '-c', line);

requireTools(['aws', 'swift', 'rclone'])('a confined key', () => {
  daemonTest('works with awscli, rclone, swift and sync, also for large files', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const admin = await s3Account(cluster, 'demo');
    await admin.sdk.createBucket({ Bucket: 'private' });
    const createKey = async (...args: string[]) => {
      const { key, s3 } = JSON.parse(await cli(admin, 'key', 'create', ...args, '--bucket', 'app', '--json'));
      return s3Clients(cluster, { ...admin.user, key, s3 });
    };
    const [writer, reader] = [await createKey('writer'), await createKey('reader', '--read-only')];
    const tree = join(cluster.directory, 'tree');
    mkdirSync(tree);
    writeFileSync(join(tree, 'small'), 'small');
    writeFileSync(join(tree, 'first'), randomBytes(11 << 20));

    await cli(writer, 'sync', 'tree', 'object:/demo/app/sync');
    await cli(admin, 'share', 'object:/demo/app/shared/', '--read', '*');
    renameSync(join(tree, 'first'), join(tree, 'large'));
    await cli(writer, 'sync', 'tree', 'object:/demo/app/sync', '--delete');
    await cli(writer, 'objects', 'mv', 'object:/demo/app/sync', 'object:/demo/app/moved', '--recursive');
    await cli(writer, 'sync', 'tree', 'object:/demo/app/sync', '--delete');
    await writer.run('aws', 's3', 'sync', 'tree', 's3://app/aws');
    await writer.run('aws', 's3', 'sync', 's3://app/aws', 's3://app/copied');
    await shell(writer, 'rclone sync tree s3:app/rclone-s3 --s3-upload-cutoff 5M');
    await shell(writer, 'rclone sync tree swift:app/rclone-swift --swift-chunk-size 5T');
    await shell(writer, 'cat tree/large | rclone rcat swift:app/rclone-swift/large --swift-no-chunk');
    await shell(writer, 'swift upload app tree --object-name whole');

    await cli(reader, 'sync', 'object:/demo/app', 'by-sync');
    for (const folder of ['sync', 'aws', 'copied', 'rclone-s3', 'rclone-swift', 'whole'])
      await reader.run('diff', '-r', 'tree', `by-sync/${folder}`);
    // The segments make `swift/large` a folder too, which `sync` would refuse to download.
    await shell(writer, 'swift upload app tree --object-name swift -S 5M --use-slo --segment-container app');
    await shell(reader, 'swift download app swift/large -o - | cmp - tree/large');
    for (const remote of ['s3', 'swift']) {
      await shell(reader, `rclone check --download tree ${remote}:app/sync`);
      expect(await shell(reader, `rclone lsf ${remote}:`)).toBe('app/\n');
    }
    expect(await reader.run('aws', 's3', 'ls')).toMatch(/^\S+ \S+ app\n$/);
    expect(await cli(reader, 'objects', 'ls', 'object:/demo')).not.toContain('private');
    await expect(cli(reader, 'sync', 'tree', 'object:/demo/app/refused')).rejects.toThrow('read-only');

    await cli(writer, 'objects', 'rm', '--recursive', 'object:/demo/app/sync');
    await shell(writer, 'rclone delete swift:app/whole && rclone purge s3:app/aws && swift delete app --prefix rclone');
    expect(await shell(reader, 'rclone lsf s3:app')).toBe('copied/\nmoved/\nswift/\n');
  });
});
