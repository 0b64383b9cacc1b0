/** One file of 256 MiB, uploaded by two accounts at different nodes, takes its space once. */
import { createHash, randomBytes } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { LAUNCHER } from '../support/processes.ts';
import { s3Account } from '../support/s3.ts';
import { startMeasuredCluster } from '../support/store-bytes.ts';

const MIB = 1 << 20;
const FILE_BYTES = 256 * MIB;

type Account = Awaited<ReturnType<typeof s3Account>>;

/** Uploads the file `image` to the container, and returns a shell command that prints the object. */
type Upload = (account: Account, container: string) => Promise<string>;

const bySwift =
  (...options: string[]): Upload =>
  async ({ run }, container) => {
    await run('swift', 'upload', ...options, container, 'image');
    return `swift download ${container} image --output -`;
  };

const bySync: Upload = async ({ run, user }, container) => {
  await run(process.execPath, LAUNCHER, 'sync', 'image', `object:/${user.account}/${container}/synced`);
  return `swift download ${container} synced --output -`;
};

const byAws: Upload = async ({ run, endpoint }, container) => {
  await run('aws', 's3', 'cp', '--no-progress', 'image', `s3://${container}/parts`);
  return `aws --endpoint-url ${endpoint} s3 cp s3://${container}/parts -`;
};

/** The first upload is Anna's, and the others are Bob's. */
const UPLOADS: Record<string, [Upload, ...Upload[]]> = {
  Swift: [bySwift(), bySwift('--segment-size', '64M'), bySync],
  'S3 and Swift': [byAws, bySwift(), byAws],
};

/** Returns the MD5. */
function writeImage(directory: string): string {
  const md5 = createHash('md5');
  for (let size = 0; size < FILE_BYTES; size += 64 * MIB) {
    const bytes = randomBytes(64 * MIB);
    md5.update(bytes);
    appendFileSync(join(directory, 'image'), bytes);
  }
  return md5.digest('hex');
}

for (const store of ['file', 'rados'] as const) {
  requireTools(['swift', 'aws', ...(store === 'rados' ? CEPH_TOOLS : [])])(`a file in a ${store} store`, () => {
    for (const [protocols, [first, ...others]] of Object.entries(UPLOADS))
      daemonTest(`is stored once for two accounts over ${protocols}, and leaves nothing behind`, async () => {
        const { cluster, storeBytes } = await startMeasuredCluster(store);
        const md5 = writeImage(cluster.directory);
        const [anna, bob] = [await s3Account(cluster, 'anna', 'n1'), await s3Account(cluster, 'bob', 'n2')];
        const usedBytes = async () => {
          await cluster.jsonVia('n3', 'gc', 'run', '--now');
          return storeBytes();
        };
        for (const { run } of [anna, bob]) await run('swift', 'post', 'files');
        const before = await usedBytes();

        await first(anna, 'files');
        const downloads: string[] = [];
        for (const upload of others) downloads.push(await upload(bob, 'files'));
        const shared = (await usedBytes()) - before;
        expect(shared).toBeGreaterThanOrEqual(FILE_BYTES);
        expect(shared).toBeLessThanOrEqual(1.02 * FILE_BYTES);

        await anna.run('swift', 'delete', 'files');
        await usedBytes();
        for (const download of downloads) expect(await bob.run('sh', '-c', `${download} | md5sum`)).toContain(md5);
        await bob.run('swift', 'delete', 'files');
        const left = (await usedBytes()) - before;
        console.log(`${store}, ${protocols}: three copies took ${shared} bytes, and left ${left}`);
        expect(left).toBeLessThan(MIB);
      });
  });
}
