/** Multipart uploads with real clients on a cluster: what they store, and their limit of parts. */
import { hash, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as sdk from '@aws-sdk/client-s3';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { LAUNCHER } from '../support/processes.ts';
import { s3Account } from '../support/s3.ts';
import { startMeasuredCluster } from '../support/store-bytes.ts';

const MIB = 1 << 20;
const PARTS = 10_000;

requireTools(['aws', 's3cmd', 'swift'])('multipart uploads', () => {
  daemonTest('are copied between buckets without data, and synced if they are uneven', async () => {
    const { cluster, storeBytes } = await startMeasuredCluster('file');
    const { run, at } = await s3Account(cluster, 'anna');
    const content = randomBytes(41 * MIB);
    writeFileSync(join(cluster.directory, 'file'), content);
    const md5Of = (name: string) => hash('md5', readFileSync(join(cluster.directory, name)));
    // Otherwise written data would be deduplicated, and look like shared data.
    for (const name of ['one', 'two']) await run('swift', 'post', '-H', 'X-Container-Policy-Deduplication: none', name);
    await run('aws', 's3', 'cp', 'file', 's3://one/even');
    const before = await storeBytes();
    await run('aws', 's3', 'cp', 's3://one/even', 's3://two/copy');
    expect((await storeBytes()) - before).toBeLessThan(MIB);
    await run('s3cmd', 'put', 'file', 's3://one/uneven');
    await run('aws', 's3', 'cp', 's3://one/uneven', 's3://two/uneven');
    await run(process.execPath, LAUNCHER, 'sync', 'object:/anna/one/uneven', 'synced');
    await run('swift', 'delete', 'one');
    await cluster.jsonVia('n3', 'gc', 'run', '--now');
    await (await at('n2')).run('swift', 'download', 'two');
    expect(['copy', 'uneven', 'synced'].map(md5Of)).toEqual(Array(3).fill(hash('md5', content)));
    expect(await cluster.jsonVia('n2', 'objects', 'check')).toMatchObject({ ok: true });
  });

  daemonTest('complete with 10,000 parts, which count for their account until then', async () => {
    const { cluster } = await startMeasuredCluster('file');
    const { sdk: client, at } = await s3Account(cluster, 'anna');
    const [object, part] = [{ Bucket: 'bucket', Key: 'key' }, randomBytes(5 * MIB)];
    const usage = async () => (await cluster.jsonVia<object[]>('n1', 'account', 'ls'))[0];
    await client.send(new sdk.CreateBucketCommand(object));
    await client.send(new sdk.PutObjectCommand({ ...object, Key: 'part', Body: part }));
    const { UploadId } = await client.send(
      new sdk.CreateMultipartUploadCommand({ ...object, ChecksumAlgorithm: 'CRC32' }),
    );
    const Parts: sdk.CompletedPart[] = [];
    const copyParts = async (first: number) => {
      for (let PartNumber = first; PartNumber <= PARTS; PartNumber += 20) {
        const copy = { ...object, UploadId, PartNumber, CopySource: 'bucket/part' };
        Parts[PartNumber - 1] = {
          ...(await client.send(new sdk.UploadPartCopyCommand(copy))).CopyPartResult,
          PartNumber,
        };
      }
    };
    await Promise.all(Array.from({ length: 20 }, (_, place) => copyParts(place + 1)));
    const usedBytes = (PARTS + 1) * part.length;
    expect(await usage()).toMatchObject({ usedBytes, partBytes: PARTS * part.length });
    const { sdk: other } = await at('n2');
    const startedMs = performance.now();
    const { ETag } = await other.send(
      new sdk.CompleteMultipartUploadCommand({ ...object, UploadId, MultipartUpload: { Parts } }),
    );
    console.log(`the completion took ${Math.round(performance.now() - startedMs)} ms`);
    expect(ETag).toMatch(/-10000"$/);
    expect(await usage()).toMatchObject({ usedBytes, partBytes: 0 });
    await client.send(new sdk.DeleteObjectCommand({ ...object, Key: 'part' }));
    // This removes the parts, and checkpoints the object index.
    await cluster.jsonVia('n3', 'gc', 'run', '--now');
    const { Body } = await client.send(new sdk.GetObjectCommand({ ...object, PartNumber: 9876 }));
    expect(part.equals(await Body!.transformToByteArray())).toBe(true);
    expect(await cluster.jsonVia('n2', 'objects', 'check')).toMatchObject({ ok: true });
  });
});
