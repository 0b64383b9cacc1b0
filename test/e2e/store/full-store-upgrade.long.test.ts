/** A store that ran full without a reserve, as version 0.3.0 has left it. */
import { randomBytes } from 'node:crypto';
import { rmSync, statSync, truncateSync } from 'node:fs';
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { expectBytes } from '../../contract/store-support.ts';
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { newCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { objectAccount } from '../support/object-account.ts';
import { atTestEnd } from '../support/processes.ts';

const MIB = 1 << 20;

requireTools(process.getuid?.() === 0 ? ['mount', 'umount'] : ['the right to mount'])(
  'a full store without a reserve',
  () => {
    daemonTest('fails commands with the amount to free, and works again with that amount', async () => {
      const disk = mountSmall('tmpfs', 64 * MIB, atTestEnd);
      const foreign = `${disk}/foreign`;
      const cluster = await newCluster();
      await cluster.up('--store-directory', `${disk}/store`);
      const account = await objectAccount(cluster);
      const body = randomBytes(4 * MIB);
      for (const name of ['kept', 'deleted']) expect(await account.status('PUT', `box/${name}`, body)).toBe(201);
      for (const name of ['kept', 'removed']) {
        await cluster.createVolume(name, '1G', 'n1');
        const guest = await NbdClient.connect(cluster.uri(name, 'n1'));
        await guest.write(0, body);
        await guest.flush();
        await guest.close();
      }
      await cluster.killAll();
      rmSync(`${disk}/store/reserve`, { recursive: true });
      fillUp(foreign);
      await cluster.up();

      const refusal = { code: 'no-space', hint: expect.stringContaining('free 2 MiB') };
      // These give the logs owners that cannot open them, for which garbage collection would wait.
      for (const command of ['volume check kept', 'volume snapshot removed monday', 'gc run --now', 'gc run'])
        expect((await cluster.cli(command.split(' '))).error, command).toMatchObject(refusal);
      await cluster.json('volume', 'rm', 'removed');

      truncateSync(foreign, statSync(foreign).size - 2 * MIB);
      expectBytes(await account.read('box/kept'), body);
      const guest = await NbdClient.connect(cluster.uri('kept', 'n2'));
      expectBytes(await guest.read(0, 4 * MIB), body);
      await guest.close();
      expect(await account.status('DELETE', 'box/deleted')).toBe(204);
      await cluster.json('gc', 'run', '--now');
      expect((await cluster.json<{ freedBytes: number }>('gc', 'status')).freedBytes).toBeGreaterThanOrEqual(8 * MIB);
    });
  },
);
