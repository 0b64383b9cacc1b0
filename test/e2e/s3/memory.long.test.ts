/** The memory of the object gateway, under the load that makes it grow most. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { expect, onTestFinished } from 'vitest';
import { peakRssMib } from '../../../bench/support/memory.ts';
import { S3Client } from '../../../bench/support/objects/s3-client.ts';
import { forEachBounded } from '../../../src/base/index.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { s3Account } from '../support/s3.ts';

const repeat = (count: number, parallel: number, request: (index: number) => Promise<unknown>) =>
  forEachBounded(Array(count).keys(), parallel, async (index) => void (await request(index)));

daemonTest('the gateway stays under 400 MiB through listings and parallel uploads', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const { user, endpoint } = await s3Account(cluster, 'anna');
  const client = new S3Client({ ...user.s3, endpoint }, new AbortController().signal);
  onTestFinished(() => client.close());
  const pid = Number(execFileSync('pgrep', ['-P', String(cluster.node('n1').pid), '-f', 'node/objects/main']));
  const part = randomBytes(8 << 20);

  await client.ask('PUT', 'bucket');
  await repeat(1000, 16, (index) => client.ask('PUT', `bucket/small-${index}`, randomBytes(4096)));
  await repeat(2000, 32, () => client.ask('GET', 'bucket?list-type=2'));
  await repeat(160, 10, (index) => client.ask('PUT', `bucket/large-${index}`, part));
  expect(peakRssMib(pid)).toBeLessThan(400);
});
