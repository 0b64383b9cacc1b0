/** A store of 64 MiB that uploads, a guest and a foreign file fill in turn. */
import { randomBytes } from 'node:crypto';
import { statfsSync, writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { expect } from 'vitest';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { expectBytes } from '../../contract/store-support.ts';
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { objectAccount } from '../support/object-account.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;

requireTools(process.getuid?.() === 0 ? ['mount', 'umount'] : ['the right to mount'])('a full store', () => {
  daemonTest(
    'refuses uploads before guests, and serves reads, deletions, garbage collection and a restart',
    async () => {
      const disk = mountSmall('tmpfs', 64 * MIB, atTestEnd);
      const cluster = await prepareCluster(atTestEnd);
      await cluster.up('--nodes', '1', '--store-directory', `${disk}/store`);
      const account = await objectAccount(cluster);
      const body = randomBytes(4 * MIB);
      expect(await account.status('PUT', 'box/image', gzipSync(Buffer.alloc(64 * MIB, 1)))).toBe(201);
      const stored = await account.fill('large', body);
      expect(stored * 4).toBeGreaterThanOrEqual(40);
      const unpacked = await cluster.cli(['volume', 'clone', 'object:/demo/box/image', 'unpacked']);
      expect(unpacked.error).toMatchObject({ code: 'no-space', message: 'the store has no space left' });
      await account.fill('small', randomBytes(200_000));
      await account.fill('empty');
      // Only the index grows from here on.
      const metadata = Object.fromEntries(
        Array.from({ length: 15 }, (_, number) => [`x-object-meta-${number}`, 'x'.repeat(250)]),
      );
      await account.fill('copy', undefined, { ...metadata, 'x-copy-from': 'box/large-0' });
      // Temporary files of the store must not decide on which side of the limit the next requests are.
      writeFileSync(`${disk}/foreign`, Buffer.alloc(128 << 10));
      expect(await account.status('POST', 'box/large-1', undefined, metadata)).toBe(507);
      expect(await account.status('PUT', 'other')).toBe(507);

      await cluster.createVolume('disk', '1G', 'n1');
      const guest = await NbdClient.connect(cluster.uri('disk', 'n1'));
      await guest.write(0, body);
      await guest.flush();
      await cluster.json('volume', 'snapshot', 'disk', 'before');
      const filling = async () => {
        for (let block = 1; ; block++) await guest.write(block * 4 * MIB, body);
      };
      await expect(filling()).rejects.toMatchObject({ code: 'no-space', message: expect.not.stringContaining(disk) });
      await guest.flush();
      await guest.close();
      fillUp(`${disk}/foreign`);

      await cluster.killAll();
      await cluster.up();
      expectBytes(await account.read('box/large-0'), body);
      const again = await NbdClient.connect(cluster.uri('disk', 'n1'));
      expectBytes(await again.read(0, 4 * MIB), body);
      await again.close();
      for (const name of ['before', 'disk']) await cluster.json('volume', 'rm', name);
      for (const round of [1, 2]) {
        fillUp(`${disk}/foreign`);
        for (const number of [1, 2, 3, 4])
          expect(await account.status('DELETE', `box/large-${4 * round - 4 + number}`)).toBe(204);
        await cluster.json('gc', 'run', '--now');
        await eventually('space is free', () => statfsSync(disk).bavail * 4096 > 12 * MIB);
        expect(await account.status('PUT', `box/again-${round}`, body)).toBe(201);
      }
    },
  );

  daemonTest('frees the blocks of a removed snapshot that an attached guest has overwritten', async () => {
    const disk = mountSmall('tmpfs', 64 * MIB, atTestEnd);
    const cluster = await prepareCluster(atTestEnd);
    await cluster.up('--nodes', '1', '--store-directory', `${disk}/store`);
    await cluster.createVolume('disk', '1G', 'n1');
    const guest = await NbdClient.connect(cluster.uri('disk', 'n1'));
    await guest.write(0, randomBytes(16 * MIB));
    await cluster.json('volume', 'snapshot', 'disk', 'before');
    const content = randomBytes(16 * MIB);
    await guest.write(0, content);
    fillUp(`${disk}/foreign`);

    const [usage] = await cluster.json<{ exclusiveBytes: number }[]>('volume', 'du', 'before');
    expect(usage!.exclusiveBytes / MIB).toBeCloseTo(16, 1);
    await cluster.json('volume', 'rm', 'before');
    await cluster.json('gc', 'run');
    await eventually('space is free', () => statfsSync(disk).bavail * 4096 > 15 * MIB);
    await guest.write(16 * MIB, content.subarray(0, 4 * MIB));
    await guest.flush();
    expectBytes(await guest.read(0, 16 * MIB), content);
    await guest.close();
  });
});
