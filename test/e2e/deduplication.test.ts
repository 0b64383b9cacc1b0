/** One file of 1 GiB, uploaded by two accounts at different nodes, takes its space once. */
import { createHash, randomBytes } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../support/tools.ts';
import { CEPH_TOOLS } from './support/ceph.ts';
import { daemonTest } from './support/daemon-test.ts';
import { isGatewayUp } from './support/object-clients.ts';
import { LAUNCHER, run } from './support/processes.ts';
import { startMeasuredCluster } from './support/store-bytes.ts';
import { eventually } from './support/wait.ts';

const MIB = 1 << 20;
const GIB = 1 << 30;

for (const store of ['file', 'rados'] as const) {
  requireTools(['swift', ...(store === 'rados' ? CEPH_TOOLS : [])])(`a file in a ${store} store`, () => {
    daemonTest('is stored once for two accounts, and leaves nothing behind', async () => {
      const { cluster, storeBytes } = await startMeasuredCluster(store);
      const { directory } = cluster;
      const md5 = createHash('md5');
      for (let size = 0; size < GIB; size += 64 * MIB) {
        const bytes = randomBytes(64 * MIB);
        md5.update(bytes);
        appendFileSync(join(directory, 'image'), bytes);
      }
      const clientOf = async (account: string, node: string) => {
        const { key, authUrl } = await cluster.jsonVia<{ key: string; authUrl: string }>(
          node,
          'account',
          'create',
          account,
        );
        await eventually('the object gateway is up', () => isGatewayUp(authUrl));
        const environment = { ST_AUTH: authUrl, ST_USER: `${account}:admin`, ST_KEY: key };
        return (program: string, ...args: string[]) => run(program, args, { directory, environment });
      };
      const [anna, bob] = [await clientOf('anna', 'n1'), await clientOf('bob', 'n2')];
      const usedBytes = async () => {
        await cluster.jsonVia('n3', 'gc', 'run', '--now');
        return storeBytes();
      };
      await anna('swift', 'post', 'files');
      const before = await usedBytes();

      await anna('swift', 'upload', 'files', 'image');
      await bob('swift', 'upload', '--segment-size', '256M', 'files', 'image');
      await bob(process.execPath, LAUNCHER, 'sync', 'image', 'object:/bob/files/synced');
      const shared = (await usedBytes()) - before;
      expect(shared).toBeGreaterThanOrEqual(GIB);
      expect(shared).toBeLessThanOrEqual(1.02 * GIB);

      await anna('swift', 'delete', 'files', 'image');
      await usedBytes();
      const expected = md5.digest('hex');
      for (const name of ['image', 'synced'])
        expect(await bob('sh', '-c', `swift download files ${name} --output - | md5sum`)).toContain(expected);
      await bob('swift', 'delete', 'files');
      const left = (await usedBytes()) - before;
      console.log(`${store}: three copies took ${shared} bytes, and left ${left}`);
      expect(left).toBeLessThan(MIB);
    });
  });
}
